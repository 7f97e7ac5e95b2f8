#pragma once

// One item's restore points on disk: README.md.

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "copier/tree/database.h"
#include "copier/tree/root.h"
#include "state/points.h"

namespace kith::copier {

/// Hold `mutex` for every call but `item`, `points`, `notes` and `bytes`, and while the copy
/// changes.
class PointStore {
 public:
  static constexpr uint64_t kPage = 4096;
  static constexpr uint64_t kRunPages = 16;
  /// Another copy of a large file that rounds overwrite, for a promotion without reflinks.
  struct Mirror {
    std::string path;
    int64_t size = 0;
    int64_t written = 0;           ///< when a round last overwrote it
    std::vector<bool> stale = {};  ///< by page
    size_t stale_pages = 0;
    size_t cursor = 0;  ///< the page at which the copying goes on

    [[nodiscard]] bool begun() const { return !stale.empty(); }
    void mark(uint64_t offset, uint64_t end);
  };

  /// `home`: a folder, or a link to one on the item's file system.
  explicit PointStore(std::string home) : home_(std::move(home)) {}

  /// Does nothing if it is open. kInvalid: it is damaged, or was copied from another disk.
  [[nodiscard]] Status open();
  /// So that the disk can be unmounted.
  void close();
  /// Deletes all points and the folder. After a failure, the copy must not change.
  [[nodiscard]] Status clear();
  /// Makes all changes durable.
  [[nodiscard]] Status commit();

  /// Before the first `open` of a new one.
  void set_item(const StorageItem& item);
  [[nodiscard]] StorageItem item() const;
  [[nodiscard]] const std::string& home() const { return home_; }
  [[nodiscard]] std::vector<Point> points() const;
  /// Its last point needs what rounds overwrite.
  [[nodiscard]] bool is_saving() const { return !points_.empty() && points_.back().sealed == 0; }
  /// Copy::root of the tree that those points follow.
  [[nodiscard]] const std::string& root() const { return root_; }
  [[nodiscard]] bool has_changes() const { return has_changes_; }
  [[nodiscard]] int64_t bytes() const;
  /// Without their text.
  [[nodiscard]] std::vector<PointNote> notes() const;

  // The following need it open.

  /// `note`: null unless this item keeps it for the others of the point.
  void add(Point point, const std::string& root, const PointNote* note);
  void keep_until(int64_t at, int64_t time);
  void add_bytes(int64_t at, int64_t bytes);
  /// `can_drop` must allow it.
  [[nodiscard]] Status drop(size_t index);
  /// The copy changes without saving, so the points since the last promotion are deleted.
  [[nodiscard]] Status cut_off();
  /// Of the last point, which is saving: whether it has that page of the file.
  [[nodiscard]] bool has_page(uint64_t inode, uint64_t page) const;
  /// `data`: up to kRunPages whole pages of the open `file`.
  [[nodiscard]] Status save_pages(int file, uint64_t inode, uint64_t page, ByteView data);
  /// Fails if they are damaged.
  [[nodiscard]] Status read_run(int64_t at, uint64_t hash, std::span<uint8_t> into) const;
  /// For the last point: a name as it was then. No entry: there was none.
  void save_name(const std::string& path, const std::optional<Entry>& entry, uint64_t inode);
  /// Gives the file another name here, before it loses that one.
  [[nodiscard]] Status hold(const Name& name);
  void let_go(uint64_t inode);
  void drop_mirror(uint64_t inode);

  [[nodiscard]] Database& db() { return *db_; }
  [[nodiscard]] int folder() const { return folder_.get(); }
  [[nodiscard]] int64_t pages_end() const { return end_; }
  // Paths in the folder.
  [[nodiscard]] static std::string held_path(uint64_t inode);
  [[nodiscard]] static std::string mirror_path(uint64_t inode);
  [[nodiscard]] static std::string sealed_folder(int64_t at);

  std::recursive_mutex mutex;
  std::atomic<bool> sealing = false;  ///< a promotion has begun, and its point is yet to be added
  std::atomic<dev_t> disk = 0;
  std::atomic<int64_t> held_bytes = 0;  ///< of `bytes`: the files that it has with `hold`
  std::map<uint64_t, Mirror> mirrors;   ///< by inode; a restart forgets them
  uint64_t renames = 0;                 ///< rises when a file may have left its path
  std::atomic<int64_t> changed_at = 0;  ///< by a round, since the copier's start
  Instant used_at;

 private:
  using Pages = std::map<uint64_t, std::vector<bool>>;  ///< by inode

  [[nodiscard]] Status load();
  void read_points();
  [[nodiscard]] Pages pages_between(int64_t first, int64_t end);
  [[nodiscard]] Status fault() const;

  std::string home_;
  Fd folder_;
  Fd pages_;
  std::optional<Database> db_;
  bool loaded_ = false;
  std::string root_;
  int64_t end_ = 0;
  Pages saved_;
  bool has_changes_ = false;
  bool unsynced_pages_ = false;
  bool unsynced_links_ = false;
  mutable std::mutex listing_;  ///< also held to change the following
  StorageItem item_;
  std::vector<Point> points_;
  std::vector<PointNote> notes_;
};

}  // namespace kith::copier
