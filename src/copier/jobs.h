#pragma once

#include "copier/copy_host.h"

namespace kith::copier {

/// Blocks until it is done. Any job can be repeated after a failure or a crash.
[[nodiscard]] CopyJobEnd answer_job(CopyHost& host, const CopyJob& job);
[[nodiscard]] DataJobEnd answer_data_job(CopyHost& host, const DataJob& job);

}  // namespace kith::copier
