#pragma once

#include "copier/copy_host.h"

namespace kith::copier {

/// The disk that the copier uses beside the standby and kept copies. It takes a few seconds at
/// most.
[[nodiscard]] std::vector<WorkSpace> measure_work_space(const CopyHost& host);

}  // namespace kith::copier
