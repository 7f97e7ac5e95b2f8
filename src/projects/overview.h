#pragma once

// All projects at a glance, for mutes, the history, metrics and monitors. It judges no service or
// container itself.

#include <array>
#include <map>
#include <set>
#include <span>
#include <string>

#include "projects/hosts/protected_host.h"
#include "projects/protection.h"

namespace kith {

/// By the name that an owner knows: each stack with its services, each project of a protected host
/// with none, and each service outside any project with itself.
using NamedProjects = std::map<std::string, std::set<std::string>>;
[[nodiscard]] NamedProjects named_projects(std::span<const ServiceEntry> services);
/// kNotFound, with the name that may have been meant.
[[nodiscard]] Error no_such_subject(const std::string& name, const NamedProjects& projects,
                                    std::span<const NodeEntry> nodes);

/// The worst is first. `unknown`: it is not protected, so kith does not watch its containers.
inline constexpr std::array<std::string_view, 10> kProjectStates = {
    "down", "degraded",  "moving",    "updating", "starting",
    "up",   "scheduled", "completed", "stopped",  "unknown"};
/// By project, as `kith status` shows it. A stack has the state of its worst service.
[[nodiscard]] std::map<std::string, std::string_view> project_states(
    std::span<const ServiceHealth> services, std::span<const ProtectedHost> hosts);

constexpr std::string_view kAllWell = "ok";
/// The first that applies of `down`, `degraded`, `unprotected` and kAllWell. `services` have their
/// forecasts.
[[nodiscard]] std::string_view monitor_verdict(std::span<const NodeEntry> nodes,
                                               std::span<const ServiceHealth> services,
                                               std::span<const ProtectedHost> hosts,
                                               std::span<const ProjectStatus> projects);

}  // namespace kith
