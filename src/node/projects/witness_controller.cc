#include "node/projects/witness_controller.h"

#include <algorithm>

#include "base/defects.h"
#include "node/edits/edit_queue.h"
#include "node/store/replica.h"
#include "node/store/voter_presence.h"
#include "node/store/work.h"
#include "state/protection.h"

namespace kith {
namespace {

/// The hosts have stayed as they are, and a new one can vote, before any service restarts for that.
constexpr Duration kWitnessSettles = std::chrono::seconds(25);

/// The setting of a service whose `auto` has yet to become `majority`, or else `manual`.
std::optional<Protection> setting_to_apply(const Catalog& catalog, const ServiceSpec& spec,
                                           bool witnessed) {
  const auto stack = spec.labels.find(kStackNameLabel);
  if (spec.failover != (witnessed ? Failover::kManual : Failover::kMajority) ||
      stack == spec.labels.end())
    return std::nullopt;
  const Coverage coverage = coverage_of(spec.labels).value_or(Coverage{});
  const auto config =
      catalog.data().find(data_key(DataKind::kConfig, protection_config_name(stack->second)));
  if (!(witnessed ? coverage.wants_witness : coverage.member) || config == catalog.data().end())
    return std::nullopt;
  auto setting = protection_in(config->second->labels);
  return setting && setting->failover == "auto" ? setting : std::nullopt;
}

}  // namespace

/// One host makes the updates, so that they do not conflict. The last two hosts must both be up:
/// they are then most of the three voters, so the one that was removed has no lease.
bool WitnessController::is_its_turn() const {
  size_t members = 0;
  for (const NodeView& node : ctx_.work.nodes()) {
    if (node.liveness == Liveness::kDead) return false;
    if (node.liveness != Liveness::kLeft) ++members;
  }
  return members >= kHostsForMajority - (witnessed() ? 0 : 1) &&
         ctx_.work.first_member() == ctx_.self() && ctx_.life.synced && !ctx_.life.leaving;
}

bool WitnessController::witnessed() const {
  return ctx_.work.nodes().size() >= kHostsForMajority || defective(Defect::kRemovedWitnessCounts);
}

void WitnessController::reconcile(Now now) {
  const bool wanted =
      !ctx_.work.storage().copy_sets.empty() && is_its_turn() &&
      std::ranges::any_of(ctx_.catalog.services(), [&](const auto& service) {
        const bool votes = witnessed() && !has_lost_its_voters(ctx_, *service.second);
        return setting_to_apply(ctx_.catalog, service.second->spec, votes).has_value();
      });
  due_ = wanted ? std::min(due_, now.mono + kWitnessSettles) : kNever;
}

void WitnessController::advance(Now now) {
  if (now.mono < due_) return;
  due_ = now.mono + kWitnessSettles;
  for (const auto& [name, service] : ctx_.catalog.services()) {
    const bool votes = witnessed() && !has_lost_its_voters(ctx_, *service);
    if (const auto setting = setting_to_apply(ctx_.catalog, service->spec, votes))
      if (auto spec = with_protection(service->spec_json, &*setting, votes))
        (void)ctx_.edits.submit(UpdateService{
            service->id, index_of(ctx_.store.docs(), service_key(name)), std::move(*spec)});
  }
}

}  // namespace kith
