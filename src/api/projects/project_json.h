#pragma once

#include "api/error.h"
#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "projects/protection_plan.h"

namespace kith {

/// GET /kith/v1/projects. Call `refresh_evidence` first.
[[nodiscard]] Json projects_json(Cluster& cluster, bool with_units = false);
/// GET /kith/v1/hosts. Call `refresh_evidence` first.
[[nodiscard]] Json host_verdicts_json(Cluster& cluster);
/// The body of POST /kith/v1/projects/plan. The cluster must have storage.
[[nodiscard]] Answer<ProtectionPlan> read_protection_plan(const std::string& body,
                                                          Cluster& cluster);

}  // namespace kith
