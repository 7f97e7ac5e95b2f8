#pragma once

#include <vector>

#include "copier/tree/files.h"

namespace kith::copier {

/// runc refuses to exec in a frozen container, which fails `docker exec` and health checks. It
/// opens the container's state.json first, so a write lease on that file makes it wait instead
/// (fcntl(2)).
///
/// Gives the leases, once no runc is between that file and its check. With another runtime there
/// are none.
[[nodiscard]] std::vector<Fd> hold_execs(const std::vector<std::string>& freezers);

}  // namespace kith::copier
