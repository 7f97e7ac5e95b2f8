#include "node/self_record.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "node/controller.h"
#include "node/edits/edit_queue.h"
#include "node/engine_state.h"
#include "node/store/keys.h"
#include "node/store/replica.h"

namespace kith {
namespace {

constexpr Duration kEnrolPause = std::chrono::seconds(5);

/// A host of one processor and 1 GiB weighs 2; what differs less than that weighs the same.
uint32_t automatic_weight(int64_t nano_cpus, int64_t memory_bytes) {
  const int64_t cpus = std::max<int64_t>(1, nano_cpus / 1'000'000'000);
  const int64_t gib = std::max<int64_t>(1, (memory_bytes + (int64_t{1} << 29)) >> 30);
  return static_cast<uint32_t>(std::min<int64_t>(1000, cpus + std::min(gib, cpus * 4)));
}

/// It has flapped, yet its record says that it is ready. That may be from before this start.
bool hides_hold_down(const Context& ctx, Now now) {
  if (ctx.members.ready_allowed(now.mono)) return false;
  const NodeInfo* said = ctx.catalog.info(ctx.self());
  return said != nullptr && said->ready;
}

}  // namespace

void SelfRecord::publish(Now now) {
  // What was said before this start holds until the engine has answered or has had its time: an
  // agent that is started anew must not look like a host without an engine.
  const bool awaits_engine = ctx_.setup.has_engine && !ctx_.engine.up() &&
                             ctx_.engine.fault().empty() && now.mono < ctx_.engine.grace_until();
  if (awaits_engine && !hides_hold_down(ctx_, now)) return;
  NodeInfo info;
  info.node = ctx_.self();
  info.name = ctx_.setup.name;
  info.version = KITH_VERSION;
  info.capabilities = ctx_.setup.capabilities;
  info.host_address = ctx_.setup.address.host;
  info.labels = ctx_.setup.labels;
  info.engine = ctx_.engine.facts().info;
  info.engine.present = ctx_.setup.has_engine;
  info.engine.up = ctx_.engine.up();
  info.engine.error = ctx_.engine.fault();
  info.engine.unnoticed_ms =
      static_cast<uint32_t>(ctx_.engine.unnoticed() / std::chrono::milliseconds(1));
  info.nano_cpus = ctx_.engine.facts().nano_cpus;
  info.memory_bytes = ctx_.engine.facts().memory_bytes;
  info.generic = ctx_.engine.facts().generic;
  info.weight = ctx_.setup.weight != 0 ? ctx_.setup.weight
                                       : automatic_weight(ctx_.engine.facts().nano_cpus,
                                                          ctx_.engine.facts().memory_bytes);
  if (awaits_engine) {
    const NodeInfo& said = *ctx_.catalog.info(ctx_.self());
    info.engine = said.engine;
    info.nano_cpus = said.nano_cpus;
    info.memory_bytes = said.memory_bytes;
    info.generic = said.generic;
    info.weight = said.weight;
  }
  const auto has_listed = [&](const auto& controller) { return controller->inventory_listed(now); };
  const bool listed = !ctx_.setup.has_engine || std::ranges::all_of(ctx_.controllers, has_listed) ||
                      (!ctx_.engine.up() && now.mono >= ctx_.engine.grace_until());
  if (listed && !listed_) {
    listed_ = true;
    ctx_.store.change_records(now, [&](ObservedStore& observed, ObservedEffects& effects) {
      observed.set_inventory(ctx_.self(), ctx_.setup.epoch, effects);
    });
    const Observed* before =
        ctx_.store.observed().find_any(ctx_.self(), node_info_key(ctx_.self()));
    const bool counted = before != nullptr && before->epoch == ctx_.setup.epoch;
    inventory_size_ =
        ctx_.store.observed().count(ctx_.self(), ctx_.setup.epoch) + (counted ? 0 : 1);
  }
  info.inventory_epoch = listed_ ? ctx_.setup.epoch : 0;
  info.inventory_size = inventory_size_;
  info.key = ctx_.keys.stored().primary_id();
  for (const auto& [id, key] : ctx_.keys.stored().live()) info.keys.push_back(id);
  info.ring = ctx_.keys.stored().digest();
  for (const auto& controller : ctx_.controllers) controller->describe(info);
  const bool up = ctx_.life.synced && listed_ && !ctx_.life.leaving;
  was_ready_ = up && ctx_.members.ready_allowed(now.mono);
  info.ready = was_ready_;
  info.held_down = up && !was_ready_;
  info.hands_over = ctx_.life.handover && !ctx_.life.ends_by(Leave::kAgentStop);
  info.shuts_down = ctx_.life.ends_by(Leave::kShutdown);
  info.agent_stops = ctx_.life.ends_by(Leave::kAgentStop);
  info.stops_later = stops_later_;
  ctx_.store.publish(node_info_key(ctx_.self()), encode(info), now);
}

void SelfRecord::publish_if_due(Now now) {
  const bool ready =
      ctx_.life.synced && listed_ && !ctx_.life.leaving && ctx_.members.ready_allowed(now.mono);
  const bool silent_engine =
      !listed_ && ctx_.setup.has_engine && now.mono >= ctx_.engine.grace_until();
  if (ready != was_ready_ || silent_engine || (!listed_ && hides_hold_down(ctx_, now)))
    publish(now);
}

void SelfRecord::set_stops_later(const std::set<std::string>& projects, Now now) {
  stops_later_.clear();
  for (const std::string& project : projects) stops_later_.push_back(stable_hash(project));
  publish(now);
}

void SelfRecord::housekeep(Now now) {
  // From now on tombstones are forgotten, and fewer may be kept.
  if (std::exchange(inventory_size_, 0) != 0) publish(now);
}

void SelfRecord::epoch_raised(Now now) {
  ctx_.store.change_records(now, [&](ObservedStore& observed, ObservedEffects& said) {
    observed.raise_epoch(ctx_.setup.epoch, said);
    if (listed_) observed.set_inventory(ctx_.self(), ctx_.setup.epoch, said);
    if (inventory_size_ != 0) inventory_size_ = observed.count(ctx_.self(), ctx_.setup.epoch);
  });
  publish(now);
}

/// Sees to one's own entry in the roster, once it is known what the others know.
void SelfRecord::enrol(Now now) {
  if (!ctx_.life.synced || ctx_.life.leaving || enrolling_ != 0 || now.mono < enrol_not_before_)
    return;
  if (enrolled_ && !ctx_.pass.requested()) return;
  const auto at = ctx_.catalog.roster().find(ctx_.self());
  const std::string address = ctx_.setup.address.text();
  const SharedRing& ring = ctx_.keys.ring();
  const bool shown = ring.listed(ctx_.self()) || (at != ctx_.catalog.roster().end() &&
                                                  at->second.admission.key == ring.primary_id());
  enrolled_ = at != ctx_.catalog.roster().end() && at->second.name == ctx_.setup.name &&
              at->second.address == address && shown;
  if (enrolled_) return;
  Enrol entry{ctx_.self(), ctx_.setup.name, address, {}};
  if (!shown) entry.admission = ring.admission(ctx_.self());
  enrolling_ = ctx_.edits.submit(std::move(entry), [this](bool) { enrolling_ = 0; });
  enrol_not_before_ = now.mono + kEnrolPause;
}

Instant SelfRecord::next_deadline() const {
  Instant next = !listed_ && ctx_.setup.has_engine ? ctx_.engine.grace_until() : kNever;
  if (!was_ready_ && ctx_.life.synced && ctx_.members.held_until() > ctx_.now.mono)
    next = std::min(next, ctx_.members.held_until());
  return next;
}

}  // namespace kith
