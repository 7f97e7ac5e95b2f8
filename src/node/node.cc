#include "node/node.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/hash.h"
#include "node/store/homes.h"

namespace kith {
namespace {

constexpr Duration kHousekeeping = std::chrono::minutes(1);
constexpr Duration kEngineGrace = std::chrono::seconds(10);

GossipConfig gossip_config(const SwimConfig& swim) {
  GossipConfig config;
  config.gossip_interval = swim.gossip_interval;
  config.gossip_fanout = swim.gossip_fan_out;
  config.retransmit_mult = swim.retransmit_factor;
  config.urgent_fanout = swim.urgent_fan_out;
  return config;
}

/// Not of a key: keys come and go while digests are kept, and no two members may differ.
uint64_t digest_seed(uint64_t cluster_id) {
  return hash_combine(stable_hash("kith digests 1"), cluster_id);
}

ByteView stored_ring(const LoadedState& loaded) {
  const auto at = loaded.meta.find(std::string(kRingMeta));
  return at == loaded.meta.end() ? ByteView() : ByteView(at->second);
}

/// A host of one processor and 1 GiB weighs 2; what differs less than that weighs the same.
uint32_t automatic_weight(int64_t nano_cpus, int64_t memory_bytes) {
  const int64_t cpus = std::max<int64_t>(1, nano_cpus / 1'000'000'000);
  const int64_t gib = std::max<int64_t>(1, (memory_bytes + (int64_t{1} << 29)) >> 30);
  return static_cast<uint32_t>(std::min<int64_t>(1000, cpus + std::min(gib, cpus * 4)));
}

}  // namespace

Node::Node(NodeSetup setup, Rng rng, Now now, NodeEffects& out)
    : setup_(std::move(setup)),
      cluster_id_(cluster_id_of(setup_.cluster)),
      keys_(setup_.keys.primary(), stored_ring(setup_.loaded)),
      rng_(rng),
      sealer_(cluster_id_, keys_.wire(), setup_.identity.id().short_id(), setup_.boot),
      verified_(setup_.verified ? setup_.verified : std::make_shared<VerifyCache>()),
      swim_({setup_.identity.id(), setup_.name, setup_.address, setup_.epoch, setup_.boot},
            setup_.swim, rng_.split(), now.mono),
      disseminator_(gossip_config(setup_.swim), rng_.split()),
      docs_({.digest_seed = digest_seed(cluster_id_), .pool = setup_.pool.get()},
            setup_.loaded.last_stamp),
      observed_(
          setup_.identity.id(), setup_.epoch, cluster_id_,
          [this](ByteView bytes) { return setup_.identity.sign(bytes); }, setup_.pool.get()),
      links_(setup_.identity, keys_.wire(), cluster_id_, *this),
      catalog_(setup_.pool.get(), setup_.capabilities.features),
      compatibility_(setup_.capabilities, catalog_),
      work_(setup_.identity.id(), setup_.rings),
      reconciler_(setup_.identity.id(), setup_.name, {}, rng_.split()),
      started_(now.mono),
      started_wall_(now.wall),
      next_sync_(now.mono + kSyncInterval),
      next_housekeeping_(now.mono + kHousekeeping),
      unsynced_since_(now.mono),
      engine_grace_(now.mono + kEngineGrace),
      claim_(setup_.identity.id()),
      overlay_feed_(self(), {setup_.name, setup_.address.host, {}, Liveness::kAlive}) {
  now_ = now;
  for (const NodeId& node : keys_.ring().banned()) catalog_.hide(node);
  for (const Endpoint& to : setup_.seeds) seeds_.push_back({to, {}, false, 0, now.mono});
  catalog_.filter_roster(
      [this](const RosterDoc& doc) { return keys_.ring().admitted(doc.node, doc.admission); });
  catalog_.on_node_update([this](const RosterDoc& doc) {
    note("node", "update", doc.node.docker_id(), doc.name, "node " + doc.name + " updated", now_);
  });
  docs_.restore(std::move(setup_.loaded.documents), std::move(setup_.loaded.conflicts),
                setup_.loaded.horizon);
  for (const auto& [key, bytes] : setup_.loaded.meta)
    if (const uint64_t group = group_of_voters_key(key); group != 0) votes_kept_[group] = bytes;
  for (const Document* document : docs_.list("")) {
    catalog_.document_changed(docs_, document->key);
    voters_changed(document->key, now);
  }
  for (const auto& [key, bytes] : setup_.loaded.meta) {
    if (!key.starts_with(kAliveMeta)) continue;
    const auto rumor = decode_rumor(bytes);
    const auto* alive = rumor ? std::get_if<MemberRumor>(&*rumor) : nullptr;
    if (alive == nullptr || keys_.banned(alive->subject) || !verified_->check(*alive, cluster_id_))
      continue;
    short_ids_[alive->subject.short_id()] = alive->subject;
    guard_.learn(alive->subject.short_id(), alive->epoch, alive->boot);
    swim_.restore(*alive, now.mono);
  }
  for (const std::string& key : setup_.loaded.unreadable) compatibility_.damaged(key);
  for (std::string& warning : compatibility_.warnings())
    note("cluster", "unreadable", {}, setup_.name, std::move(warning), now);
  setup_.loaded = {};
  SwimEffects announced;
  swim_.announce(now.mono, announced);
  carry_out(announced, now);
  publish_info(now);
  drain(out);
}

Node::~Node() = default;

void Node::drain(NodeEffects& out) {
  const auto move_to = [](auto& from, auto& to) {
    if (from.empty()) return;
    to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
    from.clear();
  };
  move_to(out_.datagrams, out.datagrams);
  move_to(out_.streams, out.streams);
  move_to(out_.persists, out.persists);
  move_to(out_.tunnels, out.tunnels);
  move_to(out_.commands, out.commands);
  if (out_.overlay) out.overlay = std::exchange(out_.overlay, std::nullopt);
  if (out_.names) out.names = std::exchange(out_.names, std::nullopt);
  if (out_.traffic) out.traffic = std::exchange(out_.traffic, std::nullopt);
  if (out_.paths) out.paths = std::exchange(out_.paths, std::nullopt);
  move_to(out_.edits, out.edits);
  move_to(out_.attached, out.attached);
  move_to(out_.events, out.events);
  if (!dirty_ || out_.stop) move_to(untold_, out.events);
  if (out_.stop) out.stop = std::exchange(out_.stop, std::nullopt);
}

// --- Work --------------------------------------------------------------------------------------

void Node::publish_info(Now now) {
  // What was said before this start holds until the engine has answered or has had its time: an
  // agent that is started anew must not look like a host without an engine.
  if (setup_.has_engine && !engine_up_ && engine_fault_.empty() && now.mono < engine_grace_) return;
  NodeInfo info;
  info.node = self();
  info.name = setup_.name;
  info.version = KITH_VERSION;
  info.capabilities = setup_.capabilities;
  info.host_address = setup_.address.host;
  info.labels = setup_.labels;
  votes_ = votes();
  if (votes_) info.labels[std::string(kVotesLabel)] = "yes";
  info.engine = engine_.info;
  info.engine.present = setup_.has_engine;
  info.engine.up = engine_up_;
  info.engine.error = engine_fault_;
  info.nano_cpus = engine_.nano_cpus;
  info.memory_bytes = engine_.memory_bytes;
  info.generic = engine_.generic;
  info.weight = setup_.weight != 0 ? setup_.weight
                                   : automatic_weight(engine_.nano_cpus, engine_.memory_bytes);
  const bool listed =
      !setup_.has_engine ||
      (reconciler_.inventory_listed() && (host_containers_listed_ || now.mono >= engine_grace_)) ||
      (!engine_up_ && now.mono >= engine_grace_);
  if (listed && !listed_) {
    listed_ = true;
    ObservedEffects effects;
    observed_.set_inventory(self(), setup_.epoch, effects);
    apply(effects, now);
    const Observed* before = observed_.find_any(self(), node_info_key(self()));
    const bool counted = before != nullptr && before->epoch == setup_.epoch;
    inventory_size_ = observed_.count(self(), setup_.epoch) + (counted ? 0 : 1);
  }
  info.inventory_epoch = listed_ ? setup_.epoch : 0;
  info.inventory_size = inventory_size_;
  info.key = keys_.stored().primary_id();
  for (const auto& [id, key] : keys_.stored().live()) info.keys.push_back(id);
  info.ring = keys_.stored().digest();
  info.routes = host_routes_.routes;
  info.mtu = host_routes_.mtu;
  const bool up = synced_ && listed_ && !leaving_;
  was_ready_ = up && swim_.ready_allowed(now.mono);
  info.ready = was_ready_;
  info.held_down = up && !was_ready_;
  info.hands_over = handover_.has_value();
  ObservedEffects effects;
  observed_.publish(node_info_key(self()), encode(info), now.mono, effects);
  apply(effects, now);
}

void Node::carry_out(ReconcileEffects& effects, Now now) {
  ObservedEffects said;
  for (const TaskRecord& task : effects.publish) {
    observed_.publish(task_key(self(), task.id), encode(task), now.mono, said);
  }
  for (const std::string& id : effects.retract)
    observed_.retract(task_key(self(), id), now.mono, said);
  for (const RefusedRecord& refused : effects.refuse)
    observed_.publish(refused_key(self(), refused.slot), encode(refused), now.mono, said);
  for (const SlotKey& slot : effects.unrefuse)
    observed_.retract(refused_key(self(), slot), now.mono, said);
  apply(said, now);
  for (HostCommand& command : effects.commands) {
    if (auto* start = std::get_if<StartTask>(&command))
      start_when_it_can(std::move(*start), now);
    else
      command_behind_starts(std::move(command));
  }
  for (const SlotEvent& event : effects.events) {
    // Changes of state are told from the records, of every node alike.
    constexpr std::array<std::string_view, 4> kSteps = {"ask", "stop", "refused", "adopted"};
    if (std::find(kSteps.begin(), kSteps.end(), event.action) == kSteps.end()) continue;
    std::string text = event.slot.text() + " on " + setup_.name + ": " + event.action;
    if (!event.text.empty()) text += ", " + event.text;
    note("task", event.action, event.task_id, event.slot.text(), std::move(text), now,
         {{"node", setup_.name}});
  }
}

void Node::host(const HostEvent& told, Now now, NodeEffects& out) {
  now_ = now;
  const HostEvent event = named(told);
  if (const auto* up = std::get_if<EngineUp>(&event)) {
    engine_ = *up;
    engine_up_ = true;
    overlay_dirty_ = true;
    engine_fault_.clear();
    std::string text = "Docker " + up->info.version + " answers on " + setup_.name;
    if (const size_t dropped = keep_within_limits(engine_.generic); dropped > 0)
      text += "; " + std::to_string(dropped) +
              " of its generic resources do not count: " + std::to_string(kMaxGenericResources) +
              " are the most, of " + std::to_string(kMaxGenericResourceSize) + " bytes each";
    note("node", "engine up", self().docker_id(), setup_.name, std::move(text), now);
  } else if (const auto* down = std::get_if<EngineDown>(&event)) {
    if (engine_up_ || engine_fault_.empty())
      note("node", "engine down", self().docker_id(), setup_.name,
           "Docker on " + setup_.name + " does not answer: " + down->reason, now);
    engine_up_ = false;
    engine_fault_ = down->reason;
  }
  if (dirty_) look(now);
  ReconcileEffects effects;
  reconciler_.handle(event, now, effects);
  carry_out(effects, now);
  publish_info(now);
  dirty_ = true;
  drain(out);
}

Duration Node::look_pause() const {
  const auto members = static_cast<int64_t>(swim_.present_count());
  return std::max<Duration>(kLookPause, kLookPauseAMember * members);
}

/// Works out who should run what, and makes this host so.
void Node::look(Now now) {
  dirty_ = false;
  enrolled_ = false;
  look_not_before_ = now.mono + look_pause();
  others_known_ = others_known_ || others_known(now);
  work_.update(catalog_, catalog_.take_news(), swim_, now.mono >= calm_at_);
  std::ranges::move(std::exchange(untold_, {}), std::back_inserter(out_.events));
  homes_to_write_ = kith::homes_to_write(catalog_, work_, self());
  std::vector<SlotKey> concerns = reconciler_.concerns();
  for (const auto& [slot, until] : takeovers_) concerns.push_back(slot);
  Situation situation = work_.situation(catalog_, setup_.epoch, concerns);
  add_takeovers(situation, now);
  situation.synced = synced_ && booted_;
  situation.unreadable = compatibility_.unreadable_services();
  ReconcileEffects effects;
  reconciler_.update(std::move(situation), now, effects);
  carry_out(effects, now);
  look_at_networks(now);
}

/// What is absent here is absent only once a peer was asked, or nobody is there to ask.
void Node::settle_synced(Now now) {
  if (synced_) return;
  const bool alone = swim_.present_count() <= 1;
  const bool nobody_to_ask =
      seeds_.empty() ||
      std::all_of(seeds_.begin(), seeds_.end(), [](const Seed& seed) { return seed.self; });
  if (!alone) {
    if (sync_wanted_.empty() && syncing_ == 0)
      if (const auto peer = any_peer()) sync_wanted_.insert(*peer);
    sync_not_before_ = std::min(sync_not_before_, now.mono + std::chrono::milliseconds(500));
    return;
  }
  if ((nobody_to_ask && swim_.members().size() <= 1) || now.mono - unsynced_since_ >= kLonely) {
    synced_ = true;
    dirty_ = true;
  }
}

/// Whether what `info` says is listed has all come: records travel each by itself.
bool Node::inventory_here(const NodeInfo& info) const {
  return info.inventory_epoch != 0 &&
         observed_.count(info.node, info.inventory_epoch) >= info.inventory_size;
}

/// Everybody who may run something has said so in its present life. When all agents are started at
/// once, nobody remembers for the others what they run.
bool Node::all_listed() const {
  const auto waits = [&](const Member& member) {
    if (member.unconfirmed) return true;
    if (member.id == self() || !member.present()) return false;
    const NodeInfo* info = catalog_.info(member.id);
    return info == nullptr || info->inventory_epoch != member.epoch || !inventory_here(*info);
  };
  if (const Member* last = swim_.find(unlisted_); last != nullptr && waits(*last)) return false;
  for (const auto& [id, member] : swim_.members()) {
    if (!waits(member)) continue;
    unlisted_ = id;
    return false;
  }
  return true;
}

/// Until what the others run is here, names that exist would be denied, and ways to containers
/// taken away.
bool Node::others_known(Now now) const {
  if (now.mono - started_ >= kLonely) return true;
  if (!synced_ || !listed_) return false;
  bool all = true;
  for (const auto& [id, member] : swim_.members()) {
    if (id == self() || (!member.present() && !member.unconfirmed)) continue;
    const NodeInfo* info = catalog_.info(id);
    // Who has been up for long remembers for the rest, whatever becomes of them now.
    if (member.present() && info != nullptr && info->inventory_epoch != 0 &&
        info->inventory_size == 0)
      return true;
    all = all && info != nullptr && inventory_here(*info);
  }
  return all;
}

void Node::housekeep(Now now) {
  if (now.mono < next_housekeeping_) return;
  next_housekeeping_ = now.mono + kHousekeeping;
  compatibility_.expire(now.mono);
  // Datagrams do not reach these: all that they carry has to come by stream.
  for (const auto& [id, member] : swim_.members())
    if (member.stream_only && member.present()) sync_wanted_.insert(id);
  // From now on tombstones are forgotten, and fewer may be kept.
  if (std::exchange(inventory_size_, 0) != 0) publish_info(now);
  ObservedEffects said;
  observed_.advance(now.mono, said);
  apply(said, now);
  // Of two halves that are apart for long, the smaller must not hold what the other made meanwhile
  // for deleted.
  if (2 * swim_.present_count() <= catalog_.roster().size()) return;
  if (compatibility_.lacks_documents()) return;
  DocEffects effects;
  docs_.purge(now, effects);
  apply(effects, now);
}

void Node::stalled(Duration lag, Now now) {
  swim_.stalled(lag, now.mono);
  if (lag < setup_.swim.suspicion_min || swim_.present_count() <= 1) return;
  // Others may have taken over meanwhile: ask before acting on what I believe.
  reconciler_.stalled();
  synced_ = false;
  unsynced_since_ = now.mono;
  sync_not_before_ = now.mono;
  dirty_ = true;
}

void Node::advance(Now now, NodeEffects& out) {
  now_ = now;
  SwimEffects members;
  swim_.advance(now.mono, members);
  carry_out(members, now);
  links_.advance(now, out_.streams);
  if (!leaving_) {
    dial_seeds(now);
    settle_synced(now);
    start_syncs(now);
  }
  fetch_offers(now);
  exchange_rings(now);
  enrol(now);
  claim_index(now);
  move_displaced_network(now);
  housekeep(now);
  supersede(now);
  const bool ready = synced_ && listed_ && !leaving_ && swim_.ready_allowed(now.mono);
  const bool silent_engine = !listed_ && setup_.has_engine && now.mono >= engine_grace_;
  if (ready != was_ready_ || silent_engine) publish_info(now);
  const bool calm_now = calm_at_ != Instant::min() && now.mono >= calm_at_;
  if (calm_now) calm_at_ = Instant::min();
  if (!booted_ && synced_ && (now.mono - started_ >= kLonely || all_listed())) {
    booted_ = true;
    dirty_ = true;
  }
  if (!others_known_ && now.mono - started_ >= kLonely) dirty_ = true;
  if (now.mono >= grown_at_) {
    grown_at_ = kNever;
    dirty_ = overlay_dirty_ = true;
  }
  // Whoever acts looks first: at a copy it has heard of since, for one.
  const bool due = now.mono >= look_not_before_ || !edits_.empty() || reconciler_.acts(now.mono);
  if ((dirty_ && due) || calm_now) {
    settle_keys(now);
    look(now);
    if (dirty_) publish_info(now);
  }
  ReconcileEffects effects;
  reconciler_.advance(now, effects);
  carry_out(effects, now);
  tend_leases(now);
  note_rollouts(now);
  start_held(now);
  settle_attaching(now);
  write_homes(now);
  found_voters(now);
  run_edits(now);
  received(receipts_.overdue(now.mono));
  flush_disk(now);
  std::vector<GossipSend> sends;
  disseminator_.set_cluster_size(swim_.present_count());
  disseminator_.advance(now.mono, swim_.peers(), sends);
  for (GossipSend& sending : sends)
    send(sending.to.id, sending.to.address, std::move(sending.message), now);
  go_on_leaving(now);
  drain(out);
}

Instant Node::next_deadline() const {
  if ((!edits_.empty() && !editing_) || restore_due()) return now_.mono;
  Instant next = std::min({swim_.next_deadline(), links_.next_deadline(),
                           reconciler_.next_deadline(), next_housekeeping_, next_sync_, leave_at_});
  if (dirty_) next = std::min(next, std::max(now_.mono, look_not_before_));
  // Without peers the tick rests, whatever waits.
  next = std::min(next, disseminator_.next_deadline());
  if (calm_at_ != Instant::min()) next = std::min(next, calm_at_);
  for (const auto& [group, leases] : leases_) next = std::min(next, leases.next_deadline());
  if (!awaiting_voters_.empty()) next = std::min(next, founding_->next_deadline());
  if (setup_.has_engine && synced_ && !leaving_ && claiming_ == 0) {
    const Instant due = claims_dirty_ ? now_.mono : claim_.next_deadline();
    next = std::min(next, std::max(due, claim_not_before_));
  }
  next = std::min(next, receipts_.next_deadline());
  for (const Attaching& attaching : attaching_) next = std::min(next, attaching.until);
  if (!booted_ && synced_) next = std::min(next, started_ + kLonely);
  if (!others_known_) next = std::min(next, std::max(started_ + kLonely, look_not_before_));
  next = std::min({next, grown_at_, supersede_at_});
  if (handover_) next = std::min(next, handover_->until);
  if (synced_ && engine_up_)
    for (const auto& [until, start] : held_starts_) next = std::min(next, until);
  if (!synced_) next = std::min(next, now_.mono + std::chrono::milliseconds(100));
  if (!leaving_ && !sync_wanted_.empty() && syncing_ == 0) next = std::min(next, sync_not_before_);
  if (saving_ == 0 && anything_to_save()) next = std::min(next, save_not_before_);
  if (!homes_to_write_.empty() && synced_ && !leaving_ && writing_homes_ == 0)
    next = std::min(next, std::max(homes_not_before_, now_.mono));
  if (keys_differ_ && ring_link_ == 0) next = std::min(next, std::max(ring_not_before_, now_.mono));
  if (!listed_ && setup_.has_engine) next = std::min(next, engine_grace_);
  if (!was_ready_ && synced_ && swim_.held_until() > now_.mono)
    next = std::min(next, swim_.held_until());
  if (!leaving_) {
    for (const Seed& seed : seeds_) {
      if (seed.stream != 0 || met(seed)) continue;
      next = std::min(next, std::max(seed.next, now_.mono + std::chrono::milliseconds(20)));
    }
  }
  // What is long due is due now: the driver measures how late it woke against this.
  return std::max(next, now_.mono);
}

}  // namespace kith
