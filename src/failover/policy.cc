#include "failover/policy.h"

#include <algorithm>

#include "state/daily_labels.h"

namespace kith {
namespace {

bool writes_to(const StorageUnit& unit, const std::vector<StorageItem>& items) {
  const StorageNeeds& needs = *unit.service->needs;
  const auto written = [&](const StorageNeed& need) {
    return need.writes && unit.uses(need) && covers(items, need.item);
  };
  // A VOLUME in the image of a mere reader must not end the group's automatic failover.
  return std::ranges::any_of(needs.items, written) ||
         (needs.copies.count > 1 && std::ranges::any_of(needs.anonymous, written));
}

}  // namespace

std::optional<Failover> chosen_failover(const ServiceSpec& spec) {
  return spec.labels.contains("io.kith.failover") ? std::optional(spec.failover) : std::nullopt;
}

bool is_pinned(const ServiceSpec& spec) {
  return spec.failover == Failover::kPinned;
}

bool pinned_replicas(const ServiceSpec& spec) {
  return is_pinned(spec) && spec.mode == ServiceMode::kReplicated;
}

bool placed_by_slot(const ServiceSpec& spec) {
  return spec.mode == ServiceMode::kReplicated && (is_pinned(spec) || spec.replicas < 2);
}

bool keeps_anonymous_volumes(const ServiceSpec& spec) {
  return spec.mode == ServiceMode::kReplicated && !is_pinned(spec) && !is_scheduled(spec) &&
         !spec.labels.contains(kOneOffLabel) && chosen_failover(spec) != Failover::kEager;
}

GroupFailover group_failover(const StorageGroup& group, const std::vector<StorageItem>& items) {
  std::optional<Failover> asked;
  bool leased = false;
  bool unleased = false;
  for (const StorageUnit& unit : group) {
    if (unit.doc().policy_change != 0) return {};
    if (!writes_to(unit, items) && unit.service->needs->copies.project.empty()) continue;
    (unit.doc().spec.failover == Failover::kMajority ? leased : unleased) = true;
    if (const auto own = chosen_failover(unit.doc().spec))
      asked = asked.value_or(*own) == *own ? *own : Failover::kManual;
  }
  if (leased) return {unleased ? Failover::kManual : Failover::kMajority, unleased};
  return {asked == Failover::kEager ? Failover::kEager : Failover::kManual};
}

bool is_reachable(const NodeView& node) {
  return node.liveness == Liveness::kAlive || node.liveness == Liveness::kSuspect;
}

Quorum quorum_of(std::span<const NodeView> nodes, bool has_lease) {
  const auto counts = [&](const NodeView& node) {
    return is_reachable(node) && (has_lease || !node.other_side);
  };
  const auto margin = 2 * std::ranges::count_if(nodes, counts) - std::ssize(nodes);
  return margin < 0 ? Quorum::kMinority : margin == 0 ? Quorum::kHalf : Quorum::kMajority;
}

}  // namespace kith
