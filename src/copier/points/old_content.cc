#include "copier/points/old_content.h"

#include <fcntl.h>

#include <algorithm>
#include <array>
#include <utility>

#include "copier/tree/metadata.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// Any longer, and the points would make the copy lag.
constexpr Duration kLongestSaving = std::chrono::seconds(10);
constexpr int64_t kBetweenRoomChecks = 8 << 20;
/// A promotion copies smaller files in time. It is more than a segment of PostgreSQL's log.
constexpr uint64_t kLeastMirrored = 20 << 20;

}  // namespace

OldContent::OldContent(PointStore& store, int root, std::string stage,
                       std::function<void()> make_room)
    : store_(store),
      root_{open_folder(root, ".")},
      stage_(std::move(stage)),
      make_room_(std::move(make_room)),
      point_(store.points().back().at),
      checked_bytes_(store.bytes()) {}

/// False once the point is gone.
bool OldContent::goes_on() {
  constexpr uint32_t kStepsBetweenChecks = 32;
  if (++steps_ % kStepsBetweenChecks == 0 && store_.bytes() > checked_bytes_ + kBetweenRoomChecks) {
    make_room_();
    checked_bytes_ = store_.bytes();
  }
  return store_.is_saving();
}

Status OldContent::put(const Op& op) {
  if (!goes_on()) return fail(ErrorCode::kTooLarge, "there is no room");
  if (op.writes_blocks()) return file_ ? overwrite(op) : Status{};
  file_.reset();
  return take(op);
}

Status OldContent::take(const Op& op) {
  using enum Op::Kind;
  if (op.kind == kPlace) return place(op.offset);
  if (op.kind == kMove) {
    const std::string from(as_text(op.bytes));
    const auto earlier = sources_.find(from);
    moving_[op.path] = earlier == sources_.end() ? from : earlier->second;
    sources_[from].clear();
    ++store_.renames;
    return note(from);
  }
  if (op.kind != kRemove && !op.has_entry()) return {};
  if (op.has_entry() && op.entry.kind == Entry::Kind::kFolder) return prepare_folder(op.path);
  if (Status ready = prepare_folder(split_path(op.path).first); !ready) return ready;
  // The file may be changed under its new name.
  if (op.has_entry() && op.entry.kind == Entry::Kind::kHardLink)
    if (Status noted = note(op.entry.target); !noted) return noted;
  if (op.kind != kPut || op.entry.kind != Entry::Kind::kFile) return remove(op.path);
  if (Status noted = note(op.path); !noted) return noted;
  const auto name = present(op.path);
  if (!name) return fail(name.error());
  return *name && S_ISREG((*name)->info.st_mode) ? patch(op, **name) : remove(op.path);
}

Result<std::optional<Name>> OldContent::present(const std::string& path) {
  const auto source = sources_.find(path);
  if (source == sources_.end()) return finder_.find(path);
  return source->second.empty() ? std::optional<Name>() : finder_.find(source->second);
}

std::optional<Entry> OldContent::entry_at_point(uint64_t inode) {
  Database::Query row(store_.db(),
                      "SELECT entry FROM names WHERE inode = ? AND inode != 0 AND point = ?", inode,
                      point_);
  if (!row.step()) return std::nullopt;
  auto entry = decode_entry(row.bytes(0));
  return entry ? std::optional(std::move(*entry)) : std::nullopt;
}

/// A path without a row is still as it was at the point.
Status OldContent::note(const std::string& path) {
  if (Database::Query(store_.db(), "SELECT 1 FROM names WHERE point = ? AND path = ?", point_, path)
          .step())
    return {};
  // Its folder gets a new time.
  if (Status noted = path.empty() ? Status{} : note(split_path(path).first); !noted) return noted;
  const auto found = finder_.find(path);
  if (!found) return fail(found.error());
  if (!*found) return store_.save_name(path, std::nullopt, 0), Status{};
  const Name& name = **found;
  const uint64_t inode = S_ISREG(name.info.st_mode) ? name.info.st_ino : 0;
  // It may have been changed under another name.
  std::optional<Entry> entry = inode == 0 ? std::nullopt : entry_at_point(inode);
  if (!entry) {
    auto read = read_entry({name.parent, name.name.c_str()}, name.info);
    if (!read) return fail(read.error());
    entry = std::move(*read);
  }
  store_.save_name(path, entry, inode);
  return {};
}

/// It takes the place of whatever else has its name, and so do those above it.
Status OldContent::prepare_folder(const std::string& path) {
  if (prepared_ == path) return {};
  if (Status ready = path.empty() ? Status{} : prepare_folder(split_path(path).first); !ready)
    return ready;
  const auto name = present(path);
  if (!name) return fail(name.error());
  const Status ready = *name && !S_ISDIR((*name)->info.st_mode) ? remove(path) : note(path);
  prepared_ = path;
  return ready;
}

Status OldContent::remove_file(const Name& name) {
  if (!S_ISREG(name.info.st_mode)) return {};
  store_.drop_mirror(name.info.st_ino);
  return entry_at_point(name.info.st_ino) ? store_.hold(name) : Status{};
}

