#pragma once

#include <set>

#include "copier/points/point_transfer.h"
#include "copier/tree/applier.h"

namespace kith::copier {

/// Makes one item of a point in a folder, from this host's own files and the blocks that differ.
class TreeFill {
 public:
  /// Gives the place in the folder for a path of the item. Nothing: it is left out.
  using Place = std::function<std::optional<std::string>(const std::string& path)>;
  using Each = std::function<Status(const std::string& path, const Entry& entry)>;

  /// `present`: this host's version of the item, or null. All must outlive this.
  TreeFill(PointClient& point, StorageItem item, const Root* present, int into, Place place);

  /// Before the others. `below`: as for PointView::list.
  [[nodiscard]] Status list(const std::string& below);
  /// Finds the files that `present` has with the same content and attributes.
  [[nodiscard]] Status each_equal(const Each& each);
  /// The bytes and the names that `fill` would write.
  [[nodiscard]] std::pair<int64_t, int64_t> needs();
  /// A file that the folder has already only gets its attributes.
  [[nodiscard]] Status fill();
  /// The files whose content the point has lost. They are not in the folder.
  [[nodiscard]] const std::set<std::string>& lost() const { return lost_; }

 private:
  struct Piece {
    std::string path;
    Entry entry;
    uint64_t offset = 0;
    Bytes content;
    std::vector<bool> differs;  ///< by block
    bool cloned = false;        ///< its file has `content` already
  };
  using Take = std::function<Status(const Piece&)>;

  [[nodiscard]] Status each(const char* sql, const Each& visit);
  [[nodiscard]] Fd open_present(const std::string& path) const;
  /// `take` gets each piece with the point's content, at the latest in `flush`.
  [[nodiscard]] Status compare(const std::string& path, const Entry& entry, int base, bool cloned,
                               const Take& take);
  [[nodiscard]] Status flush(const Take& take);
  [[nodiscard]] Status add_file(const std::string& path, const Entry& entry, const Take& take);
  [[nodiscard]] Status write(Applier& applier, const Piece& piece) const;

  PointClient& point_;
  StorageItem item_;
  const Root* present_;
  int into_;
  Place place_;
  Database db_;
  std::vector<Piece> pieces_;
  size_t gathered_ = 0;  ///< their bytes
  std::set<std::string> lost_;
};

}  // namespace kith::copier
