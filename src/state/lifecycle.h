#pragma once

// What `kith stop`, `start` and `down` make of a service's spec.

#include <cstdint>
#include <optional>

#include "base/json_fwd.h"

namespace kith {

[[nodiscard]] bool wants_no_tasks(const Json& spec);
/// `docker service scale` starts a service, and leaves the label.
[[nodiscard]] bool was_stopped(const Json& spec);

/// `grace_s` replaces the stop grace period until the next start.
void mark_stopped(Json& spec, std::optional<uint32_t> grace_s);
void mark_started(Json& spec);
/// Of a stopped service: it gives up its ports, its address and its networks.
void mark_down(Json& spec);

}  // namespace kith
