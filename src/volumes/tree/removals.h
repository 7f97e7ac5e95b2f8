#pragma once

#include "volumes/tree/instant_image.h"

namespace kith::volumes {

/// Between a look and its pass: sends the renames, the removals and the files that have shrunk, so
/// that the other end has their room for the rest. Then it looks again.
[[nodiscard]] Status send_removals(const Source& source, OpSink& sink);

}  // namespace kith::volumes
