#pragma once

#include "api/error.h"
#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "projects/protection_plan.h"

namespace kith {

/// GET /kith/v1/projects. Call `refresh_evidence` first.
[[nodiscard]] Json projects_json(Cluster& cluster, bool with_units = false);
/// GET /kith/v1/hosts
[[nodiscard]] Json hosts_json(Cluster& cluster, bool with_verdicts);
/// The body of POST /kith/v1/projects/plan. The cluster must have storage.
[[nodiscard]] Answer<ProtectionPlan> read_protection_plan(const std::string& body,
                                                          Cluster& cluster);

}  // namespace kith
