#pragma once

// Whether a project can be updated, and which host performs that.

#include <optional>
#include <string>

#include "projects/project.h"

namespace kith {

/// Null if the host has not listed the project.
[[nodiscard]] const PartFate* fate_of_member(const Project& host, const std::string& member);

/// For a protected host whose primary is this host. `asked` has the user's choices. kConflict says
/// why there can be no update now.
[[nodiscard]] Result<Operation> plan_update(const Project& host, UpdateOrder asked,
                                            const ClusterView& view);

/// The same update for this host, if it has become the project's primary.
[[nodiscard]] std::optional<Operation> take_over_update(const Operation& update,
                                                        const ClusterView& view);

}  // namespace kith
