#pragma once

// Swarm's services as they were before the import, and what their tasks show.

#include <set>
#include <string>

#include "cli/import/swarm_plan.h"

namespace kith::swarm {

/// The nodes and services, which both directions begin with.
[[nodiscard]] Plan read_swarm(const Facts& facts);

/// The volumes and folders that would pin a service, unless the hosts find them to be shared.
[[nodiscard]] std::set<std::string> data_sources(const Json& services);

/// The anonymous volumes of a container that the service's spec does not name, by mount target.
[[nodiscard]] Json unnamed_volumes(const Json& container, const Service& service);

/// A mount's source for the task of a slot on its home. Slots count from 0 here.
[[nodiscard]] std::string source_in_slot(const Plan& plan, const Service& service,
                                         const MountSpec& mount, size_t slot);

}  // namespace kith::swarm
