#pragma once

#include <vector>

#include "base/instant.h"
#include "copier/tree/files.h"

namespace kith::copier {

/// runc refuses to exec in a frozen container, which fails `docker exec` and health checks. It
/// opens the container's state.json first, so a write lease on that file makes it wait instead
/// (fcntl(2)).
///
/// With another runtime there are no leases.
struct ExecHold {
  std::vector<Fd> leases;
  bool clear = true;  ///< no runc is between that file and its check
};
/// Waits that long for it to be clear.
[[nodiscard]] ExecHold hold_execs(const std::vector<std::string>& freezers, Duration patience);

}  // namespace kith::copier
