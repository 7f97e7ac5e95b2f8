#pragma once

// The verdict on the projects of a host that is protected in place.

#include <string>
#include <vector>

#include "projects/protection.h"
#include "state/in_place.h"

namespace kith {

/// What is wrong with one of its projects alone.
[[nodiscard]] Objections unit_project_objections(const Project& host, const std::string& name,
                                                 const ClusterView& view);
/// With a member for each of its projects, also for those that stay behind. `whole`: the verdict on
/// its task and its copies.
[[nodiscard]] ProjectStatus unit_status(const Project& host, const ProjectStatus& whole,
                                        const ClusterView& view);
/// That no container of a unit can start there without its permit.
[[nodiscard]] Objections check_gate(const CheckedHost& host);
[[nodiscard]] std::vector<Symptom> unit_symptoms(const Project& host, const ClusterView& view);

}  // namespace kith
