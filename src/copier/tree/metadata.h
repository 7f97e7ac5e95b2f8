#pragma once

// Owner, mode, time and extended attributes of one name.

#include <sys/stat.h>

#include <string>

#include "copier/tree/ops.h"

namespace kith::copier {

/// A file or folder that is open, or else anything by its name in an open folder.
struct Handle {
  int fd = -1;
  const char* name = nullptr;
};

/// All but the content. `info` must be of a folder, file, symlink, FIFO or whiteout.
[[nodiscard]] Result<Entry> read_entry(const Handle& handle, const struct stat& info);
/// Call it after the last write to a file, which would change its time and drop its capabilities.
/// An attribute that the file system refuses is left out, and `refused` says why.
[[nodiscard]] Status write_metadata(const Handle& handle, const Entry& entry,
                                    std::string* refused = nullptr);

}  // namespace kith::copier
