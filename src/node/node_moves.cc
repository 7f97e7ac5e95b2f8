// Node: slots that somebody asked to run here.

#include <algorithm>

#include "engine/plan.h"
#include "node/node.h"

namespace kith {

/// Why a copy that is there may not be moved here; empty: it may.
std::string Node::stays(const ServiceDoc& service, const SlotKey& slot) const {
  const ServiceSpec& spec = service.spec;
  if (spec.mode != ServiceMode::kReplicated)
    return "its service has a slot on each node, and one that ends";
  const bool manual = spec.failover == Failover::kManual;
  if (spec.failover != Failover::kEager && !manual)
    return "its service's failover is neither eager nor manual";
  if (spec.rebalanced && !manual)
    return "its service is kept even by itself, which would move it back; give the service the "
           "label io.kith.rebalance=manual first";
  if (!rollout_over(service, catalog_.rollout_of(service), {}))
    return "its service is being updated";
  const SlotTarget* target = work_.assignment().find(slot);
  if (target == nullptr || !target->seated) return "it does not run anywhere now";
  return target->target == self() ? "it runs here" : "";
}

Status Node::take_over(const SlotKey& slot, Now now) {
  const auto no = [&](const std::string& why) {
    return fail(ErrorCode::kConflict,
                slot.text() + " cannot be moved to " + setup_.name + ": " + why);
  };
  const auto at = catalog_.services().find(slot.service);
  if (at == catalog_.services().end() || !wants(*at->second, slot))
    return fail(ErrorCode::kNotFound, "slot " + slot.text() + " not found");
  if (work_.awaited(*at->second, slot, catalog_) == nullptr)
    if (const std::string why = stays(*at->second, slot); !why.empty()) return no(why);
  if (!work_.can_run(slot))
    return no("this node cannot run it, as `kith explain " + slot.text() + "` says");
  if (takeovers_.size() >= kMaxTakeovers) return no("too many are on their way here");
  takeovers_[slot] = now.mono + kTakeover;
  dirty_ = true;
  return {};
}

/// As row 4: the copy here starts, and once it is healthy the other one asks and ends. One that a
/// manual slot waits for does so when its node is back.
void Node::add_takeovers(Situation& situation, Now now) {
  std::erase_if(takeovers_, [&](const auto& item) {
    const auto& [slot, until] = item;
    const auto copies = catalog_.tasks_by_slot()->of(slot);
    const bool here = std::any_of(copies.begin(), copies.end(), [&](const auto& entry) {
      return entry.record->node == self() && entry.epoch == setup_.epoch && healthy(*entry.record);
    });
    return here || now.mono >= until || !situation.slots.contains(slot);
  });
  for (const auto& [slot, until] : takeovers_) situation.slots[slot].move_to = self();
}

}  // namespace kith
