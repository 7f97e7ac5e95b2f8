#pragma once

// Whether a project can be drilled, and what a drill looks at.

#include <string>

#include "projects/project.h"

namespace kith {

/// A drill of a project whose primary is this host. Its ports are still to be tried. kNotFound or
/// kConflict says why there can be none now.
[[nodiscard]] Result<Operation> plan_drill(const Project& project, const ClusterView& view);
/// Once the ports were tried. Many projects publish a port that they do not use, but not only such.
[[nodiscard]] Status check_drill_ports(const Operation& drill, const ClusterView& view);

/// Those of one project of a protected host. A proxy answers for all sites.
[[nodiscard]] std::vector<DrillPort> ports_of_member(const Project& host, const std::string& name);

/// Its proxy may be in any project.
[[nodiscard]] std::vector<DrillPort> ports_of_stack(const Project& stack, const ClusterView& view);

/// How well a site has answered with that HTTP status. A proxy answers 404 for a lost route.
[[nodiscard]] PortAnswer site_answer(const DrillPort& port, uint16_t status);

/// Where the port answers while the project runs on `host`.
[[nodiscard]] Endpoint drill_endpoint(const DrillPort& port, const NodeId& host,
                                      const ClusterView& view);

/// The project must have a set.
[[nodiscard]] bool any_member_runs(const Project& project);

struct Unhealthy {
  std::string text;  ///< a service that is not up, and why; empty: all are
  bool crash_loop = false;
  bool awaits_health = false;  ///< all containers run, and only a first health check is missing
};
/// Of a project whose set is to run on that host.
[[nodiscard]] Unhealthy unhealthy_on(const std::string& host, const Project& project,
                                     const ClusterView& view);

}  // namespace kith
