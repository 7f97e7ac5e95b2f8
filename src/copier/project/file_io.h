#pragma once

// Reads and writes project files. A *root* is a path that the Compose file names. Links are
// followed as far as the root, as Docker does, and not below it.

#include <string>

#include "copier/tree/files.h"
#include "state/file_bundle.h"

namespace kith::copier {

/// The root and all below it, without editors' and kith's temporary files. Empty if it is missing.
/// kTooLarge: it exceeds the limits of a project. kInvalid: it is no file or folder, or holds such.
[[nodiscard]] Result<FileTree> read_root(const std::string& root);

enum class Inode : uint8_t {
  kNew,   ///< a crash leaves the old file or the new one
  kSame,  ///< a container that mounts the file sees the change, and a crash can tear it
};
/// Makes `path`, which is `root` or below it, that file. Durable when it returns.
[[nodiscard]] Status write_project_file(const std::string& root, const std::string& path,
                                        const ProjectFile& file, Inode inode);

/// Saves the file as ROOT.kith-kept-ID, or below that, where no container reads it.
[[nodiscard]] Status keep_project_file(const std::string& root, const std::string& path,
                                       const ProjectFile& file);

/// Invalid if it is missing.
[[nodiscard]] Fd open_project_root(const std::string& root);

/// Makes another program's change of the path durable.
void sync_project_file(const std::string& path, const ProjectFile& file);

}  // namespace kith::copier
