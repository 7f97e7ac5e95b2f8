#include "copier/points/point_view.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "copier/tree/file_moves.h"
#include "copier/tree/file_reader.h"
#include "copier/tree/metadata.h"

namespace kith::copier {
namespace {

/// A file's entry is in `files`, since it may have changed under any of its names.
constexpr const char* kViewSchema = R"(
  CREATE TABLE names(path PRIMARY KEY, entry, inode) WITHOUT ROWID;
  CREATE TABLE files(inode INTEGER PRIMARY KEY, entry);
  CREATE TABLE tree(inode INTEGER PRIMARY KEY, path);
  CREATE TABLE listed(inode INTEGER PRIMARY KEY, path);
  CREATE TABLE pages(stretch, inode, page, at, first, pages, hash,
                     PRIMARY KEY(stretch, inode, page)) WITHOUT ROWID)";

void put_view_name(Database& db, const std::string& path, ByteView entry, int64_t inode) {
  if (entry.empty())
    return void(Database::Query(db, "DELETE FROM names WHERE path = ?", path).step());
  Database::Query(db, "REPLACE INTO names VALUES (?, ?, ?)", path, inode == 0 ? entry : ByteView{},
                  inode)
      .step();
  if (inode != 0) Database::Query(db, "REPLACE INTO files VALUES (?, ?)", inode, entry).step();
}

tl::unexpected<Error> content_lost() {
  return fail(ErrorCode::kNotFound, "it was changed after a failover, before it could be saved");
}

std::optional<FileStamp> stamp_now(const Fd& file) {
  struct stat info {};
  return fstat(file.get(), &info) == 0 ? std::optional(stamp_of(info)) : std::nullopt;
}

}  // namespace

PointView::PointView(std::shared_ptr<PointStore> store, int64_t at, OpenTree tree)
    : store_(std::move(store)), at_(at), tree_(std::move(tree)), db_({}, kViewSchema) {}

/// With the store's mutex.
Status PointView::check() {
  const std::vector<Point> points = store_->points();
  if (std::ranges::count(points, at_, &Point::at) == 0)
    return fail(ErrorCode::kInvalid,
                "the restore point has expired, or has made way for newer data");
  const auto seals = std::ranges::count_if(
      points, [&](const Point& point) { return point.at >= at_ && point.sealed != 0; });
  if (store_->sealing || (!stretches_.empty() && seals + 1 != std::ssize(stretches_)))
    return fail(ErrorCode::kConflict, "its host has become the primary meanwhile. Try again");
  const Status opened = store_->open();
  return opened ? opened : fail(opened.error().message);
}

Status PointView::walk(bool with_names) {
  {
    const std::lock_guard lock(store_->mutex);
    walked_ = store_->renames;
  }
  const auto root = tree_();
  if (!root) return fail(root.error().message);
  const auto add = [&](const std::string& path, const Name& name) -> Status {
    const auto inode = static_cast<int64_t>(S_ISREG(name.info.st_mode) ? name.info.st_ino : 0);
    if (inode != 0) Database::Query(db_, "REPLACE INTO tree VALUES (?, ?)", inode, path).step();
    if (!with_names) return {};
    // What a round removes meanwhile is among the point's own names.
    const auto entry = read_entry({name.parent, name.name.c_str()}, name.info);
    if (!entry) return entry.error().code == ErrorCode::kNotFound ? Status{} : fail(entry.error());
    put_view_name(db_, path, as_bytes(encode(*entry)), inode);
    return {};
  };
  Finder finder(*root);
  const auto top = finder.find("");
  const Status done = top ? add("", **top) : fail(top.error());
  return done ? finder.walk(add) : done;
}

Status PointView::open() {
  {
    const std::lock_guard lock(store_->mutex);
    if (Status there = check(); !there) return there;
    for (const Point& point : store_->points()) {
      if (point.at < at_) continue;
      if (stretches_.empty()) stretches_.push_back({point.first});
      if (point.sealed == 0) continue;
      stretches_.back().seal = point;
      stretches_.push_back({point.first});
    }
  }
  const std::optional<Point> seal = stretches_.front().seal;
  if (Status walked = seal ? Status{} : walk(true); !walked) return walked;
  const std::lock_guard lock(store_->mutex);
  if (Status there = check(); !there) return there;
  // The earliest row of a name comes last, and so counts.
  for (Database::Query row(
           store_->db(),
           "SELECT path, entry, inode FROM names WHERE point BETWEEN ? AND ? ORDER BY point DESC",
           at_, seal ? seal->at : INT64_MAX);
       row.step();)
    put_view_name(db_, row.text(0), row.bytes(1), row.number(2));
  if (Status there = check(); !there) return there;
  return db_.fault().empty() ? Status{} : fail(db_.fault());
}

