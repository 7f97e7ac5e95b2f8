#pragma once

// The names of a snapshot's files. A user's *path* is absolute on the host, or begins with the name
// of a volume: `shop_db/base/1`. restic's *location* lies below the snapshot's root:
// `/volumes/shop_db/base/1`.

#include <string>
#include <string_view>
#include <vector>

#include "snapshots/restore_plan.h"

namespace kith {

constexpr size_t kMaxRestorePath = 4096;

/// The path that `typed` means in the folder `cwd`. It may also be a container's, as `/data/x` or
/// `app:/data/x`, or begin with the short name of a volume or folder. kNotFound, with the near
/// ones, unless it lies in the project's data. `or_above`: or holds some of that.
[[nodiscard]] Result<std::string> resolve_path(const RestoreSource& source,
                                               const std::string& project, const std::string& typed,
                                               const std::string& cwd, bool or_above = false);
/// With only the trees that hold `path`, and their DataTree::below. A project file becomes a tree.
[[nodiscard]] RestoreSource only_path(RestoreSource source, const std::string& path);
[[nodiscard]] bool is_project_file(const DataTree& tree);
/// Of the file or folder that a restore takes from the tree.
[[nodiscard]] std::string location_of(const DataTree& tree);
/// As `kith snapshot files` lists it; empty if it is none of the user's files.
[[nodiscard]] std::string path_at(const RestoreSource& source, size_t part,
                                  const std::string& location);
/// Without a snapshot at hand.
[[nodiscard]] std::string plain_path_at(const std::string& location);
/// A pattern of restic's that matches only that location.
[[nodiscard]] std::string literal_pattern(std::string_view location);
/// restic prints U+FFFD for the bytes of a name that are not UTF-8.
[[nodiscard]] bool is_exact_name(std::string_view printed);

/// Finds what a location that does not exist may have meant, among the names of the folders above.
class NearPaths {
 public:
  static constexpr size_t kMaxNames = 20'000;

  explicit NearPaths(std::string missing) : missing_(std::move(missing)) {}
  /// In the order of `restic ls`.
  void add(const std::string& location);
  /// Up to three, the best first.
  [[nodiscard]] std::vector<std::string> best() const;
  /// The innermost folder that exists.
  [[nodiscard]] const std::string& folder() const { return folder_; }

 private:
  std::string missing_;
  std::string folder_;
  std::vector<std::string> names_;
};

}  // namespace kith