Status OldContent::remove(const std::string& path) {
  if (!goes_on()) return fail(ErrorCode::kTooLarge, "there is no room");
  if (Status noted = note(path); !noted) return noted;
  ++store_.renames;
  const std::string below = path + "/";
  std::vector<std::string> inner;
  for (auto at = sources_.lower_bound(below); at != sources_.end() && at->first.starts_with(below);
       ++at)
    if (!at->second.empty()) inner.push_back(at->first);
  const auto found = present(path);
  Status done = !found ? fail(found.error()) : *found ? remove_file(**found) : Status{};
  if (const Fd folder = done && *found ? open_folder((*found)->parent, (*found)->name) : Fd()) {
    prepared_.reset();
    done = each_name(folder.get(),
                     [&](const char* name) { return inner.push_back(below + name), Status{}; });
  }
  for (const std::string& one : inner)
    if (done) done = remove(one);
  // Only what exists has to be hidden from later ops.
  if (found && *found) sources_[path].clear();
  return done;
}

/// The staging folder has the new files, and gets the renamed ones.
Status OldContent::place(uint64_t batch) {
  const auto replace = [&](const std::string& path) {
    const Status ready = prepare_folder(split_path(path).first);
    return ready ? remove(path) : ready;
  };
  for (const auto& [path, source] : moving_)
    if (Status replaced = replace(path); !replaced) return replaced;
  for (auto& [path, source] : std::exchange(moving_, {})) sources_[path] = std::move(source);
  const auto staged = open_tree(stage_ + "/" + std::to_string(batch));
  if (!staged) return staged.error().code == ErrorCode::kNotFound ? Status{} : fail(staged.error());
  return Finder(*staged).walk([&](const std::string& path, const Name& name) {
    return S_ISDIR(name.info.st_mode) ? prepare_folder(path) : replace(path);
  });
}

Status OldContent::patch(const Op& op, const Name& name) {
  file_ = Patched{open_file(name.parent, name.name), name.info.st_ino,
                  static_cast<uint64_t>(name.info.st_size),
                  entry_at_point(name.info.st_ino).value_or(Entry{}).size, op.path};
  if (!file_->fd) return errno_fault("open", "/" + op.path);
  if (const auto mirror = store_.mirrors.find(file_->inode); mirror != store_.mirrors.end()) {
    mirror->second.path = op.path;
    mirror->second.size = static_cast<int64_t>(op.entry.size);
  }
  if (op.entry.size >= file_->size) return {};
  mark_stale(op.entry.size, file_->size);
  return save(op.entry.size, file_->size, {});
}

void OldContent::mark_stale(uint64_t offset, uint64_t end) {
  const auto mirror = store_.mirrors.find(file_->inode);
  if (mirror != store_.mirrors.end() && mirror->second.begun()) mirror->second.mark(offset, end);
}

Status OldContent::overwrite(const Op& op) {
  constexpr uint64_t kPage = PointStore::kPage;
  const uint64_t end = op.offset + (op.kind == Op::Kind::kData ? op.bytes.size() : op.length);
  // A file that only grows, such as a recording, keeps its content by itself.
  if (file_->size >= kLeastMirrored && op.offset + kBlock < file_->size) {
    PointStore::Mirror& mirror = store_.mirrors[file_->inode];
    mirror.path = file_->path;
    mirror.size = std::max(mirror.size, static_cast<int64_t>(file_->size));
    mirror.written = read_now().wall.ms;
  }
  mark_stale(op.offset, end);
  const uint64_t page = op.offset / kPage;
  const uint64_t last = (end - 1) / kPage;
  // A database's log is written in order, and would cost a sync for each of its pages.
  constexpr uint64_t kLookBack = 5;
  const bool in_order = page >= kLookBack && store_.has_page(file_->inode, page - 1) &&
                        store_.has_page(file_->inode, page - kLookBack) &&
                        !store_.has_page(file_->inode, last);
  return in_order ? save(op.offset, end + 2 * PointStore::kRunPages * kPage, {})
                  : save(op.offset, end, op.bytes);
}

Status OldContent::save(uint64_t offset, uint64_t end, ByteView data) {
  constexpr uint64_t kPage = PointStore::kPage;
  const uint64_t past = (std::min(end, file_->needed) + kPage - 1) / kPage;
  Bytes old;
  for (uint64_t page = offset / kPage; page < past;) {
    if (store_.has_page(file_->inode, page)) {
      ++page;
      continue;
    }
    if (!goes_on()) return fail(ErrorCode::kTooLarge, "there is no room");
    if (copying_ > kLongestSaving)
      return fail(ErrorCode::kTooLarge, "too much has changed at once");
    const Instant begun = read_now().mono;
    uint64_t count = 1;
    while (count < PointStore::kRunPages && page + count < past &&
           !store_.has_page(file_->inode, page + count))
      ++count;
    old.assign(count * kPage, 0);
    if (const auto got = read_at(file_->fd.get(), old, page * kPage); !got)
      return fail(got.error());
    const auto stays = [&](uint64_t index) {
      const uint64_t at = (page + index) * kPage;
      return at >= offset && at + kPage <= offset + data.size() &&
             std::ranges::equal(data.subspan(at - offset, kPage),
                                ByteView(old).subspan(index * kPage, kPage));
    };
    for (uint64_t first = 0; first < count; ++first) {
      const uint64_t from = first;
      while (first < count && !stays(first)) ++first;
      if (first == from) continue;
      if (Status saved =
              store_.save_pages(file_->fd.get(), file_->inode, page + from,
                                ByteView(old).subspan(from * kPage, (first - from) * kPage));
          !saved)
        return saved;
    }
    page += count;
    copying_ += read_now().mono - begun;
  }
  return {};
}

}  // namespace kith::copier
