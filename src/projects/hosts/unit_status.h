#pragma once

// The verdict on the projects of a host that is protected in place.

#include <map>
#include <string>
#include <vector>

#include "projects/protection.h"
#include "state/unit_service.h"

namespace kith {

constexpr const char* kProjectStarting = "service_starting";
constexpr const char* kContainerFailing = "container_failing";

/// Empty unless the project stands for a protected host.
[[nodiscard]] const HostUnit& unit_or_empty(const Project& project);
/// Whether the objection means that containers of its project do not run yet, or no longer.
[[nodiscard]] bool is_outage(const Objection& objection);

/// By the container's name, the words that follow that name: `keeps restarting`.
[[nodiscard]] std::map<std::string, std::string> container_failures(const UnitProject& project);
/// By its containers alone, while its host serves it: `up`, `degraded`, `down` or `stopped`.
[[nodiscard]] const char* running_state(size_t containers, size_t stopped, bool fails);

/// What is wrong with one of its projects alone.
[[nodiscard]] Objections unit_project_objections(const Project& host, const std::string& name,
                                                 const ClusterView& view);
/// With a member for each of its projects, also for those that stay behind. `whole`: the verdict on
/// its task and its copies.
[[nodiscard]] ProjectStatus unit_status(const Project& host, const ProjectStatus& whole,
                                        const ClusterView& view);
constexpr const char* kGateFailed = "gate_failed";
constexpr const char* kGateUntested = "gate_untested";
/// That no container of a unit can start there without its permit.
[[nodiscard]] Objections check_gate(const CheckedHost& host);
/// The warning that its projects run on another host than `home`, which is up and takes tasks.
[[nodiscard]] std::string unit_away(const Project& host, const NodeView& home,
                                    const ClusterView& view);
[[nodiscard]] std::vector<Symptom> unit_symptoms(const Project& host, const ClusterView& view);

}  // namespace kith
