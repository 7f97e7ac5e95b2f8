#include "copier/points/point_store.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <filesystem>
#include <sstream>

#include "copier/tree/file_moves.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr int64_t kPointsFormat = 1;
constexpr const char* kPointsIndex = "index.db";
constexpr const char* kHeldFolder = "held";
constexpr const char* kSealedPrefix = "sealed-";
constexpr const char* kMirrorsFolder = "mirrors";
constexpr const char* kPointsSchema = R"(
  CREATE TABLE IF NOT EXISTS about(format, kind, name, folder, root);
  CREATE TABLE IF NOT EXISTS points(at INTEGER PRIMARY KEY, sealed, stays, items, note, first, bytes);
  CREATE TABLE IF NOT EXISTS seeds(point INTEGER PRIMARY KEY, seed);
  CREATE TABLE IF NOT EXISTS notes(id INTEGER PRIMARY KEY, project, images, sealed);
  CREATE TABLE IF NOT EXISTS names(point, path, entry, inode, PRIMARY KEY(point, path)) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS names_by_inode ON names(inode, point) WHERE inode != 0;
  CREATE TABLE IF NOT EXISTS runs(at INTEGER PRIMARY KEY, inode, page, pages, hash, bytes);
  CREATE TABLE IF NOT EXISTS held(inode INTEGER PRIMARY KEY, point, bytes))";

void mark_pages(std::vector<bool>& pages, uint64_t first, uint64_t count) {
  if (pages.size() < first + count) pages.resize(first + count);
  std::fill_n(pages.begin() + static_cast<ptrdiff_t>(first), count, true);
}

}  // namespace

void PointStore::Mirror::mark(uint64_t offset, uint64_t end) {
  stale.resize(std::max<size_t>(stale.size(), (end + kPage - 1) / kPage));
  for (uint64_t page = offset / kPage; page * kPage < end; ++page)
    if (!stale[page]) stale[page] = true, ++stale_pages;
}

std::string PointStore::held_path(uint64_t inode) {
  return join_path(kHeldFolder, std::to_string(inode));
}

std::string PointStore::mirror_path(uint64_t inode) {
  return join_path(kMirrorsFolder, std::to_string(inode));
}

std::string PointStore::sealed_folder(int64_t at) {
  return kSealedPrefix + std::to_string(at);
}

Status PointStore::fault() const {
  return db_->fault().empty() ? Status{} : fail(home_ + ": " + db_->fault());
}

