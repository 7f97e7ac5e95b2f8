#pragma once

#include <optional>
#include <string>

#include "copier/tree/files.h"
#include "copier/tree/ops.h"
#include "state/selection.h"

namespace kith::copier {

/// A single file is copied as a tree that has only this name. The time 0 of its top folder
/// tells it from a real folder, also in an export.
constexpr const char* kSingleName = "file";

/// Begins the name of a checkpoint's folder outside Docker's data.
constexpr const char* kCheckpointMark = ".kith-checkpoint-";
/// Of a checkpoint or a stage. It is no part of the tree that it lies in.
[[nodiscard]] bool is_work_folder(std::string_view name);

/// Of those, of a stage or of a kept copy: the copier puts it beside the data.
[[nodiscard]] bool is_beside_data(std::string_view name);

/// The modification time of a folder that has holes, in every capture. Names come and go in it that
/// are no part of the tree.
constexpr int64_t kSharedFolderTime = 1;
/// Whether the path, or something below it, is included.
[[nodiscard]] bool is_selected(const Selection& selection, const std::string& path);

/// The top of a tree.
struct Root {
  Fd fd = Fd();
  std::string only = {};  ///< of a single file: its real name in that folder
  bool required = false;  ///< it is an error if that file is missing
  bool crosses = false;   ///< into other file systems; only for measuring
  /// A single file that is mounted in `fd`. No other file of that name counts.
  Fd held = Fd();
  /// Whether a path is no part of the tree.
  std::function<bool(const std::string&)> omits = {};
  /// Of the rest of a parent folder: its names, by paths such as `/a/b`. Empty: the tree has all.
  Selection selection = {};
  bool real_times = false;  ///< also of the folders that it `shares`

  /// Whether the folder also holds names that `selection` leaves out.
  [[nodiscard]] bool shares(const std::string& path) const {
    return !selection.empty() && (path.empty() || divides(selection, "/" + path));
  }
  [[nodiscard]] bool selects(const std::string& path) const;

  /// A descriptor on the file system that has the data.
  [[nodiscard]] int disk() const { return (held ? held : fd).get(); }
};

/// A folder or a single file.
[[nodiscard]] Result<Root> open_tree(const std::string& path);

/// A folder, file, symlink, FIFO or whiteout of a tree. Sockets and other devices are not copied.
struct Name {
  int parent = -1;  ///< borrowed
  std::string name;
  struct stat info {};

  /// False if the inode may be the one that had that ctime.
  [[nodiscard]] bool born_after(int64_t ctime_s, int64_t ctime_ns) const;
};

/// Looks up paths in a tree that others may change meanwhile. It keeps the last folder open, so
/// make a new one for each walk.
class Finder {
 public:
  using Visit = std::function<Status(const std::string& path, const Name& name)>;

  explicit Finder(const Root& root);

  /// Valid until the next call.
  [[nodiscard]] Result<std::optional<Name>> find(const std::string& path);
  /// Visits the names in `folder`, which is open and has that path.
  [[nodiscard]] Status list(int folder, const std::string& path, const Visit& visit) const;
  [[nodiscard]] Result<std::optional<Name>> child(int folder, const std::string& path) const;
  /// Visits all below the top folder.
  [[nodiscard]] Status walk(const Visit& visit) const;

 private:
  const Root& root_;
  struct stat top_ {};
  std::string open_path_;
  Fd open_;
};

/// By errno: a name was removed or replaced just now, which has moved its folder's stamp.
[[nodiscard]] bool vanished();
/// By errno: the disk cannot give the data, or its checksum is wrong.
[[nodiscard]] bool disk_failed();
/// Without holes.
[[nodiscard]] int64_t data_bytes(const struct stat& info);

struct TreeSize {
  int64_t bytes = 0;
  int64_t allocated = 0;  ///< without holes, and counting linked files once
  WallTime written = {};  ///< the latest mtime of a file
  int64_t names = 0;
  int64_t files = 0;    ///< the names that are no folders
  Hash128 stamps = {};  ///< changes with any name, inode or ctime

  void add(const std::string& path, const struct stat& info);
};
[[nodiscard]] Result<TreeSize> measure(const Root& root);
[[nodiscard]] Result<TreeSize> measure(const std::string& path);

}  // namespace kith::copier
