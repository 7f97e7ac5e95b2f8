#pragma once

#include "volumes/copier/copy_host.h"

namespace kith::volumes {

/// The disk that the copier uses beside the standby and kept copies. It takes a few seconds at
/// most.
[[nodiscard]] std::vector<WorkSpace> measure_work_space(const CopyHost& host);

}  // namespace kith::volumes
