#pragma once

// Whether this host could run the projects of another one: docs/design/in-place.md.

#include "protected_host/orders.h"
#include "protected_host/rehearsal_request.h"
#include "protected_host/start_checks.h"

namespace kith::protected_host {

/// As in HostReport.
struct StandbyVerdict {
  UnfitProjects unfit = {};
  std::set<StorageItem> accepted = {};
  std::set<Trial> trials = {};
};
/// On this host's standby copies of the unit's definitions. It is of no use while `step` asks.
[[nodiscard]] StandbyVerdict standby_verdict(Step& step, const HostOrders& orders,
                                             const UnitOrder& order);

struct PlanVerdict {
  Verdicts verdicts = {};  ///< without the projects that wait for a trial
  std::set<Trial> trials = {};
};
/// The same for the projects that a plan would add to the unit.
[[nodiscard]] PlanVerdict plan_verdict(Step& step, const HostOrders& orders,
                                       const RehearsalRequest& request);

/// This host's CopiesDoc::unfit. `report` may be from earlier orders. A refusal in `before` stands
/// until there is another answer, and an acceptance does not.
[[nodiscard]] UnfitProjects published_verdicts(const HostOrders& orders, const HostReport& report,
                                               const UnfitProjects& before);

/// The folder of this host's standby copy of a definition.
[[nodiscard]] StorageItem standby_copy_of(const StorageItem& definition);
/// Why a project that is left could not start on that copy, as far as its trials have answers.
/// Empty if it could. Without that copy, it goes by the unit's list.
[[nodiscard]] std::string on_copy_obstacle(Step& step, const HostOrders& orders,
                                           const UnitOrder& order, const std::string& project);

}  // namespace kith::protected_host
