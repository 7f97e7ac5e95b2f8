#pragma once

// Whether a project can be updated, and which host performs that.

#include <optional>
#include <string>

#include "projects/project.h"

namespace kith {

/// Null if the protected host lacks that project.
[[nodiscard]] const PartFate* fate_of_member(const Project& host, const std::string& member);

/// The protected host with that project, or else the stack of that name, or else kClusterProject
/// with that service.
[[nodiscard]] Result<Project> project_to_update(const std::string& name, bool of_host,
                                                const ClusterView& view);

/// Where an update is performed.
struct UpdateSeat {
  NodeId host;
  bool ready = true;  ///< otherwise the project is starting there, or was left on another host
};
/// One that any host could perform stays with its owner, or gets this host.
[[nodiscard]] UpdateSeat update_seat(const Operation& update, const Project& project,
                                     const ClusterView& view);

/// Of a protected host's project, a stack, or a service of kClusterProject, on the host of its
/// seat. kConflict says why there can be none now.
[[nodiscard]] Result<Operation> plan_update(const Project& project, UpdateOrder asked,
                                            const ClusterView& view);
/// The record with which this host continues another's update. Nothing unless it has the seat.
[[nodiscard]] std::optional<Operation> take_over_update(const Operation& update,
                                                        const ClusterView& view);
/// Follows a sentence. Empty if the update has no backup.
[[nodiscard]] std::string way_back_text(const UpdateOrder& order);

}  // namespace kith
