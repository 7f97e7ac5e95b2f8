#pragma once

#include "base/ipv4.h"

namespace kith {

/// Whether any routing table has an IPv4 default route, or one of the halves that VPNs install.
/// True if that cannot be found out.
[[nodiscard]] bool has_default_route();

/// The gateway of the best default route in the main table; none if there is none.
[[nodiscard]] Ipv4 default_router();

}  // namespace kith
