#pragma once

// Gathers the input of failover/readiness.h for the projects that run.

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "failover/forecast.h"
#include "failover/readiness.h"

namespace kith {

struct ProjectChecks {
  Objections of_services;
  Objections of_hosts;
  Objections of_return;  ///< to its primary, after a drill or a failover
  std::string away;      ///< a warning, if it could be at its home and is not
};

/// Asks the primaries and standbys, unless that was done within `age`. See HostEvidence::refresh.
void refresh_evidence(Cluster& cluster, std::function<void()> done,
                      Duration age = std::chrono::seconds(2));
/// By project, on the evidence at hand.
[[nodiscard]] std::map<std::string, ProjectChecks> check_projects(Cluster& cluster);
/// `forecast_services`, by which no service is sure to survive while a check of its hosts fails.
[[nodiscard]] Forecasts checked_forecasts(Cluster& cluster, const FailoverInput& placement);
[[nodiscard]] std::vector<Symptom> project_symptoms(Cluster& cluster);

/// Adds the overlay networks that exist and that its specs name.
void add_overlays(const Cluster& cluster, ProjectNeeds& needs);

}  // namespace kith
