#pragma once

#include <functional>
#include <memory>

#include "copier/points/point_store.h"
#include "copier/tree/manifest.h"

namespace kith::copier {

/// One item as it was at a point. Rounds go on meanwhile.
class PointView {
 public:
  using OpenTree = std::function<Result<Root>()>;

  /// `tree`: the host's copy, in any role.
  PointView(std::shared_ptr<PointStore> store, int64_t at, OpenTree tree);

  /// Before the others. It walks the copy, unless a promotion lies in between.
  [[nodiscard]] Status open();
  /// A kPut for each name, after that of its folder. `below`: only that path, what it holds, and
  /// the folders above it.
  [[nodiscard]] Status list(const std::string& below, OpSink& sink);
  [[nodiscard]] std::optional<Entry> find(const std::string& path);
  /// Fills `into`. kNotFound: the file's content is lost.
  [[nodiscard]] Status read(const std::string& path, uint64_t offset, std::span<uint8_t> into);

 private:
  /// The points from one promotion to the next. Their changes lead to `seal`, or else to the copy.
  struct Stretch {
    int64_t imported = 0;  ///< its runs before this are in `db_`
    std::optional<Point> seal = {};
  };
  /// A file as it is at the end of a stretch.
  struct File {
    uint64_t inode = 0;
    Fd fd = Fd();
    std::optional<FileStamp> stamp = {};  ///< it is of use only while it has this
  };

  [[nodiscard]] Status check();
  [[nodiscard]] Status walk(bool with_names);
  [[nodiscard]] Result<File> open_file(size_t stretch, uint64_t inode);
  [[nodiscard]] Result<File> open_sealed(size_t stretch, uint64_t inode, const Entry& entry);
  [[nodiscard]] Result<File> open_present(uint64_t inode);
  [[nodiscard]] Status read(size_t stretch, const File& file, uint64_t offset,
                            std::span<uint8_t> into);

  std::shared_ptr<PointStore> store_;
  int64_t at_;
  OpenTree tree_;
  Database db_;
  std::vector<Stretch> stretches_;
  std::optional<uint64_t> walked_;  ///< PointStore::renames before the last walk
  File file_;                       ///< the last one that was read
};

}  // namespace kith::copier
