#include "node/projects/witness_controller.h"

#include <algorithm>

#include "node/edits/edit_queue.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "state/protection.h"

namespace kith {
namespace {

/// The new host has stayed, and can vote, before any service restarts for it.
constexpr Duration kWitnessSettles = std::chrono::seconds(25);

bool wants_witness(const ServiceDoc& service) {
  return service.spec.failover == Failover::kManual &&
         coverage_of(service.spec.labels).value_or(Coverage{}).wants_witness;
}

}  // namespace

/// One host makes the updates, so that they do not conflict.
bool WitnessController::is_its_turn() const {
  std::vector<NodeId> members;
  for (const NodeView& node : ctx_.work.nodes()) {
    if (node.liveness == Liveness::kLeft) continue;
    if (node.liveness == Liveness::kDead) return false;
    members.push_back(node.id);
  }
  return members.size() >= kHostsForMajority && std::ranges::min(members) == ctx_.self() &&
         ctx_.life.synced && !ctx_.life.leaving;
}

void WitnessController::reconcile(Now now) {
  const bool wanted = !ctx_.work.storage().copy_sets.empty() && is_its_turn() &&
                      std::ranges::any_of(ctx_.catalog.services(), [](const auto& service) {
                        return wants_witness(*service.second);
                      });
  due_ = wanted ? std::min(due_, now.mono + kWitnessSettles) : kNever;
}

void WitnessController::advance(Now now) {
  if (now.mono < due_) return;
  due_ = now.mono + kWitnessSettles;
  for (const auto& [name, service] : ctx_.catalog.services()) {
    const auto stack = service->spec.labels.find(kStackNameLabel);
    if (!wants_witness(*service) || stack == service->spec.labels.end()) continue;
    const auto config = ctx_.catalog.data().find(
        data_key(DataKind::kConfig, protection_config_name(stack->second)));
    const auto setting =
        config == ctx_.catalog.data().end() ? std::nullopt : protection_in(config->second->labels);
    if (!setting) continue;
    if (auto spec = with_protection(service->spec_json, &*setting, true))
      (void)ctx_.edits.submit(UpdateService{
          service->id, index_of(ctx_.store.docs(), service_key(name)), std::move(*spec)});
  }
}

}  // namespace kith
