#pragma once

#include <map>

#include "base/result.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

using ListenerOwners = std::map<HostListener, uint32_t>;  ///< user IDs

/// Listening TCP sockets and unconnected UDP sockets of this thread's network namespace, by
/// sock_diag(7). A socket for both families counts once for each.
[[nodiscard]] Result<ListenerOwners> host_listeners();

/// Whether one of the host's devices has its address. True if that cannot be found out.
[[nodiscard]] bool host_has_address(const HostListener& listener);

}  // namespace kith
