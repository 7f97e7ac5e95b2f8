#pragma once

#include "cli/snapshots/restore_project.h"

namespace kith {

/// `kith snapshot restore --into`. `bytes` and `files`: what it will write. `taken`: the
/// snapshot's time.
[[nodiscard]] Status restore_into(const RestoreClient& client, const RestoreRecord& record,
                                  const std::string& folder, int64_t bytes, int64_t files,
                                  const std::string& taken);

}  // namespace kith
