#pragma once

#include <cstdint>

#include "copier/tree/ops.h"

namespace kith::copier {

/// Gives `sink` the ops that lie between two offsets of a file.
[[nodiscard]] Status read_ops(int fd, uint64_t begin, uint64_t end, OpSink& sink);

}  // namespace kith::copier
