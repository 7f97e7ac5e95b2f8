#include "copier/project/file_io.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>

#include "base/shell_word.h"
#include "base/size_text.h"
#include "copier/access.h"
#include "copier/parents.h"
#include "copier/tree/files.h"
#include "copier/trusted_path.h"
#include "io/standby_marker.h"

namespace kith::copier {
namespace {

using FileKind = ProjectFile::Kind;

constexpr const char* kDraftName = ".kith-new";

bool is_temporary(std::string_view name) {
  return name == kDraftName || name.ends_with(".swp") || name.ends_with('~');
}

class RootReader {
 public:
  explicit RootReader(const std::string& root) : root_(root) {}

  Status read(int parent, const std::string& name, const std::string& path) {
    struct stat info {};
    if (fstatat(parent, name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0)
      return errno == ENOENT || errno == ENOTDIR ? Status{} : errno_fault("examine", path);
    if (S_ISREG(info.st_mode)) bytes_ += static_cast<uint64_t>(info.st_size);
    if (bytes_ > kMaxProjectBytes || tree.size() >= kMaxProjectFiles)
      return fail(ErrorCode::kTooLarge, root_ + " has more than " + size_text(kMaxProjectBytes) +
                                            " or " + std::to_string(kMaxProjectFiles) +
                                            " files, which is too much for project files");
    ProjectFile& file =
        tree[path] = {FileKind::kFolder, info.st_mode & ALLPERMS, info.st_uid, info.st_gid};
    const Fd opened = S_ISDIR(info.st_mode)   ? open_folder(parent, name)
                      : S_ISREG(info.st_mode) ? open_file(parent, name)
                                              : Fd();
    if (opened) {
      auto acl = read_acl(opened.get());
      if (!acl) return fail(path + ": " + acl.error().message);
      file.acl = std::move(*acl);
    }
    if (S_ISDIR(info.st_mode)) return read_folder(opened, path);
    if (!S_ISREG(info.st_mode) && !S_ISLNK(info.st_mode))
      return fail(ErrorCode::kInvalid, path + " is a socket, pipe or device");
    file.kind = S_ISREG(info.st_mode) ? FileKind::kFile : FileKind::kLink;
    std::string text(file.kind == FileKind::kFile ? static_cast<size_t>(info.st_size) : PATH_MAX,
                     0);
    ssize_t size = -1;
    if (file.kind == FileKind::kLink)
      size = readlinkat(parent, name.c_str(), text.data(), text.size());
    else if (opened)
      size = pread(opened.get(), text.data(), text.size(), 0);
    if (size < 0) return errno_fault("read", path);
    text.resize(static_cast<size_t>(size));
    if (file.kind == FileKind::kLink && text.starts_with(kStandbyMarker))
      return fail(
          ErrorCode::kInvalid,
          path +
              " is the marker of a standby copy there. If that path is no longer data, run `rm " +
              shell_word(path) + "`");
    file.content = to_base64(as_bytes(text));
    return {};
  }

  FileTree tree;

 private:
  Status read_folder(const Fd& folder, const std::string& path) {
    if (!folder) return errno_fault("open", path);
    return each_name(folder.get(), [&](const char* inner) {
      return is_temporary(inner) ? Status{} : read(folder.get(), inner, path + "/" + inner);
    });
  }

  const std::string& root_;
  uint64_t bytes_ = 0;
};

// These return false with errno.

/// A network share may refuse owners and modes.
bool finish_file(const Fd& fd, const ProjectFile& file) {
  const auto done = [](int result) { return result == 0 || errno == EPERM || errno == ENOTSUP; };
  return fd && done(fchown(fd.get(), file.uid, file.gid)) && write_acl(fd.get(), file.acl) &&
         done(fchmod(fd.get(), file.mode)) && fsync(fd.get()) == 0;
}

bool fill_file(int parent, const char* name, int flags, const ProjectFile& file) {
  const Fd fd(openat(parent, name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC | flags, 0600));
  const std::string text = file.text();
  const auto size = static_cast<off_t>(text.size());
  // A full disk must not leave half of each version.
  if (!fd || (fallocate(fd.get(), FALLOC_FL_KEEP_SIZE, 0, size) != 0 && errno == ENOSPC))
    return false;
  return write_at(fd.get(), as_bytes(text), 0) && ftruncate(fd.get(), size) == 0 &&
         finish_file(fd, file);
}

bool make_draft(int parent, const ProjectFile& file) {
  (void)remove_tree(parent, kDraftName);
  if (file.kind == FileKind::kFile) return fill_file(parent, kDraftName, O_CREAT | O_EXCL, file);
  if (file.kind == FileKind::kFolder)
    return mkdirat(parent, kDraftName, 0700) == 0 &&
           finish_file(open_folder(parent, kDraftName), file);
  return symlinkat(file.text().c_str(), parent, kDraftName) == 0 &&
         (fchownat(parent, kDraftName, file.uid, file.gid, AT_SYMLINK_NOFOLLOW) == 0 ||
          errno == EPERM);
}

bool place_file(int parent, const std::string& name, const ProjectFile& file, Inode inode) {
  struct stat old {};
  const bool exists = fstatat(parent, name.c_str(), &old, AT_SYMLINK_NOFOLLOW) == 0;
  const bool was_folder = S_ISDIR(old.st_mode);
  const bool is_folder = file.kind == FileKind::kFolder;
  if (was_folder && is_folder) return finish_file(open_folder(parent, name), file);
  if (S_ISREG(old.st_mode) && file.kind == FileKind::kFile && inode == Inode::kSame) {
    if (fill_file(parent, name.c_str(), 0, file)) return true;
    if (errno != ETXTBSY) return false;
  }
  if (exists && (was_folder || is_folder || file.absent()) &&
      unlinkat(parent, name.c_str(), was_folder ? AT_REMOVEDIR : 0) != 0)
    return file.absent() && errno == ENOTEMPTY;  // a user's file keeps its folder
  return (file.absent() ||
          (make_draft(parent, file) && renameat(parent, kDraftName, parent, name.c_str()) == 0)) &&
         fsync(parent) == 0;
}

/// It follows no link at the last name.
Result<PathEnd> name_itself(const std::string& path) {
  auto folder = open_trusted_folder(parent_of(path));
  if (!folder) return fail(folder.error());
  return PathEnd{std::move(*folder), split_path(path).second};
}

}  // namespace

Result<FileTree> read_root(const std::string& root) {
  if (const std::string link = broken_link_in(root); !link.empty())
    return fail(ErrorCode::kInvalid, link + " is a broken link. Remove it, or mount its disk");
  const auto top = walk_trusted(root);
  if (!top && top.error().code == ErrorCode::kNotFound) return FileTree{};
  if (!top) return fail(top.error());
  RootReader reader(root);
  if (Status read = reader.read(top->parent.get(), top->name, root); !read)
    return fail(read.error());
  return std::move(reader.tree);
}

Status write_project_file(const std::string& root, const std::string& path, const ProjectFile& file,
                          Inode inode) {
  // Others may still use the target of a link that the project no longer has.
  const auto top = file.absent() && path == root ? name_itself(root) : walk_trusted(root);
  if (!top) return fail(top.error());
  const auto [folder, name] = split_path(top->name + path.substr(root.size()));
  const Fd parent = open_beneath(top->parent.get(), folder);
  return parent && place_file(parent.get(), name, file, inode) ? Status{}
                                                               : errno_fault("write", path);
}

Status keep_project_file(const std::string& root, const std::string& path,
                         const ProjectFile& file) {
  // Named after its content, so that a retry makes no second copy.
  constexpr uint64_t kIds = 100'000'000;
  const auto top = name_itself(root + ".kith-kept-" + std::to_string(file.digest() % kIds));
  if (!top) return fail(top.error());
  const auto [folder, name] = split_path(top->name + path.substr(root.size()));
  const auto parent = make_beneath(top->parent.get(), folder);
  if (!parent) return fail(parent.error());
  // It lies beside a link, whose target may be in a private folder.
  ProjectFile kept = file;
  if (const ParentFolders above = parents_of(root);
      above.contains(root + "/..") &&
      !is_guarded(parent_of(root) + "/" + top->name, above.at(root + "/..")))
    kept.mode &= ~(S_IRWXG | S_IRWXO);
  return place_file(parent->get(), name, kept, Inode::kNew) ? Status{}
                                                            : errno_fault("keep a copy of", path);
}

Fd open_project_root(const std::string& root) {
  const auto end = walk_trusted(root);
  if (!end) return Fd();
  Fd folder = open_folder(end->parent.get(), end->name);
  return folder ? std::move(folder) : open_file(end->parent.get(), end->name);
}

void sync_project_file(const std::string& path, const ProjectFile& file) {
  if (const auto end = walk_trusted(path); end && file.kind == FileKind::kFile)
    if (const Fd opened = open_file(end->parent.get(), end->name)) fsync(opened.get());
  (void)sync_folder(parent_of(path));
}

}  // namespace kith::copier
