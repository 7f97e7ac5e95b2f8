#pragma once

#include "inplace/definition.h"
#include "inplace/docker/docker_state.h"
#include "projects/unit_plan.h"

namespace kith::inplace {

/// Finds all that a project's containers use, in Docker and on this host's disks, and brings that
/// part of `definition` up to date. `placed`: the items whose primary copies are here.
[[nodiscard]] Result<UnitCandidate> read_project(DockerState& docker, const HostUnit& unit,
                                                 const std::vector<StorageItem>& placed,
                                                 const std::string& project,
                                                 Definition& definition);

/// The owner has excluded it, or it is a network share.
[[nodiscard]] bool is_left_out(const HostUnit& unit, const StorageItem& item);

}  // namespace kith::inplace