std::optional<Entry> PointView::find(const std::string& path) {
  Database::Query row(db_,
                      "SELECT coalesce(files.entry, names.entry) FROM names LEFT JOIN files USING "
                      "(inode) WHERE path = ?",
                      path);
  auto entry = row.step() ? decode_entry(row.bytes(0)) : fail("there is none");
  return entry ? std::optional(std::move(*entry)) : std::nullopt;
}

Status PointView::list(const std::string& below, OpSink& sink) {
  Database::Query(db_, "DELETE FROM listed").step();
  for (Database::Query row(db_,
                           "SELECT path, coalesce(files.entry, names.entry), inode FROM names LEFT "
                           "JOIN files USING (inode) ORDER BY path");
       row.step();) {
    Op op{.path = row.text(0)};
    if (!below.empty() && !op.path.empty() && !(op.path + "/").starts_with(below + "/") &&
        !below.starts_with(op.path + "/"))
      continue;
    auto entry = decode_entry(row.bytes(1));
    if (!entry) return fail(entry.error());
    op.entry = std::move(*entry);
    op.entry.content = {};
    if (const int64_t inode = row.number(2); inode != 0) {
      if (Database::Query first(db_, "SELECT path FROM listed WHERE inode = ?", inode);
          first.step())
        op.entry = {.kind = Entry::Kind::kHardLink, .target = first.text(0)};
      else
        Database::Query(db_, "INSERT INTO listed VALUES (?, ?)", inode, op.path).step();
    }
    if (Status sent = sink.put(op); !sent) return sent;
  }
  return db_.fault().empty() ? Status{} : fail(db_.fault());
}

Result<PointView::File> PointView::open_present(uint64_t inode) {
  constexpr int kMostWalks = 5;
  for (int walks = 0; walks <= kMostWalks; ++walks) {
    {
      const std::lock_guard lock(store_->mutex);
      if (Status there = check(); !there) return fail(there.error());
      if (Fd held = open_file_beneath(store_->folder(), PointStore::held_path(inode)))
        return File{inode, std::move(held)};
      const auto root = tree_();
      if (!root) return content_lost();
      if (Database::Query row(db_, "SELECT path FROM tree WHERE inode = ?", inode); row.step())
        if (Fd file =
                open_file_beneath(root->fd.get(), root->only.empty() ? row.text(0) : root->only);
            stamp_now(file).value_or(FileStamp{}).inode == inode)
          return File{inode, std::move(file)};
      if (walked_ == store_->renames) return content_lost();
    }
    if (Status walked = walk(false); !walked) return fail(walked.error());
  }
  return fail(ErrorCode::kConflict, "a file keeps being renamed. Try again");
}

