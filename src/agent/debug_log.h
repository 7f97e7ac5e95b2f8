#pragma once

// What `log.level: debug` and `trace` add. No line holds a spec or a secret.

#include "node/node_io.h"

namespace kith {

/// At debug: commands to Docker, stored and refused changes, network updates. At trace: packets.
void log_effects(const NodeEffects& effects);
/// At debug: what Docker reports of tasks.
void log_host_event(const HostEvent& event);

}  // namespace kith
