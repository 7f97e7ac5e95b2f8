#include "node/peers/peers.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "node/peers/member_events.h"
#include "node/store/disk_queue.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "state/removed_node.h"

namespace kith {
namespace {

/// The meta key of a node that has learned of its removal.
constexpr const char* kRemovedMeta = "removed";
constexpr size_t kMaxRemovalNotes = 8;
/// A removed node that runs on calls more often than this.
constexpr Duration kStillRunning = std::chrono::minutes(5);

/// Names the host's containers whose slot is removed, or runs on another host too.
std::string surplus_text(const Context& ctx, const std::string& host) {
  const auto node = std::ranges::find(ctx.work.nodes(), host, &NodeView::name);
  if (node == ctx.work.nodes().end() || !ctx.catalog.tasks().contains(node->id)) return {};
  const auto runs = [&](const TaskRecord& task) {
    return task.state == TaskState::kRunning && !ctx.work.hidden(task.node);
  };
  const auto elsewhere = [&](const TaskIndex::Entry& other) {
    return other.record->node != node->id && runs(*other.record);
  };
  const auto removed = [&](const SlotKey& slot) {
    const auto service = ctx.catalog.services().find(slot.service);
    return service == ctx.catalog.services().end() || slot.index > service->second->spec.replicas;
  };
  std::string containers;
  for (const auto& [id, task] : ctx.catalog.tasks().at(node->id))
    if (const SlotKey& slot = task.record->slot;
        runs(*task.record) &&
        (removed(slot) || std::ranges::any_of(ctx.catalog.tasks_by_slot()->of(slot), elsewhere)))
      containers += (containers.empty() ? "" : ", ") + slot.text();
  if (containers.empty()) return {};
  return ". It still runs " + containers +
         ", which the cluster has removed or has started elsewhere. The upgrade stops that";
}

}  // namespace

Peers::Peers(Context& ctx, Swim& swim, Keys& keys, Peers::Listener& listener, Now now)
    : ctx_(ctx),
      swim_(swim),
      listener_(listener),
      streams_(ctx, *this, std::bind_front(&Peers::stream_ended, this)),
      transport_(ctx, swim, streams_, *this, now),
      inventories_(ctx),
      anti_entropy_(
          ctx, streams_, transport_, inventories_, [&listener] { listener.exchange_completed(); },
          now),
      key_manager_(ctx, keys, streams_, transport_, std::bind_front(&Peers::part_with, this)),
      invitations_(ctx, streams_, std::bind_front(&Peers::divert, this)),
      witnesses_(ctx, invitations_, std::bind_front(&Peers::Listener::lease_datagram, &listener)),
      tunnels_(ctx, streams_),
      sites_(ctx, transport_),
      mesh_(ctx, sites_, streams_),
      discovery_(ctx, streams_, key_manager_, now),
      identity_(ctx, streams_, std::bind_front(&Peers::Listener::tenure_changed, &listener)),
      removed_(ctx.setup.loaded.meta.contains(kRemovedMeta)) {}

void Peers::stream_from(uint64_t stream, std::string address) {
  if (streams_.links().alive(stream)) streams_.source(stream) = std::move(address);
}

void Peers::announce(Now now) {
  SwimEffects announced;
  swim_.announce(now.mono, announced);
  transport_.carry_out(announced, now);
}

void Peers::say_goodbye(Now now) {
  SwimEffects farewell;
  swim_.leave(now.mono, farewell);
  transport_.carry_out(farewell, now);
}

void Peers::run_timers(Now now) {
  for (const NodeId& node : std::exchange(newly_removed_, {})) part_with(node, now);
  SwimEffects members;
  swim_.advance(now.mono, members);
  transport_.carry_out(members, now);
  streams_.links().advance(now, ctx_.out.streams);
  witnesses_.advance(now);
  discovery_.advance(now);
  identity_.advance(now);
}

void Peers::housekeep() {
  // Datagrams do not reach these: all that they carry has to come by stream.
  for (const auto& [id, member] : swim_.members())
    if (member.stream_only && member.present()) anti_entropy_.request(id);
}

void Peers::supersede(Now now) {
  for (const NodeId& node : inventories_.supersede(now)) anti_entropy_.request(node);
}

Instant Peers::next_deadline() const {
  return std::min({swim_.next_deadline(), streams_.links().next_deadline(),
                   transport_.next_deadline(), anti_entropy_.next_deadline(),
                   key_manager_.next_deadline(), inventories_.next_deadline(),
                   mesh_.next_deadline(), discovery_.next_deadline(), witnesses_.next_deadline()});
}

void Peers::report(StatusReport& report) const {
  report.clock_skew = clock_skew();
  transport_.report(report);
  sites_.report(report);
  mesh_.report(report);
  discovery_.report(report);
  witnesses_.report(report);
  history_.report(report);
  identity_.report(report);
  for (const auto& [name, why] : ctx_.store.compatibility().refusals())
    report.warn_here("incompatible_host", name, why + surplus_text(ctx_, name));
  if (removed_) report.warn_here("host_removed", {}, removal());
  size_t notes = 0;
  for (const RemovedNode& node : removed_nodes(ctx_.store.docs(), ctx_.keys.ring())) {
    if (node.has_key && ++notes <= kMaxRemovalNotes) report.notes.push_back(removal_advice(node));
    if (const auto at = still_running_.find(node.node);
        at != still_running_.end() && ctx_.now.mono - at->second.heard < kStillRunning)
      report.warn_here("removed_host_runs", node.name,
                       "the removed host " + node.name +
                           " still runs the services on its own data, because " + at->second.why);
  }
  for (const auto& [node, other] : name_clashes_) {
    const Member* a = swim_.find(node);
    const Member* b = swim_.find(other);
    if (a == nullptr || b == nullptr || a->name != b->name || !a->present() || !b->present())
      continue;
    report.warn_here("name_clash", a->name,
                     "two nodes are named " + a->name + ": " + node.docker_id() + " and " +
                         other.docker_id() + "; change node.name on one of them");
  }
}

// --- Members -----------------------------------------------------------------------------------

void Peers::member_event(const MemberEvent& event, Now now) {
  ctx_.pass.request();
  note_member_event(ctx_, event, now);
  const std::string name = member_name(ctx_, event.node);
  switch (event.kind) {
    case MemberEventKind::kJoined:
    case MemberEventKind::kReturned: {
      ctx_.pass.disturb(now);
      remember_alive(event.node);
      key_manager_.member_came(event.node);
      identity_.member_arrived(event.node);
      if (ctx_.life.synced) {  // at once: what each side did while they were apart
        anti_entropy_.request(event.node);
        anti_entropy_.sync_by(now.mono + std::chrono::milliseconds(ctx_.rng.below(50)));
      }
      break;
    }
    case MemberEventKind::kRestarted:
      transport_.greet_again(event.node);
      remember_alive(event.node);
      break;
    case MemberEventKind::kSuspect:
    case MemberEventKind::kRefuted:
      ctx_.pass.disturb(now);
      break;
    case MemberEventKind::kDead:
      ctx_.pass.disturb(now);
      transport_.greet_again(event.node);
      anti_entropy_.forget_root(event.node);
      tunnels_.end_tunnels_with(event.node, "node " + name + " is dead");
      if (ctx_.store.was_removed(event.node)) part_with(event.node, now);
      break;
    case MemberEventKind::kLeft:
      ctx_.pass.disturb(now);
      transport_.greet_again(event.node);
      tunnels_.end_tunnels_with(event.node, "node " + name + " has left");
      break;
    case MemberEventKind::kRenamed:
    case MemberEventKind::kMoved:
      remember_alive(event.node);
      identity_.member_arrived(event.node);
      break;
    case MemberEventKind::kNameClash:
      name_clashes_[event.node] = event.by;
      break;
    case MemberEventKind::kIdentityClash:
      if (event.by == ctx_.self())
        identity_.yield_to(swim_.rival(), now);
      else if (event.node == ctx_.self())
        identity_.copy_seen(event.node, swim_.rival().address.host, now);
      break;
    case MemberEventKind::kEpochRaised:
      if (ctx_.setup.epoch != swim_.self().epoch) listener_.epoch_raised(swim_.self().epoch, now);
      break;
    case MemberEventKind::kIsolated:
    case MemberEventKind::kReunited:
      break;
  }
}

/// Keeps the last alive a member signed, to find it again after a restart.
void Peers::remember_alive(const NodeId& node) {
  const Member* member = swim_.find(node);
  if (member == nullptr || node == ctx_.self()) return;
  ctx_.disk.stage_meta(std::string(kAliveMeta) + node.hex(), encode(Rumor(member->alive)));
}

void Peers::part_with(const NodeId& node, Now now) {
  streams_.links().drop_peer(node, now, ctx_.out.streams);
  swim_.forget(node);
  transport_.forget(node);
  anti_entropy_.forget(node);
  inventories_.forget(node);
  name_clashes_.erase(node);
  key_manager_.forget(node);
  ctx_.store.drop_node(node, now);
  ctx_.pass.disturb(now);
  ctx_.pass.request();
}

void Peers::node_removed(const NodeId& node) {
  if (node == ctx_.self()) return learn_of_removal(node, ctx_.now);
  // Later: the mark may have come over a stream that parting would end.
  if (ctx_.store.marked_removed(node)) return newly_removed_.push_back(node);
  swim_.forget(node);
  transport_.invalidate(node);
}

std::string Peers::removal() const {
  if (!removed_) return {};
  return "this host was removed from cluster " + ctx_.setup.cluster +
         " with `node rm`, and the other hosts refuse it. Its tasks stop, and its data is kept. To "
         "join as a new node, run `kith install --join -` with a new invitation, or empty data_dir";
}

/// Its kRemovedFrame is not obeyed: two sides of a partition that removed each other would both
/// stop.
void Peers::hear_removed(const NodeId& peer, uint64_t stream, ByteView frame, Now now) {
  std::optional<Greeting>& said = streams_.greeting(stream);
  if (!said)
    said = frame[0] == kGreetingFrame ? decode_greeting(frame.subspan(1)).value_or(Greeting{})
                                      : Greeting{};
  if (frame[0] == kRemovedFrame)
    still_running_[peer] = {
        "it has removed this host too. Run `kith leave` on the side whose data you give up",
        now.mono};
  else if (older_than_floor(said->capabilities))
    still_running_[peer] = {"its version of kith may not stop by itself. Run `kith leave` there",
                            now.mono};
}

void Peers::learn_of_removal(const NodeId& from, Now now) {
  if (std::exchange(removed_, true)) return;
  ctx_.disk.stage_meta(kRemovedMeta, {1});
  ctx_.events.note("node", "refused", ctx_.self().docker_id(), ctx_.setup.name,
                   "node " + member_name(ctx_, from) + " reports that this host was removed", now);
}

void Peers::info_changed(const NodeInfo& info, Now now) {
  key_manager_.info_changed(info);
  inventories_.info_changed(info, now);
}

void Peers::rumor(const Rumor& rumor, const NodeId& from, Now now) {
  if (const auto* record = std::get_if<RecordRumor>(&rumor))
    anti_entropy_.take_record(*record, from, now);
  else if (const auto* offer = std::get_if<OfferRumor>(&rumor))
    anti_entropy_.take_offer(*offer, from);
}

// --- Streams -----------------------------------------------------------------------------------

/// One's own address among the seeds; or a second agent with this identity, of which nobody else
/// may be there to tell.
void Peers::greet_self(uint64_t stream, Now now) {
  if (ctx_.life.tenure != Tenure::kHeld) return send_greeting(stream, now);
  Message message;
  message.body = Gossip{};
  message.rumors = transport_.as_rumors({swim_.self_rumor()});
  streams_.send_frame(stream, kMessageFrame, encode(message));
}

void Peers::hear_self(uint64_t stream, ByteView frame, Now now) {
  const auto message = decode_message(frame.subspan(1));
  const MemberRumor* twin = frame[0] == kMessageFrame && message && !message->rumors.empty()
                                ? std::get_if<MemberRumor>(&message->rumors.front())
                                : nullptr;
  const auto copy =
      frame[0] == kGreetingFrame ? decode_introduction(frame.subspan(1)) : std::nullopt;
  if (twin != nullptr && twin->boot != ctx_.setup.boot) {
    anti_entropy_.seed_is_twin(stream);
    if (ctx_.life.tenure == Tenure::kHeld)
      transport_.hear(*message, ctx_.self(), streams_.links().key_id(stream), false, now);
    else
      identity_.yield_to(*twin, now);
  } else if (copy && copy->copy_at != ctx_.setup.address.host) {
    anti_entropy_.seed_is_twin(stream);
    identity_.copy_seen(ctx_.self(), copy->copy_at, now);
  }
  streams_.close(stream);
}

void Peers::send_greeting(uint64_t stream, Now now) {
  const NodeId peer = streams_.links().peer(stream);
  Greeting greeting = ctx_.store.compatibility().greeting(ctx_.setup.name);
  greeting.clock = now.wall;
  // A member that lacks one of them would refuse this node, and take it for dead.
  if (ctx_.catalog.roster().contains(peer)) greeting.in_use.clear();
  Introduction introduction = history_.introduce(peer);
  identity_.introduce(peer, introduction);
  streams_.send_frame(stream, kGreetingFrame, encode(greeting, introduction));
}

void Peers::link_established(uint64_t stream, Now now) {
  const NodeId peer = streams_.links().peer(stream);
  anti_entropy_.seed_answered(stream, peer);
  if (peer == ctx_.self()) return greet_self(stream, now);
  send_greeting(stream, now);
  // It hangs up by itself: a reset from here could discard the frame.
  if (ctx_.store.marked_removed(peer)) return streams_.send_frame(stream, kRemovedFrame, {});
  const bool waits = streams_.links().purpose(stream) == LinkPurpose::kServe ||
                     ctx_.life.tenure != Tenure::kHeld ||
                     history_.doubts(peer, streams_.links().key_id(stream));
  openings_[stream] = waits ? Opening::kWaiting : Opening::kBegun;
  if (!waits) begin_talk(stream, now);
}

void Peers::begin_talk(uint64_t stream, Now now) {
  const NodeId peer = streams_.links().peer(stream);
  const LinkPurpose purpose = streams_.links().purpose(stream);
  if (purpose == LinkPurpose::kServe)
    sites_.called(peer, streams_.source(stream), now);
  else if (streams_.expected(stream).none())
    sites_.joined_at(peer, streams_.links().address(stream));
  if (purpose != LinkPurpose::kServe) key_manager_.stream_established(stream);
  switch (purpose) {
    case LinkPurpose::kServe:
    case LinkPurpose::kKeys:
      return;
    case LinkPurpose::kTunnel:
      return tunnels_.tunnel_established(stream);
    case LinkPurpose::kPing:
      return transport_.send_ping(stream);
    case LinkPurpose::kSync:
    case LinkPurpose::kFetch:
      return anti_entropy_.begin(stream, purpose);
  }
}

/// Judges a stream by its first frame. False if the peer is of another cluster, or if either end
/// may be a copy of its node.
bool Peers::screen_peer(uint64_t stream, ByteView frame, Now now) {
  Links& links = streams_.links();
  const bool held = ctx_.life.tenure == Tenure::kHeld;
  const auto at = openings_.find(stream);
  if (at == openings_.end()) {
    if (!held) links.drop(stream, now, ctx_.out.streams);
    return held;
  }
  if (at->second == Opening::kRefused) return false;
  const bool waits = std::exchange(at->second, Opening::kRefused) == Opening::kWaiting;
  const NodeId peer = links.peer(stream);
  const bool called = links.purpose(stream) == LinkPurpose::kServe;
  const ByteView greeting = frame[0] == kGreetingFrame ? frame.subspan(1) : ByteView();
  const auto theirs = decode_introduction(greeting);
  const bool copy = theirs && !theirs->copy_at.empty();
  if (history_.accept(peer, decode_greeting(greeting).value_or(Greeting{}).name, theirs,
                      links.key_id(stream), now)) {
    if (copy) identity_.copy_seen(peer, theirs->copy_at, now);
    identity_.greeted(theirs, called ? Endpoint{} : links.address(stream), now);
    if (held && !copy) {
      openings_.erase(stream);
      if (waits) begin_talk(stream, now);
      return links.alive(stream);
    }
  }
  // A caller that introduces itself hangs up by itself: a reset could discard this node's greeting.
  if (!called || !theirs) links.drop(stream, now, ctx_.out.streams);
  return false;
}

/// False if the frame is used up: it was a greeting, or its sender is refused what it asks.
bool Peers::screen_frame(uint64_t stream, ByteView frame, Now now) {
  const NodeId peer = streams_.links().peer(stream);
  const bool greeting = frame[0] == kGreetingFrame;
  std::optional<Greeting>& said = streams_.greeting(stream);
  if (!said) said = greeting ? decode_greeting(frame.subspan(1)).value_or(Greeting{}) : Greeting{};
  if (greeting) clocks_.heard(peer, said->clock, now.mono);
  // For every frame: what the peer said on this stream outranks gossip about an earlier start.
  Compatibility& versions = ctx_.store.compatibility();
  versions.learn(peer, *said, now.mono);
  const bool api =
      frame[0] == kTunnelFrame || streams_.links().purpose(stream) == LinkPurpose::kTunnel;
  if (!versions.refuses(peer) || (!api && ctx_.catalog.roster().contains(peer))) return !greeting;
  // A caller hangs up by itself: a reset from here would discard our greeting, with the reason.
  if (!api && streams_.links().purpose(stream) == LinkPurpose::kServe) return false;
  tunnels_.end_tunnels_with(peer, versions.refusal(peer));
  streams_.links().drop(stream, now, ctx_.out.streams);
  return false;
}

void Peers::link_frame(uint64_t stream, ByteView frame, Now now) {
  const NodeId peer = streams_.links().peer(stream);
  if (frame.empty()) return;
  if (peer == ctx_.self()) return hear_self(stream, frame, now);
  if (ctx_.store.marked_removed(peer)) return hear_removed(peer, stream, frame, now);
  if (frame[0] == kRemovedFrame) {
    learn_of_removal(peer, now);
    return streams_.links().drop_peer(peer, now, ctx_.out.streams);
  }
  if (!screen_peer(stream, frame, now) || !screen_frame(stream, frame, now)) return;
  const ByteView payload = frame.subspan(1);
  if (streams_.links().purpose(stream) == LinkPurpose::kTunnel && frame[0] != kTunnelFrame &&
      frame[0] != kRingFrame)
    return;
  if (frame[0] == kMessageFrame) {
    const auto message = decode_message(payload);
    if (!message) return;
    if (std::holds_alternative<Gossip>(message->body))
      return anti_entropy_.take_roster(stream, *message, now);
    return transport_.stream_message(stream, *message, now);
  }
  if (frame[0] == kRingFrame) {
    key_manager_.take_ring(stream, payload, now);
    return history_.ring_changed();
  }
  if (frame[0] == kTunnelFrame) return tunnels_.tunnel_frame(stream, payload);
  if (frame[0] == kSyncFrame) anti_entropy_.sync_frame(stream, payload, now);
}

void Peers::link_lost(uint64_t stream, const Error& why, bool established, Now now) {
  const LinkPurpose purpose = streams_.links().purpose(stream);
  const bool another_key = key_manager_.stream_lost(stream, why, established, now);
  const NodeId expected = streams_.expected(stream);
  anti_entropy_.seed_lost(stream, why, established, another_key, now);
  if (!established && !another_key)
    discovery_.dial_failed(expected, streams_.links().address(stream), why);
  tunnels_.stream_lost(stream, why);
  const std::optional<StreamPing> ping = transport_.take_ping(stream);
  if (purpose == LinkPurpose::kServe) anti_entropy_.served(stream);
  streams_.forget(stream);
  if (another_key && !expected.none() && purpose == LinkPurpose::kSync)
    streams_.dial(streams_.links().address(stream), expected, purpose, now);
  if (!ping || why.code != ErrorCode::kRefused) return;
  // At this site, the private address of a host at another site may be any device's.
  if (const Detour* detour = streams_.detour(ping->to, ping->address);
      detour != nullptr && detour->streams == detour->own && ways().of(ping->to) == Way::kApart)
    return;
  SwimEffects effects;
  swim_.stream_refused(ping->to, ping->nonce, now.mono, effects);
  transport_.carry_out(effects, now);
}

bool Peers::divert(uint64_t stream, uint64_t key_id, ByteView hello, Now now) {
  if (!witnesses_.adopt(stream, key_id, streams_.source(stream), now)) return false;
  std::vector<StreamCommand> stays_open;
  streams_.links().close(stream, stays_open);
  streams_.forget(stream);
  witnesses_.links().data(stream, hello, now, ctx_.out.streams);
  return true;
}

void Peers::stream_ended(uint64_t stream) {
  openings_.erase(stream);
  transport_.take_ping(stream);
  anti_entropy_.stream_ended(stream);
  invitations_.stream_ended(stream);
}

}  // namespace kith
