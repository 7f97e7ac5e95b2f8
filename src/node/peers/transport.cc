#include "node/peers/transport.h"

#include <algorithm>
#include <utility>

#include "gossip/root_watch.h"
#include "node/edits/edit_queue.h"
#include "node/peers/refused_peers.h"
#include "node/store/keys.h"
#include "node/store/replica.h"

namespace kith {
namespace {

GossipConfig gossip_config(const SwimConfig& swim) {
  GossipConfig config;
  config.gossip_interval = swim.gossip_interval;
  config.gossip_fanout = swim.gossip_fan_out;
  config.retransmit_mult = swim.retransmit_factor;
  config.urgent_fanout = swim.urgent_fan_out;
  return config;
}

bool unsigned_yet(const MemberRumor& rumor) {
  return rumor.signature == Signature{};
}

/// What a refused peer does not get.
bool is_withheld(const Rumor& rumor) {
  const auto* record = std::get_if<RecordRumor>(&rumor);
  const auto* offer = std::get_if<OfferRumor>(&rumor);
  if (record == nullptr && offer == nullptr) return false;
  const std::string& key = record != nullptr ? record->key : offer->key;
  return !node_of_key(key) &&
         std::ranges::none_of(prefixes_for_refused_peers(),
                              [&](const std::string& prefix) { return key.starts_with(prefix); });
}

}  // namespace

Transport::Transport(Context& ctx, Swim& swim, Streams& streams, Listener& listener, Now now)
    : ctx_(ctx),
      swim_(swim),
      streams_(streams),
      listener_(listener),
      cluster_id_(cluster_id_of(ctx_.setup.cluster)),
      sealer_(cluster_id_, ctx_.keys.wire(), ctx_.setup.identity.id().short_id(), ctx_.setup.boot),
      verified_(ctx_.setup.verified ? ctx_.setup.verified : std::make_shared<VerifyCache>()),
      disseminator_(gossip_config(ctx_.setup.swim), ctx_.rng.split()) {
  for (const auto& [key, bytes] : ctx_.setup.loaded.meta) {
    if (!key.starts_with(kAliveMeta)) continue;
    const auto rumor = decode_rumor(bytes);
    const auto* alive = rumor ? std::get_if<MemberRumor>(&*rumor) : nullptr;
    if (alive == nullptr || shut_out(alive->subject) || !verified_->check(*alive, cluster_id_))
      continue;
    short_ids_[alive->subject.short_id()] = alive->subject;
    guard_.learn(alive->subject.short_id(), alive->epoch, alive->boot);
    swim_.restore(*alive, now.mono);
  }
}

void Transport::keys_changed() {
  sealer_.set_keys(ctx_.keys.wire());
}

void Transport::invalidate(const NodeId& node) {
  guard_.forget(node.short_id());
  disseminator_.invalidate(node);
}

void Transport::forget(const NodeId& node) {
  invalidate(node);
  short_ids_.erase(node.short_id());
  heard_me_.erase(node);
}

void Transport::report(StatusReport& report) const {
  const SealCounters& sealed = sealer_.counters();
  const Links::Counters& streams = streams_.links().counters();
  report.counters.insert({
      {"datagrams_sent", sealed.sealed},
      {"datagrams_received", sealed.opened},
      {"datagrams_malformed", sealed.malformed},
      {"datagrams_unknown_key", sealed.unknown_key},
      {"datagrams_unauthentic", sealed.unauthentic},
      {"datagrams_outdated_key", outdated_},
      {"datagrams_replayed", guard_.counters().replayed},
      {"streams_unauthentic", streams.hello_refused},
      {"streams_failed", streams.failed},
      {"rumors_dropped", disseminator_.queue().dropped()},
  });
  // A note, because the count never falls, and port scans and reused addresses raise it too.
  // Unauthentic datagrams have a key of the ring. They are for an earlier node at this address, or
  // from a cluster of another name, whose connections count.
  if (const uint64_t refused = streams.hello_refused + sealed.unknown_key; refused > 0)
    report.notes.push_back(std::to_string(refused) +
                           " packets or connections with another key or cluster name were refused; "
                           "if a host cannot join, give it a new invitation");
}

// --- Out ---------------------------------------------------------------------------------------

void Transport::sign(MemberRumor& rumor) const {
  if (rumor.signer() != ctx_.self() || !unsigned_yet(rumor)) return;
  if (rumor.claim != Claim::kAlive) return ctx_.setup.identity.sign(rumor, cluster_id_);
  Bytes bytes = rumor.signed_bytes(cluster_id_);
  if (bytes != own_alive_.bytes) {
    own_alive_.signature = ctx_.setup.identity.sign(bytes);
    own_alive_.bytes = std::move(bytes);
  }
  rumor.signature = own_alive_.signature;
}

std::vector<Rumor> Transport::as_rumors(std::vector<MemberRumor> rumors) const {
  std::vector<Rumor> out;
  for (MemberRumor& rumor : rumors) {
    sign(rumor);
    if (!unsigned_yet(rumor)) out.emplace_back(std::move(rumor));
  }
  return out;
}

void Transport::send(const NodeId& to, const Endpoint& address, Message message, Now now) {
  if (shut_out(to)) return;
  const bool probe =
      std::holds_alternative<Ping>(message.body) || std::holds_alternative<Ack>(message.body);
  if (probe) message.root = root();
  // Whoever has not answered in this boot may not know it, and would take nothing else from it.
  if (!heard_me_.contains(to)) {
    for (Rumor& rumor : as_rumors({swim_.self_rumor()})) message.rumors.push_back(std::move(rumor));
  }
  Bytes plain = encode(message);
  while (plain.size() > kMaxPlain && !message.rumors.empty()) {
    message.rumors.pop_back();
    plain = encode(message);
  }
  // What gossips has all there is to tell: the same again would use up its turns at once.
  const bool gossips = std::holds_alternative<Gossip>(message.body);
  if (!gossips && plain.size() + 64 < kMaxPlain) {
    const size_t before = message.rumors.size();
    disseminator_.piggyback(message, now.mono);
    if (message.rumors.size() != before) plain = encode(message);
  }
  if (ctx_.store.compatibility().refuses(to) && std::erase_if(message.rumors, is_withheld) > 0)
    plain = encode(message);
  // An answer goes back the way that the question came.
  post(to, address, plain,
       std::holds_alternative<Ack>(message.body) || std::holds_alternative<Nack>(message.body));
}

void Transport::post(const NodeId& to, const Endpoint& address, ByteView plain, bool exactly) {
  if (ctx_.life.tenure != Tenure::kHeld) return;
  const Detour* detour = exactly ? nullptr : streams_.detour(to, address);
  Bytes sealed = sealer_.seal(plain, to.short_id());
  // The tunnel may be what has failed, and is slower to notice that than the failure detector.
  if (detour != nullptr && detour->outside != detour->datagrams)
    if (const Member* member = swim_.find(to); member && member->state != MemberState::kAlive)
      ctx_.out.datagrams.push_back({detour->outside, sealed});
  ctx_.out.datagrams.push_back({detour ? detour->datagrams : address, std::move(sealed)});
}

void Transport::send_site(const NodeId& to, const Endpoint& address, ByteView message) {
  if (shut_out(to)) return;
  Bytes plain{kSiteDatagram};
  plain.insert(plain.end(), message.begin(), message.end());
  post(to, address, plain, true);
}

void Transport::send_lease(const NodeId& to, ByteView message) {
  const Member* member = swim_.find(to);
  if (member == nullptr || shut_out(to)) return;
  Bytes plain{kLeaseDatagram};
  plain.insert(plain.end(), message.begin(), message.end());
  post(to, member->address, plain, false);
}

void Transport::carry_out(SwimEffects& effects, Now now) {
  for (SwimSend& sending : effects.sends) {
    Message message;
    message.body = sending.body;
    message.rumors = as_rumors(std::move(sending.rumors));
    send(sending.to, sending.address, std::move(message), now);
  }
  std::vector<MemberRumor> urgent;
  bool own = false;
  for (MemberNews& news : effects.news) {
    sign(news.rumor);
    if (unsigned_yet(news.rumor)) continue;
    if (!news.urgent)
      disseminator_.spread(news.rumor, now.mono);
    else
      urgent.push_back(std::move(news.rumor));
    own |= news.urgent && news.from.none();
  }
  disseminator_.set_cluster_size(swim_.present_count());
  std::vector<GossipSend> sends;
  disseminator_.urgent(urgent, own, now.mono, swim_.peers(), sends);
  for (GossipSend& sending : sends)
    send(sending.to.id, sending.to.address, std::move(sending.message), now);
  for (const StreamPing& ping : effects.stream_pings) {
    if (const Detour* detour = streams_.detour(ping.to, ping.address);
        detour != nullptr && now.mono < detour->vouched_until) {
      SwimEffects vouched;
      swim_.stream_ack(ping.to, ping.nonce, now.mono, vouched);
      carry_out(vouched, now);
      continue;
    }
    const uint64_t stream = streams_.dial(ping.address, ping.to, LinkPurpose::kPing, now);
    if (stream != 0) pings_[stream] = ping;
  }
  for (const Redial& redial : effects.redials)
    streams_.dial(redial.address, redial.to, LinkPurpose::kSync, now);
  for (const MemberEvent& event : effects.events) listener_.member_event(event, now);
}

void Transport::tell_record(const std::string& key, uint64_t version, const Bytes& envelope,
                            Now now) {
  // Documents are final as they are; a node's own records often change again at once.
  const bool wait = key.starts_with("node/");
  if (streams_only(envelope) || disseminator_.spread(RecordRumor{key, envelope}, now.mono, wait) ==
                                    RumorQueue::Pushed::kTooLarge)
    disseminator_.spread(OfferRumor{key, version}, now.mono, wait);
  if (disseminator_.queue().untold_records() > kCrowd) listener_.crowded();
}

void Transport::gossip(Now now) {
  std::vector<GossipSend> sends;
  disseminator_.set_cluster_size(swim_.present_count());
  disseminator_.advance(now.mono, swim_.peers(), sends);
  for (GossipSend& sending : sends)
    send(sending.to.id, sending.to.address, std::move(sending.message), now);
}

void Transport::send_ping(uint64_t stream) {
  const auto ping = pings_.find(stream);
  if (ping == pings_.end()) return;
  Message message;
  message.body = Ping{ping->second.nonce};
  message.rumors = as_rumors(ping->second.rumors);
  for (Rumor& rumor : as_rumors({swim_.self_rumor()})) message.rumors.push_back(std::move(rumor));
  message.root = root();
  streams_.send_frame(stream, kMessageFrame, encode(message));
}

std::optional<StreamPing> Transport::take_ping(uint64_t stream) {
  auto ping = pings_.extract(stream);
  return ping ? std::optional(std::move(ping.mapped())) : std::nullopt;
}

// --- In ----------------------------------------------------------------------------------------

void Transport::datagram(const Endpoint& from, ByteView bytes, Now now) {
  if (ctx_.life.tenure != Tenure::kHeld) return;
  auto opened = sealer_.open(bytes);
  if (!opened) return;
  if (!opened->plain.empty() &&
      (opened->plain.front() == kLeaseDatagram || opened->plain.front() == kSiteDatagram))
    return other_datagram(*opened, from, now);
  auto message = decode_message(opened->plain);
  if (!message || !admit(*opened, *message)) return;
  const auto sender = short_ids_.find(opened->sender);
  if (sender == short_ids_.end()) return;
  const NodeId id = sender->second;
  if (const auto* ack = std::get_if<Ack>(&message->body)) {
    heard_me_[id] = true;
    if (!ctx_.store.compatibility().refuses(id)) ctx_.edits.acked(ack->nonce);
  }
  hear(*message, id, opened->key_id, false, now);
  arrived(id, *opened, from, {}, now);
  listener_.root_heard(id, message->root, now);
  if (concerns_banned(message->body)) return;
  SwimEffects effects;
  swim_.receive(id, from, message->body, now.mono, effects);
  carry_out(effects, now);
}

void Transport::arrived(const NodeId& id, const Opened& opened, const Endpoint& from,
                        ByteView message, Now now) {
  if (!ctx_.setup.wireguard_key) return;
  if (const Member* member = swim_.find(id); member != nullptr && member->boot == opened.boot)
    listener_.arrived(id, from, message, now);
}

void Transport::other_datagram(const Opened& opened, const Endpoint& from, Now now) {
  const auto sender = short_ids_.find(opened.sender);
  if (sender == short_ids_.end() || !still_uses(opened.sender, opened.key_id)) return;
  if (guard_.accept(opened.sender, opened.boot, opened.sequence) != ReplayVerdict::kFresh) return;
  const ByteView message = ByteView(opened.plain).subspan(1);
  if (opened.plain.front() == kLeaseDatagram)
    listener_.lease_datagram(sender->second, message, now);
  else
    arrived(sender->second, opened, from, message, now);
}

void Transport::stream_message(uint64_t stream, const Message& message, Now now) {
  const NodeId peer = streams_.links().peer(stream);
  hear(message, peer, streams_.links().key_id(stream), false, now);
  // Where datagrams do not pass, nothing else tells that the stores differ.
  listener_.root_heard(peer, message.root, now);
  if (const auto* ping = std::get_if<Ping>(&message.body)) {
    Message answer;
    answer.body = Ack{ping->nonce};
    answer.root = root();
    answer.rumors = as_rumors(swim_.answer_for(peer));
    streams_.send_frame(stream, kMessageFrame, encode(answer));
  } else if (const auto* ack = std::get_if<Ack>(&message.body)) {
    heard_me_[peer] = true;
    SwimEffects effects;
    swim_.stream_ack(peer, ack->nonce, now.mono, effects);
    carry_out(effects, now);
    streams_.close(stream);
  }
}

bool Transport::shut_out(const NodeId& node) const {
  return ctx_.keys.banned(node) || ctx_.store.marked_removed(node);
}

/// Asks for a ping of somebody that nobody speaks with any more.
bool Transport::concerns_banned(const Body& body) const {
  if (const auto* relay = std::get_if<PingReq>(&body)) return shut_out(relay->target);
  if (const auto* confirm = std::get_if<Confirm>(&body)) return shut_out(confirm->target);
  return false;
}

/// A datagram under another key than the primary counts while its sender is here and has not said
/// that it has moved on: else whoever has an old key could speak for those who are away.
bool Transport::still_uses(uint64_t sender, uint64_t key_id) const {
  const KeyStanding standing = ctx_.keys.ring().standing(key_id);
  if (standing == KeyStanding::kPrimary) return true;
  const auto known = short_ids_.find(sender);
  if (known == short_ids_.end()) return false;
  const Member* member = swim_.find(known->second);
  if (member == nullptr || !member->present()) return false;
  if (standing == KeyStanding::kNewer) return true;
  const NodeInfo* info = ctx_.catalog.info(known->second);
  return info == nullptr || info->key != ctx_.keys.ring().primary_id();
}

/// Fresh, and of the boot that its sender signed for; learns a boot from an alive in the message.
bool Transport::admit(const Opened& opened, const Message& message) {
  if (!still_uses(opened.sender, opened.key_id)) {
    ++outdated_;
    return false;
  }
  ReplayVerdict verdict = guard_.accept(opened.sender, opened.boot, opened.sequence);
  if (verdict != ReplayVerdict::kUnknownBoot) return verdict == ReplayVerdict::kFresh;
  for (const Rumor& rumor : message.rumors) {
    const auto* alive = std::get_if<MemberRumor>(&rumor);
    if (alive == nullptr || alive->claim != Claim::kAlive || alive->boot != opened.boot ||
        alive->subject.short_id() != opened.sender || !verified_->check(*alive, cluster_id_))
      continue;
    // The roster is for those who came by a stream; a stranger's datagram admits nobody.
    if (!swim_.known(alive->subject) || shut_out(alive->subject)) return false;
    short_ids_[opened.sender] = alive->subject;
    guard_.learn(opened.sender, alive->epoch, alive->boot);
    return guard_.accept(opened.sender, opened.boot, opened.sequence) == ReplayVerdict::kFresh;
  }
  return false;
}

/// The very alive that counts here: there is nothing to check or to learn.
bool Transport::holds_alive(const MemberRumor& rumor) const {
  const Member* known = swim_.find(rumor.subject);
  return known != nullptr && !known->unconfirmed && known->id != ctx_.self() &&
         known->alive == rumor;
}

bool Transport::authentic(const Observed& record) {
  return verified_->check(record.node, record.signed_bytes(cluster_id_), record.signature);
}

void Transport::hear(const Message& message, const NodeId& from, uint64_t key_id, bool roster,
                     Now now) {
  if (message.rumors.empty()) return;
  // From a member with an old key: it may have let in whoever else has that.
  const bool introduces = ctx_.keys.lets_in(key_id);
  std::vector<MemberRumor> members;
  for (const Rumor& rumor : message.rumors) {
    if (const auto* member = std::get_if<MemberRumor>(&rumor)) {
      if (shut_out(member->subject) || shut_out(member->signer())) continue;
      if (!introduces && !swim_.known(member->subject) &&
          !ctx_.catalog.roster().contains(member->subject))
        continue;
      if (holds_alive(*member)) continue;
      if (!verified_->check(*member, cluster_id_)) continue;
      if (member->claim == Claim::kAlive && member->subject != ctx_.self() &&
          (swim_.known(member->subject) || short_ids_.size() < kMaxMembers)) {
        short_ids_[member->subject.short_id()] = member->subject;
        guard_.learn(member->subject.short_id(), member->epoch, member->boot);
      }
      members.push_back(*member);
    } else {
      listener_.rumor(rumor, from, now);
    }
  }
  SwimEffects effects;
  if (roster) {
    swim_.hear_roster(members, from, now.mono, effects);
    if (effects.news.size() > 2 * kCrowd) {  // these are small
      listener_.crowded();
      std::erase_if(effects.news, [&](const MemberNews& news) {
        return news.from == from && news.rumor.subject != from;
      });
    }
  } else {
    for (const MemberRumor& rumor : members) swim_.hear(rumor, from, now.mono, effects);
  }
  carry_out(effects, now);
}

/// Of all that two nodes should hold alike.
uint64_t Transport::root() const {
  return make_root(ctx_.store.docs().root(), ctx_.store.observed().root());
}

}  // namespace kith
