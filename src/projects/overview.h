#pragma once

// All projects at a glance, for mutes, the history, metrics and monitors. It judges no service or
// container itself.

#include <map>
#include <set>
#include <span>
#include <string>

#include "projects/protection.h"

namespace kith {

/// By the name that an owner knows: each stack with its services, each project of a protected host
/// with none, and each service outside any project with itself.
using NamedProjects = std::map<std::string, std::set<std::string>>;
[[nodiscard]] NamedProjects named_projects(std::span<const ServiceEntry> services);
/// kNotFound, with the name that may have been meant.
[[nodiscard]] Error no_such_subject(const std::string& name, const NamedProjects& projects,
                                    std::span<const NodeEntry> nodes);

}  // namespace kith
