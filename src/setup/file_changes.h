#pragma once

#include <sys/types.h>

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith::setup {

/// Changes to files that can be undone until `keep`. Each file is replaced in one step, so a power
/// cut leaves its old contents or its new ones. Change a path at most once.
class FileChanges {
 public:
  FileChanges() = default;
  FileChanges(const FileChanges&) = delete;
  FileChanges& operator=(const FileChanges&) = delete;
  ~FileChanges() { (void)undo(); }

  /// Creates the missing folders too.
  [[nodiscard]] Status write(const std::filesystem::path& path, std::string_view text, mode_t mode);
  /// With those above it.
  [[nodiscard]] Status make_folder(const std::filesystem::path& folder);
  /// Succeeds if there is no such file.
  [[nodiscard]] Status remove(const std::filesystem::path& path);

  void keep();
  /// Restores as much as it can, and names the first file that it could not.
  [[nodiscard]] Status undo();

 private:
  struct Change {
    std::filesystem::path path;
    std::filesystem::path original;  ///< a second link to the old file; empty: there was none
  };
  Status remember(const std::filesystem::path& path);

  std::vector<Change> changes_;
};

}  // namespace kith::setup
