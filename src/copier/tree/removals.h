#pragma once

#include "copier/tree/instant_capture.h"

namespace kith::copier {

/// Between a look and its pass: sends the renames, the removals and the files that have shrunk, so
/// that the other end has their room for the rest. Then it looks again.
[[nodiscard]] Status send_removals(const Source& source, OpSink& sink);

}  // namespace kith::copier
