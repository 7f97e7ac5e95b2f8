#pragma once

// Gathers the input of projects/takeover_checks.h for the projects that run.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "projects/project.h"
#include "projects/takeover_checks.h"

namespace kith {

struct ProjectChecks {
  Objections of_services;
  Objections of_hosts;
  Objections of_return;  ///< to its primary, after a drill or a failover
  std::string away;      ///< a warning, if it could be at its home and is not
};

/// The primaries and standbys, whose evidence the checks need.
[[nodiscard]] std::set<NodeId> checked_hosts(const ClusterView& view);
/// By project, on the evidence at hand.
[[nodiscard]] std::map<std::string, ProjectChecks> check_projects(const ClusterView& view);
/// `forecast_services`, by which no service is sure to survive while a check of its hosts fails.
/// The view must have a placement.
[[nodiscard]] Forecasts checked_forecasts(const ClusterView& view);
/// Whether it moves a running project that asks Docker for a GPU or a CDI device.
[[nodiscard]] bool moves_devices(const Operation& operation, const ClusterView& view);
/// Fails for such a move to a standby that lacks the device, by the evidence at hand. Placement
/// does not know these devices, so the project would stop and not start again.
[[nodiscard]] Status check_devices_follow(const Operation& operation, const ClusterView& view);
[[nodiscard]] std::vector<Symptom> project_symptoms(const ClusterView& view);
/// The warning about each address that several hosts have. Unless `hosts` is empty, only about
/// the addresses of those.
[[nodiscard]] std::vector<std::string> shared_addresses(const ClusterView& view,
                                                        const std::set<NodeId>& hosts = {});

/// Adds the overlay networks that exist and that its specs name.
void add_overlays(const ClusterView& view, ProjectNeeds& needs);

}  // namespace kith
