#include "volumes/tree/applier.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "base/escape.h"
#include "volumes/tree/metadata.h"

namespace kith::volumes {
namespace {

/// A large file is written back while it arrives, which keeps the final sync short.
constexpr uint64_t kFlushEvery = 8 << 20;

Status at_path(const std::string& path, Status status) {
  if (status) return status;
  return fail(status.error().code, escape_controls("/" + path) + ": " + status.error().message);
}

}  // namespace

Status Applier::put(const Op& op) {
  if (op.item >= roots_.size() || op.kind == Op::Kind::kHashes)
    return fail(ErrorCode::kInvalid, "damaged copy data: an unexpected operation");
  if (op.kind == Op::Kind::kData || op.kind == Op::Kind::kZero) return write(op);
  if (Status closed = close_file(); !closed || op.kind == Op::Kind::kBarrier) return closed;
  touched_[op.item] = true;
  if (const auto& inventory = inventories_[op.item]) {
    inventory->check_base(roots_[op.item], op);
    if (op.kind == Op::Kind::kRemove) inventory->note_removal(op.path);
  }
  return at_path(op.path, change_name(op));
}

Status Applier::sync() {
  if (Status closed = close_file(); !closed) return closed;
  for (size_t item = 0; item < roots_.size(); ++item) {
    if (touched_[item] && syncfs(roots_[item]) != 0) return errno_fault("sync", "the copy");
    touched_[item] = false;
  }
  return {};
}

Status Applier::close_file() {
  const std::optional<OpenFile> file = std::exchange(file_, std::nullopt);
  if (!file) return {};
  const Status written = write_metadata({file->fd.get()}, file->entry);
  return at_path(file->path,
                 written ? note(file->item, file->path, file->entry, file->fd.get()) : written);
}

Status Applier::note(uint8_t item, const std::string& path, const Entry& entry, int fd,
                     const std::string& name) {
  if (!inventories_[item]) return {};
  struct stat info {};
  if (fstatat(fd, name.c_str(), &info, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) != 0)
    return errno_fault("examine", "it");
  inventories_[item]->note(path, entry, info);
  return {};
}

Status Applier::write(const Op& op) {
  const uint64_t length = op.kind == Op::Kind::kData ? op.bytes.size() : op.length;
  if (!file_ || op.offset + length > file_->entry.size)
    return fail(ErrorCode::kInvalid, "damaged copy data: a block outside its file");
  const int fd = file_->fd.get();
  if (op.kind == Op::Kind::kZero)
    return fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(op.offset),
                     static_cast<off_t>(length)) == 0
               ? Status{}
               : errno_fault("make a hole in", file_->path);
  if ((file_->unflushed += length) >= kFlushEvery) {
    file_->unflushed = 0;
    (void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
  }
  return at_path(file_->path, write_at(fd, op.bytes, op.offset));
}

Result<int> Applier::folder(uint8_t item, const std::string& path) {
  if (path.empty()) return roots_[item];
  if (folder_ && folder_key_.first == item && folder_key_.second == path) return folder_.get();
  const auto [above, name] = split_path(path);
  const Result<int> parent = folder(item, above);
  if (!parent) return parent;
  Fd found = open_folder(*parent, name);
  if (!found) {
    if (errno != ENOENT && errno != ENOTDIR && errno != ELOOP) return errno_fault("open", name);
    if ((unlinkat(*parent, name.c_str(), 0) != 0 && errno != ENOENT) ||
        mkdirat(*parent, name.c_str(), 0700) != 0 || !(found = open_folder(*parent, name)))
      return errno_fault("create", name);
  }
  folder_ = std::move(found);
  folder_key_ = {item, path};
  return folder_.get();
}

Status Applier::change_name(const Op& op) {
  using enum Entry::Kind;
  const bool removal = op.kind == Op::Kind::kRemove;
  const auto [above, name] = split_path(op.path);
  const bool is_folder = !removal && op.entry.kind == kFolder;
  const Result<int> parent = folder(op.item, is_folder ? op.path : above);
  if (!parent) return fail(parent.error());
  if (is_folder) {
    const Status written = write_metadata({*parent}, op.entry);
    return written ? note(op.item, op.path, op.entry, *parent) : written;
  }
  // The folder that is kept open may be what goes now.
  if (above.empty()) folder_ = Fd();
  if (!removal && op.entry.kind == kFile) return open_file(*parent, name, op);
  if (Status removed = remove_tree(*parent, name); !removed || removal) return removed;
  if (op.entry.kind == kHardLink) return link(*parent, name, op);
  if ((op.entry.kind == kSymlink ? symlinkat(op.entry.target.c_str(), *parent, name.c_str())
                                 : mkfifoat(*parent, name.c_str(), 0600)) != 0)
    return errno_fault("create", "it");
  const Status written = write_metadata({*parent, name.c_str()}, op.entry);
  return written ? note(op.item, op.path, op.entry, *parent, name) : written;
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
  return note(op.item, op.path, op.entry, parent, name);
}

}  // namespace kith::volumes
