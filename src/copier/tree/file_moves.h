#pragma once

// Copies and renames of regular files between two trees of one host. Paths are relative, and
// missing folders are created.

#include <string>

#include "copier/tree/files.h"

namespace kith::copier {

/// Writes nothing for holes and zeros, and stops at the end of `from`.
[[nodiscard]] Status copy_range(int from, int to, uint64_t offset, uint64_t length);
/// With its metadata, and by a reflink where that works. It gets its name only once it is whole.
[[nodiscard]] Status copy_file(int from, int root, const std::string& path);
/// A hard link, or else a copy.
[[nodiscard]] Status link_file(int from, int root, const std::string& path);
/// In the place of whatever has that path.
[[nodiscard]] Status move_file(int parent, const std::string& name, int root,
                               const std::string& path);
/// Moves every file below the folder `from`, if there is one, to the same path below `root`. A
/// folder that `root` lacks goes as a whole, even if it is empty. `from` is empty afterwards.
[[nodiscard]] Status move_files(const std::string& from, int root);

/// Invalid, with errno, if there is no such file.
[[nodiscard]] Fd open_file_beneath(int root, const std::string& path);
/// Opens `name` in the folder `above`, and creates either for root alone if it is missing.
[[nodiscard]] Result<Fd> private_folder(const std::string& above, const std::string& name = {});

}  // namespace kith::copier
