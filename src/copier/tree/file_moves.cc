#include "copier/tree/file_moves.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "copier/tree/file_reader.h"
#include "copier/tree/metadata.h"
#include "copier/tree/root.h"

namespace kith::copier {

Status copy_range(int from, int to, uint64_t offset, uint64_t length) {
  struct stat info {};
  if (fstat(from, &info) != 0) return errno_fault("examine", "a file");
  const bool sparse = may_skip_holes(from, info);
  Holes holes(from);
  const uint64_t end = std::min(offset + length, static_cast<uint64_t>(info.st_size));
  Bytes buffer(static_cast<size_t>(std::min<uint64_t>(kMaxOpData, length)));
  for (; offset < end; offset += buffer.size()) {
    const auto piece = std::span(buffer).first(
        static_cast<size_t>(std::min<uint64_t>(buffer.size(), end - offset)));
    if (sparse && holes.cover(offset, piece.size())) continue;
    const auto got = read_at(from, piece, offset);
    if (!got) return fail(got.error());
    if (std::ranges::any_of(piece.first(*got), std::identity()))
      if (Status written = write_at(to, piece.first(*got), offset); !written) return written;
  }
  return {};
}

Status copy_file(int from, int root, const std::string& path) {
  constexpr const char* kPart = ".kith-part";
  const auto [above, name] = split_path(path);
  const auto parent = make_beneath(root, above);
  if (!parent) return fail(parent.error());
  struct stat info {};
  const auto entry =
      fstat(from, &info) == 0 ? read_entry({from}, info) : errno_fault("examine", path);
  if (!entry) return fail(entry.error());
  const Fd to(
      openat(parent->get(), kPart, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  Status done = to && ftruncate(to.get(), info.st_size) == 0 ? Status{} : errno_fault("copy", path);
  if (done && ioctl(to.get(), FICLONE, from) != 0)
    done = copy_range(from, to.get(), 0, entry->size);
  if (std::string refused; done) done = write_metadata({to.get()}, *entry, &refused);
  if (done) done = move_file(parent->get(), kPart, parent->get(), name);
  if (!done) unlinkat(parent->get(), kPart, 0);
  return done;
}

Status link_file(int from, int root, const std::string& path) {
  const auto [above, name] = split_path(path);
  const auto parent = make_beneath(root, above);
  if (!parent) return fail(parent.error());
  const std::string source = "/proc/self/fd/" + std::to_string(from);
  return linkat(AT_FDCWD, source.c_str(), parent->get(), name.c_str(), AT_SYMLINK_FOLLOW) == 0
             ? Status{}
             : copy_file(from, root, path);
}

Status move_file(int parent, const std::string& name, int root, const std::string& path) {
  const std::string last = split_path(path).second;
  const auto folder = make_beneath(root, split_path(path).first);
  if (!folder) return fail(folder.error());
  // Renaming onto another name of the same file would do nothing. Any other is replaced at once.
  if (struct stat old{}; fstatat(folder->get(), last.c_str(), &old, AT_SYMLINK_NOFOLLOW) == 0 &&
                         (S_ISDIR(old.st_mode) || old.st_nlink > 1))
    if (Status removed = remove_tree(folder->get(), last); !removed) return removed;
  if (renameat(parent, name.c_str(), folder->get(), last.c_str()) == 0) return {};
  if (errno != EXDEV) return errno_fault("rename a file to", "/" + path);
  // The tree is a Btrfs subvolume, or has a quota of its own.
  if (Status copied = copy_file(open_file(parent, name).get(), root, path); !copied) return copied;
  return fsync(open_file(folder->get(), last).get()) == 0 && unlinkat(parent, name.c_str(), 0) == 0
             ? Status{}
             : errno_fault("move", "/" + path);
}

Status move_files(const std::string& from, int root) {
  const auto source = open_tree(from);
  if (!source) return source.error().code == ErrorCode::kNotFound ? Status{} : fail(source.error());
  const Finder finder(*source);
  const Finder::Visit move = [&](const std::string& path, const Name& name) -> Status {
    if (!S_ISDIR(name.info.st_mode)) return move_file(name.parent, name.name, root, path);
    if (const Fd above = open_beneath(root, split_path(path).first);
        above && renameat2(name.parent, name.name.c_str(), above.get(), name.name.c_str(),
                           RENAME_NOREPLACE) == 0)
      return {};
    const Fd inner = open_folder(name.parent, name.name);
    if (!inner) return errno_fault("open", "/" + path);
    if (Status moved = finder.list(inner.get(), path, move); !moved) return moved;
    return unlinkat(name.parent, name.name.c_str(), AT_REMOVEDIR) == 0
               ? Status{}
               : errno_fault("remove", "/" + path);
  };
  return finder.list(source->fd.get(), "", move);
}

Fd open_file_beneath(int root, const std::string& path) {
  const auto [above, name] = split_path(path);
  const Fd parent = open_beneath(root, above);
  Fd file = parent ? open_file(parent.get(), name) : Fd();
  struct stat info {};
  if (!file || (fstat(file.get(), &info) == 0 && S_ISREG(info.st_mode))) return file;
  errno = ENOENT;
  return Fd();
}

Result<Fd> private_folder(const std::string& above, const std::string& name) {
  if (mkdir(above.c_str(), 0700) != 0 && errno != EEXIST) return errno_fault("create", above);
  const Fd top = open_folder(AT_FDCWD, above);
  return top ? make_beneath(top.get(), name) : errno_fault("open", above);
}

}  // namespace kith::copier
