#pragma once

namespace kith {

/// Whether any routing table has an IPv4 default route, or one of the halves that VPNs install.
/// True if that cannot be found out.
[[nodiscard]] bool has_default_route();

}  // namespace kith
