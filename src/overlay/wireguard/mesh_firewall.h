#pragma once

#include "base/result.h"

namespace kith {

// Lets what comes out of the tunnels pass the host's iptables: to this host, and on to another
// peer, which Docker's FORWARD policy would drop. Both run programs, so never on the loop.

/// No fault where there is no iptables.
[[nodiscard]] Status open_mesh_firewall();
void close_mesh_firewall();

}  // namespace kith
