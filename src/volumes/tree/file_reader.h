#pragma once

#include "volumes/tree/manifest.h"

namespace kith::volumes {

/// Reads a file, sends the blocks whose hashes differ from the manifest's, and stores the new
/// hashes. `put` goes first if anything is sent or the metadata has changed. `before`: null for a
/// new file. Returns the file's Entry::content.
[[nodiscard]] Result<Hash128> send_file(int fd, const Op& put, const Entry* before,
                                        Manifest& manifest, OpSink& sink);

}  // namespace kith::volumes
