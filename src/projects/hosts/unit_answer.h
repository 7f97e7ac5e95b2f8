#pragma once

// Describes each protected host to its owner, from the verdict and the hosts' records.

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "projects/hosts/protected_host.h"
#include "projects/project.h"

namespace kith {

/// `06:18 UTC`. A core does not know the time zone.
using ClockText = std::function<std::string(WallTime)>;

/// By name. Containers have only their names. `records`: those of kUnitActions. With a protected
/// host, it costs as much as `project_statuses`.
[[nodiscard]] std::vector<ProtectedHost> describe_protected_hosts(
    const ClusterView& view, std::span<const ActionRecord> records, const ClockText& clock);

/// Of a project that stays behind, by what Docker has listed of its containers: its `state`, its
/// `stopped` and their `failure`. kith does not watch those.
void judge_listed_project(ProtectedProject& project);

}  // namespace kith
