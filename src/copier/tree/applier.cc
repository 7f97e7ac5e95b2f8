#include "copier/tree/applier.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "copier/tree/file_moves.h"

namespace kith::copier {
namespace {

/// A large file is written back while it arrives, which keeps the final sync short.
constexpr uint64_t kFlushEvery = 8 << 20;
/// Smaller files are written back faster together, by the next sync.
constexpr uint64_t kFlushedAlone = 256 << 10;

}  // namespace

Status Applier::put(const Op& op) {
  const bool renames = op.kind == Op::Kind::kMove || op.kind == Op::Kind::kPlace;
  if (op.item >= roots_.size() || op.kind == Op::Kind::kHashes ||
      (renames && op.item >= stages_.size()))
    return fail(ErrorCode::kInvalid, "damaged copy data: an unexpected operation");
  if (op.writes_blocks()) return write(op);
  if (const auto closed = close_file(); !closed) return fail(closed.error());
  if (op.kind == Op::Kind::kBarrier || op.kind == Op::Kind::kKeep) return {};
  touched_[op.item] = true;
  return renames ? rename(op) : at_path(op.path, change_name(op));
}

Status Applier::sync() {
  flushing_ = Fd();
  if (const auto closed = close_file(); !closed) return fail(closed.error());
  for (size_t item = 0; item < roots_.size(); ++item) {
    if (touched_[item] && syncfs(roots_[item]) != 0) return errno_fault("sync", "the copy");
    touched_[item] = false;
  }
  return {};
}

Result<std::optional<struct stat>> Applier::close_file() {
  const std::optional<OpenFile> file = std::exchange(file_, std::nullopt);
  std::optional<struct stat> info;
  if (!file) return info;
  if (paced && file->entry.size >= kFlushedAlone)
    (void)sync_file_range(file->fd.get(), 0, 0, SYNC_FILE_RANGE_WRITE);
  if (Status set =
          at_path(file->path, set_metadata(file->item, file->path, {file->fd.get()}, file->entry));
      !set)
    return fail(set.error());
  if (fstat(file->fd.get(), &info.emplace()) != 0) return errno_fault("examine", file->path);
  return info;
}

Status Applier::set_metadata(uint8_t item, const std::string& path, const Handle& handle,
                             const Entry& entry) const {
  std::string why;
  Status written = write_metadata(handle, entry, refused ? &why : nullptr);
  if (!why.empty()) refused(item, path, why);
  return written;
}

/// Between two barriers a journal has only one of the two kinds, so either can be repeated.
Status Applier::rename(const Op& op) {
  folder_ = Fd();
  const std::string batch = std::to_string(op.offset);
  if (op.kind == Op::Kind::kPlace)
    return move_files(stages_[op.item] + "/" + batch, roots_[op.item]);
  const auto stage = private_folder(stages_[op.item], batch);
  if (!stage) return fail(stage.error());
  const std::string from(as_text(op.bytes));
  if (!open_file_beneath(roots_[op.item], from))
    return open_file_beneath(stage->get(), op.path)
               ? Status{}
               : fail(ErrorCode::kNotFound, "a file that is to be renamed is missing");
  const auto [above, name] = split_path(from);
  return move_file(open_beneath(roots_[op.item], above).get(), name, stage->get(), op.path);
}

Status Applier::write(const Op& op) {
  const uint64_t length = op.kind == Op::Kind::kData ? op.bytes.size() : op.length;
  if (!file_ || op.offset + length > file_->entry.size)
    return fail(ErrorCode::kInvalid, "damaged copy data: a block outside its file");
  const int fd = file_->fd.get();
  if (op.kind == Op::Kind::kZero) return at_path(file_->path, write_zeros(fd, op.offset, length));
  if (file_->entry.size >= kFlushedAlone && (unflushed_ += length) >= kFlushEvery) {
    unflushed_ = 0;
    if (flushing_ && sync_file_range(flushing_.get(), 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE) != 0)
      return errno_fault("write to", "the copy");
    (void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
    if (paced) flushing_ = Fd(fcntl(fd, F_DUPFD_CLOEXEC, 0));
  }
  return at_path(file_->path, write_at(fd, op.bytes, op.offset));
}

Result<int> Applier::folder(uint8_t item, const std::string& path) {
  if (path.empty()) return roots_[item];
  if (folder_ && folder_key_.first == item && folder_key_.second == path) return folder_.get();
  auto found = make_beneath(roots_[item], path);
  if (!found) return fail(found.error());
  folder_ = std::move(*found);
  folder_key_ = {item, path};
  return folder_.get();
}

Status Applier::change_name(const Op& op) {
  using enum Entry::Kind;
  const bool removal = op.kind == Op::Kind::kRemove;
  if (is_shared && is_shared(op.item, op.path)) return {};
  const auto [above, name] = split_path(op.path);
  const bool is_folder = !removal && op.entry.kind == kFolder;
  const Result<int> parent = folder(op.item, is_folder ? op.path : above);
  if (!parent) return fail(parent.error());
  if (is_folder) return set_metadata(op.item, op.path, {*parent}, op.entry);
  // The folder that is kept open may be what goes now.
  if (above.empty()) folder_ = Fd();
  if (!removal && op.entry.kind == kFile) return open_file(*parent, name, op);
  if (removal && removing)
    if (Status held = removing(op.item, *parent, op.path); !held) return held;
  if (Status removed = remove_tree(*parent, name); !removed || removal) return removed;
  if (op.entry.kind == kHardLink) return link(*parent, name, op);
  const mode_t type = op.entry.kind == kWhiteout ? S_IFCHR : S_IFIFO;
  if ((op.entry.kind == kSymlink ? symlinkat(op.entry.target.c_str(), *parent, name.c_str())
                                 : mknodat(*parent, name.c_str(), type | 0600, 0)) != 0)
    return errno_fault("create", "it");
  return set_metadata(op.item, op.path, {*parent, name.c_str()}, op.entry);
}

Status Applier::open_file(int parent, const std::string& name, const Op& op) {
  constexpr int kFlags = O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  Fd fd(openat(parent, name.c_str(), kFlags | O_CREAT | O_EXCL, 0600));
  if (!fd && errno == EEXIST) {
    struct stat info {};
    const bool keeps = op.kind == Op::Kind::kPut &&
                       fstatat(parent, name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0 &&
                       S_ISREG(info.st_mode);
    if (!keeps)
      if (Status removed = remove_tree(parent, name); !removed) return removed;
    fd = Fd(openat(parent, name.c_str(), kFlags | O_CREAT, 0600));
  }
  if (!fd || ftruncate(fd.get(), static_cast<off_t>(op.entry.size)) != 0)
    return errno_fault("create", "it");
  file_ = OpenFile{std::move(fd), op.item, op.path, op.entry};
  return {};
}

Status Applier::link(int parent, const std::string& name, const Op& op) {
  const auto [above, first] = split_path(op.entry.target);
  const Fd source = open_beneath(roots_[op.item], above);
  if (!source || linkat(source.get(), first.c_str(), parent, name.c_str(), 0) != 0)
    return errno_fault("link it to", op.entry.target);
  return {};
}

}  // namespace kith::copier