Status PointStore::open() {
  used_at = read_now().mono;
  if (db_) return fault();
  auto folder = open_root(home_);
  if (!folder) return fail(folder.error());
  folder_ = std::move(*folder);
  pages_ = Fd(openat(folder_.get(), "pages", O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  struct stat info {};
  if (!pages_ || fstat(pages_.get(), &info) != 0) return errno_fault("open", home_);
  disk = info.st_dev;
  db_.emplace(join_path(home_, kPointsIndex), kPointsSchema, Database::Holds::kOriginals);
  Status ready = db_->corrupt() ? fail(ErrorCode::kInvalid, home_ + " is damaged") : fault();
  if (ready && !loaded_) ready = load();
  if (!ready) close();
  return ready;
}

Status PointStore::load() {
  const std::string identity = inode_of(folder_.get(), "");
  if (Database::Query about(*db_, "SELECT format, kind, name, folder, root FROM about");
      about.step()) {
    // A copy of the folder names inodes that are gone.
    if (about.number(0) != kPointsFormat || about.text(3) != identity)
      return fail(ErrorCode::kInvalid, home_ + " is from another disk or a newer kith");
    set_item({static_cast<StorageItem::Kind>(about.number(1)), about.text(2)});
    root_ = about.text(4);
  } else {
    Database::Query(*db_, "INSERT INTO about VALUES (?, ?, ?, ?, x'')", kPointsFormat, item().kind,
                    item().name, identity)
        .step();
    unsynced_links_ = true;
  }
  if (const auto held = make_beneath(folder_.get(), kHeldFolder); !held) return fail(held.error());
  if (Database::Query last(*db_, "SELECT at + pages * 4096 FROM runs ORDER BY at DESC LIMIT 1");
      last.step())
    end_ = last.number(0);
  read_points();
  const Status tidied = each_name(folder_.get(), [&](const std::string& name) {
    const auto owns_it = [&](const Point& point) { return name == sealed_folder(point.at); };
    const bool is_left = name.starts_with(kSealedPrefix) && std::ranges::none_of(points_, owns_it);
    return is_left || name == kMirrorsFolder ? remove_tree(folder_.get(), name) : Status{};
  });
  if (!tidied) return tidied;
  if (!points_.empty()) end_ = std::max(end_, points_.back().first);
  // Zeros are never written, so nothing may be left behind the end.
  if (ftruncate(pages_.get(), end_) != 0) return errno_fault("open", home_);
  if (is_saving()) {
    saved_ = pages_between(points_.back().first, end_);
    has_changes_ =
        Database::Query(*db_, "SELECT 1 FROM names WHERE point = ?", points_.back().at).step();
  }
  loaded_ = true;
  return commit();
}

void PointStore::read_points() {
  std::vector<Point> points;
  for (Database::Query row(*db_, "SELECT * FROM points ORDER BY at"); row.step();)
    points.push_back({row.number(0), row.number(1), row.number(2),
                      static_cast<uint32_t>(row.number(3)), row.number(4), row.number(5),
                      row.number(6)});
  std::vector<PointNote> notes;
  for (Database::Query row(*db_, "SELECT id, project, images FROM notes"); row.step();) {
    PointNote& note = notes.emplace_back(PointNote{row.number(0), 0, row.text(1)});
    std::istringstream keys(row.text(2));
    for (std::string key; keys >> key;) note.images.insert(key);
  }
  if (Database::Query sum(*db_, "SELECT coalesce(sum(bytes), 0) FROM held"); sum.step())
    held_bytes = sum.number(0);
  const std::lock_guard lock(listing_);
  points_ = std::move(points);
  notes_ = std::move(notes);
}

void PointStore::close() {
  db_.reset();
  pages_ = Fd();
  folder_ = Fd();
}

Status PointStore::clear() {
  close();
  std::error_code missing;
  const std::string real = std::filesystem::canonical(home_, missing).string();
  if (!missing) {
    Database::remove(join_path(real, kPointsIndex));
    if (access(join_path(real, kPointsIndex).c_str(), F_OK) == 0)
      return fail("cannot delete the restore points in " + real);
    if (Status synced = sync_folder(real); !synced) return synced;
    (void)remove_tree(real);
  }
  // It may have been the last on that disk.
  if (unlink(home_.c_str()) == 0 && !missing) rmdir(parent_of(real).c_str());
  loaded_ = has_changes_ = unsynced_pages_ = unsynced_links_ = false;
  held_bytes = end_ = 0;
  saved_.clear();
  mirrors.clear();
  const std::lock_guard lock(listing_);
  points_.clear();
  notes_.clear();
  return {};
}

Status PointStore::commit() {
  if (std::exchange(unsynced_pages_, false) && fdatasync(pages_.get()) != 0)
    return errno_fault("sync", home_);
  if (std::exchange(unsynced_links_, false) &&
      (fsync(open_folder(folder_.get(), kHeldFolder).get()) != 0 || fsync(folder_.get()) != 0))
    return errno_fault("sync", home_);
  db_->commit();
  return fault();
}

void PointStore::set_item(const StorageItem& item) {
  const std::lock_guard lock(listing_);
  item_ = item;
}

StorageItem PointStore::item() const {
  const std::lock_guard lock(listing_);
  return item_;
}

std::vector<Point> PointStore::points() const {
  const std::lock_guard lock(listing_);
  return points_;
}

std::vector<PointNote> PointStore::notes() const {
  const std::lock_guard lock(listing_);
  return notes_;
}

int64_t PointStore::bytes() const {
  const std::lock_guard lock(listing_);
  int64_t sum = 0;
  for (const Point& point : points_) sum += point.bytes;
  return sum;
}

void PointStore::add(Point point, const std::string& root, const PointNote* note) {
  assert(points_.empty() || point.at > points_.back().at);
  Database::Query(*db_, "INSERT INTO points VALUES (?, ?, ?, ?, ?, ?, ?)", point.at, point.sealed,
                  point.stays, point.items, point.note, end_, point.bytes)
      .step();
  if (std::exchange(root_, root) != root)
    Database::Query(*db_, "UPDATE about SET root = ?", root).step();
  if (note != nullptr) {
    std::string images;
    for (const std::string& key : note->images) images += key + " ";
    Database::Query(*db_, "INSERT OR IGNORE INTO notes VALUES (?, ?, ?, ?)", note->id,
                    note->project, images, note->encrypted)
        .step();
  }
  saved_.clear();
  has_changes_ = false;
  read_points();
}

void PointStore::keep_until(int64_t at, int64_t time) {
  Database::Query(*db_, "UPDATE points SET stays = max(stays, ?) WHERE at = ?", time, at).step();
  read_points();
}

void PointStore::add_bytes(int64_t at, int64_t bytes) {
  if (bytes == 0) return;
  Database::Query(*db_, "UPDATE points SET bytes = bytes + ? WHERE at = ?", bytes, at).step();
  const std::lock_guard lock(listing_);
  if (const auto point = std::ranges::lower_bound(points_, at, {}, &Point::at);
      point != points_.end() && point->at == at)
    point->bytes += bytes;
}

PointStore::Pages PointStore::pages_between(int64_t first, int64_t end) {
  Pages out;
  for (Database::Query run(*db_, "SELECT inode, page, pages FROM runs WHERE at >= ? AND at < ?",
                           first, end);
       run.step();)
    mark_pages(out[static_cast<uint64_t>(run.number(0))], static_cast<uint64_t>(run.number(1)),
               static_cast<uint64_t>(run.number(2)));
  return out;
}

Status PointStore::drop(size_t index) {
  assert(can_drop(points_, index));
  if (points_.size() == 1) return clear();
  const Point point = points_[index];
  const Point heir = index == 0 ? Point{} : points_[index - 1];
  const int64_t end = points_[index + 1].first;
  Database::Query(*db_, "DELETE FROM points WHERE at = ?", point.at).step();
  Database::Query(*db_, "DELETE FROM seeds WHERE point = ?", point.at).step();
  Database::Query(*db_, "DELETE FROM notes WHERE id NOT IN (SELECT note FROM points)").step();
  if (index != 0) {
    // All names of a file have one entry.
    Database::Query(*db_,
                    "UPDATE names SET entry = coalesce((SELECT entry FROM names AS older WHERE "
                    "older.inode = names.inode AND older.inode != 0 AND older.point = ?), entry) "
                    "WHERE point = ? AND +inode != 0",
                    heir.at, point.at)
        .step();
    Database::Query(*db_, "UPDATE OR IGNORE names SET point = ? WHERE point = ?", heir.at, point.at)
        .step();
  }
  Database::Query(*db_, "DELETE FROM names WHERE point = ?", point.at).step();
  // The heir needs what it has not saved itself, of the files that it had.
  const auto had = [&](int64_t inode) {
    return index != 0 &&
           Database::Query(*db_, "SELECT 1 FROM names WHERE inode = ? AND inode != 0 AND point = ?",
                           inode, heir.at)
               .step();
  };
  Pages known = index == 0 ? Pages{} : pages_between(heir.first, point.first);
  int64_t passed = 0;
  std::vector<std::pair<int64_t, int64_t>> freed;
  for (Database::Query run(*db_, "SELECT * FROM runs WHERE at >= ? AND at < ?", point.first, end);
       run.step();) {
    const std::vector<bool>& pages = known[static_cast<uint64_t>(run.number(1))];
    const int64_t past = run.number(2) + run.number(3);
    const bool is_known = std::cmp_less_equal(past, pages.size()) &&
                          std::all_of(pages.begin() + run.number(2), pages.begin() + past,
                                      [](bool has) { return has; });
    const int64_t at = run.number(0);
    if (!is_known && had(run.number(1))) {
      passed += run.number(5);
      continue;
    }
    if (freed.empty() || freed.back().second != at) freed.emplace_back(at, at);
    freed.back().second += run.number(3) * static_cast<int64_t>(kPage);
  }
  for (const auto& [from, to] : freed)
    Database::Query(*db_, "DELETE FROM runs WHERE at >= ? AND at < ?", from, to).step();
  std::vector<uint64_t> released;
  for (Database::Query file(*db_, "SELECT inode, bytes FROM held WHERE point = ?", point.at);
       file.step();)
    had(file.number(0)) ? void(passed += file.number(1))
                        : released.push_back(static_cast<uint64_t>(file.number(0)));
  for (const uint64_t inode : released)
    Database::Query(*db_, "DELETE FROM held WHERE inode = ?", inode).step();
  Database::Query(*db_, "UPDATE held SET point = ? WHERE point = ?", heir.at, point.at).step();
  add_bytes(heir.at, passed);
  read_points();
  if (Status stored = commit(); !stored) return stored;
  for (const auto& [from, to] : freed)
    (void)fallocate(pages_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from, to - from);
  for (const uint64_t inode : released) unlinkat(folder_.get(), held_path(inode).c_str(), 0);
  return remove_tree(folder_.get(), sealed_folder(point.at));
}

Status PointStore::cut_off() {
  if (!is_saving()) return {};
  const auto seal = std::find_if(points_.rbegin(), points_.rend(),
                                 [](const Point& point) { return point.sealed != 0; });
  if (seal == points_.rend()) return clear();
  const Point last = *seal;
  std::vector<uint64_t> released;
  for (Database::Query file(*db_, "SELECT inode FROM held WHERE point > ?", last.at); file.step();)
    released.push_back(static_cast<uint64_t>(file.number(0)));
  for (const uint64_t inode : released) let_go(inode);
  while (!mirrors.empty()) drop_mirror(mirrors.begin()->first);
  Database::Query(*db_, "DELETE FROM points WHERE at > ?", last.at).step();
  Database::Query(*db_, "DELETE FROM names WHERE point > ?", last.at).step();
  Database::Query(*db_, "DELETE FROM runs WHERE at >= ?", last.first).step();
  read_points();
  if (Status stored = commit(); !stored) return stored;
  (void)fallocate(pages_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, last.first,
                  end_ - last.first);
  return {};
}

bool PointStore::has_page(uint64_t inode, uint64_t page) const {
  const auto pages = saved_.find(inode);
  return pages != saved_.end() && page < pages->second.size() && pages->second[page];
}

Status PointStore::save_pages(int file, uint64_t inode, uint64_t page, ByteView data) {
  assert(is_saving() && data.size() % kPage == 0 && data.size() <= kRunPages * kPage);
  const auto at = static_cast<uint64_t>(end_);
  const bool has_data = std::ranges::any_of(data, std::identity());
  // Smaller reflinks cost more than they save.
  file_clone_range range{file, page * kPage, data.size(), at};
  if (has_data &&
      (data.size() < kRunPages * kPage || ioctl(pages_.get(), FICLONERANGE, &range) != 0))
    if (Status written = write_at(pages_.get(), data, at); !written) return written;
  unsynced_pages_ = unsynced_pages_ || has_data;
  const auto bytes = static_cast<int64_t>(has_data ? data.size() : 0);
  Database::Query(*db_, "INSERT INTO runs VALUES (?, ?, ?, ?, ?, ?)", at, inode, page,
                  data.size() / kPage, hash_of(data, at).low, bytes)
      .step();
  end_ += static_cast<int64_t>(data.size());
  mark_pages(saved_[inode], page, data.size() / kPage);
  add_bytes(points_.back().at, bytes);
  return fault();
}

Status PointStore::read_run(int64_t at, uint64_t hash, std::span<uint8_t> into) const {
  std::ranges::fill(into, 0);
  const auto got = read_at(pages_.get(), into, static_cast<uint64_t>(at));
  if (!got) return fail(got.error());
  return hash_of(into, static_cast<uint64_t>(at)).low == hash
             ? Status{}
             : fail(ErrorCode::kNotFound, "its old content is damaged");
}

void PointStore::save_name(const std::string& path, const std::optional<Entry>& entry,
                           uint64_t inode) {
  constexpr int64_t kRowBytes = 100;
  const std::string encoded = entry ? encode(*entry) : "";
  Database::Query(*db_, "INSERT INTO names VALUES (?, ?, ?, ?)", points_.back().at, path, encoded,
                  inode)
      .step();
  add_bytes(points_.back().at, kRowBytes + std::ssize(encoded) + 2 * std::ssize(path));
  has_changes_ = true;
}

Status PointStore::hold(const Name& name) {
  const uint64_t inode = name.info.st_ino;
  if (linkat(name.parent, name.name.c_str(), folder_.get(), held_path(inode).c_str(), 0) != 0 &&
      errno != EEXIST)
    return errno_fault("keep", name.name);
  unsynced_links_ = true;
  int64_t before = 0;
  if (Database::Query row(*db_, "SELECT point FROM held WHERE inode = ?", inode); row.step())
    before = row.number(0);
  const int64_t bytes = int64_t{name.info.st_blocks} * 512;
  if (before == 0) held_bytes += bytes;
  add_bytes(before, -bytes);
  add_bytes(points_.back().at, bytes);
  Database::Query(*db_, "REPLACE INTO held VALUES (?, ?, ?)", inode, points_.back().at, bytes)
      .step();
  return fault();
}

void PointStore::let_go(uint64_t inode) {
  Database::Query(*db_, "DELETE FROM held WHERE inode = ?", inode).step();
  unlinkat(folder_.get(), held_path(inode).c_str(), 0);
}

void PointStore::drop_mirror(uint64_t inode) {
  if (mirrors.erase(inode) != 0) unlinkat(folder_.get(), mirror_path(inode).c_str(), 0);
}

}  // namespace kith::copier
