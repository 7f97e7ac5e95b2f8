#pragma once

// A group: the containers that have passed one gate (docs/design/in-place.md). Its Guarded::gate is
// the permit, and the folder `live` beside that has a file for each container.

#include "engine/guard/guard.h"

namespace kith {

[[nodiscard]] bool group_runs(const Guarded& group);
// As the functions of guard.h. A container that cannot be frozen or thawed is killed alone.
[[nodiscard]] bool end_group(const Guarded& group);
[[nodiscard]] bool freeze_group(const Guarded& group);
[[nodiscard]] bool thaw_group(const Guarded& group);

/// Fence::expect_stop for each container of a group, or for a single one.
void expect_stops(const Guarded& one);

}  // namespace kith