/// Containers may have changed every copy of it, so only its hash counts.
Result<PointView::File> PointView::open_sealed(size_t stretch, uint64_t inode, const Entry& entry) {
  const int64_t seal = stretches_[stretch].seal->at;
  uint64_t seed = 0;
  File own{inode};
  Fd folder;
  {
    const std::lock_guard lock(store_->mutex);
    if (Status there = check(); !there) return fail(there.error());
    if (Database::Query row(store_->db(), "SELECT seed FROM seeds WHERE point = ?", seal);
        row.step())
      seed = static_cast<uint64_t>(row.number(0));
    folder = open_folder(store_->folder(), PointStore::sealed_folder(seal));
    own.fd = copier::open_file(folder.get(), std::to_string(inode));
  }
  Manifest hashes(seed);
  const auto is_right = [&](File& file) {
    file.stamp = stamp_now(file.fd);
    return file.stamp && std::cmp_equal(file.stamp->size, entry.size) &&
           content_of(file.fd.get(), hashes) == entry.content;
  };
  if (entry.size == 0 || is_right(own)) return own;
  auto later = open_file(stretch + 1, inode);
  if (!later || is_right(*later)) return later;
  // Rounds may have changed it since, and saved what it was.
  own.fd = Fd(openat(folder.get(), ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  if (!own.fd || std::cmp_greater(entry.size, usable_bytes(own.fd.get())) ||
      ftruncate(own.fd.get(), static_cast<off_t>(entry.size)) != 0)
    return content_lost();
  later->stamp.reset();
  Bytes buffer(kChunk);
  for (uint64_t offset = 0; offset < entry.size; offset += kChunk) {
    const auto piece = std::span(buffer).first(std::min<uint64_t>(kChunk, entry.size - offset));
    Status done = read(stretch + 1, *later, offset, piece);
    if (done) done = write_at(own.fd.get(), piece, offset);
    if (!done) return fail(done.error());
  }
  if (!is_right(own)) return content_lost();
  return own;
}

Result<PointView::File> PointView::open_file(size_t stretch, uint64_t inode) {
  const std::optional<Point>& seal = stretches_[stretch].seal;
  if (!seal) return open_present(inode);
  std::unique_lock lock(store_->mutex);
  if (Status there = check(); !there) return fail(there.error());
  Result<Entry> entry = fail("it was removed before the promotion");
  if (Database::Query row(store_->db(),
                          "SELECT entry FROM names WHERE inode = ? AND inode != 0 AND point = ?",
                          inode, seal->at);
      row.step())
    entry = decode_entry(row.bytes(0));
  if (entry) return lock.unlock(), open_sealed(stretch, inode, *entry);
  Fd held = open_file_beneath(store_->folder(), PointStore::held_path(inode));
  return held ? Result<File>(File{inode, std::move(held)}) : content_lost();
}

Status PointView::read(size_t index, const File& file, uint64_t offset, std::span<uint8_t> into) {
  constexpr uint64_t kPage = PointStore::kPage;
  // A round saves a page before it changes it, so what is saved after this read covers it.
  const auto got = file.fd ? read_at(file.fd.get(), into, offset) : 0;
  if (!got) return fail(ErrorCode::kNotFound, got.error().message);
  std::ranges::fill(into.subspan(*got), 0);
  if (file.stamp && file.stamp != stamp_now(file.fd)) return content_lost();
  const std::lock_guard lock(store_->mutex);
  if (Status there = check(); !there) return there;
  Stretch& stretch = stretches_[index];
  const int64_t end = stretch.seal ? stretch.seal->first : store_->pages_end();
  for (Database::Query run(store_->db(), "SELECT * FROM runs WHERE at >= ? AND at < ? ORDER BY at",
                           std::exchange(stretch.imported, end), end);
       run.step();)
    for (int64_t page = 0; page < run.number(3); ++page)
      Database::Query(db_, "INSERT OR IGNORE INTO pages VALUES (?, ?, ?, ?, ?, ?, ?)", index,
                      run.number(1), run.number(2) + page, run.number(0), run.number(2),
                      run.number(3), run.number(4))
          .step();
  Bytes run;
  int64_t run_at = -1;
  for (Database::Query row(db_,
                           "SELECT page, at, first, pages, hash FROM pages WHERE stretch = ? AND "
                           "inode = ? AND page >= ? AND page < ?",
                           index, file.inode, offset / kPage,
                           (offset + into.size() + kPage - 1) / kPage);
       row.step();) {
    if (run_at != row.number(1)) {
      run_at = row.number(1);
      run.resize(static_cast<size_t>(row.number(3)) * kPage);
      if (Status read = store_->read_run(run_at, static_cast<uint64_t>(row.number(4)), run); !read)
        return read;
    }
    const auto place = into.subspan(static_cast<uint64_t>(row.number(0)) * kPage - offset);
    std::copy_n(run.begin() + (row.number(0) - row.number(2)) * static_cast<int64_t>(kPage),
                std::min<size_t>(kPage, place.size()), place.begin());
  }
  if (Status there = check(); !there) return there;
  return db_.fault().empty() ? Status{} : fail(db_.fault());
}

Status PointView::read(const std::string& path, uint64_t offset, std::span<uint8_t> into) {
  uint64_t inode = 0;
  if (Database::Query row(db_, "SELECT inode FROM names WHERE path = ?", path); row.step())
    inode = static_cast<uint64_t>(row.number(0));
  if (inode == 0 || offset % PointStore::kPage != 0)
    return fail(ErrorCode::kInvalid, "the restore point has no such file");
  if (file_.inode != inode) {
    auto opened = open_file(0, inode);
    if (!opened) return fail(opened.error());
    file_ = std::move(*opened);
  }
  return read(0, file_, offset, into);
}

}  // namespace kith::copier
