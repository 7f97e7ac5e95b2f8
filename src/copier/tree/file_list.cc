#include "copier/tree/file_list.h"

#include <unistd.h>

#include <climits>

#include "base/escape.h"

namespace kith::copier {
namespace {

/// What tells two versions of a file or of a symbolic link apart.
Result<Entry> version_of(const std::string& path, const Name& name) {
  if (!S_ISLNK(name.info.st_mode))
    return Entry{.kind = S_ISREG(name.info.st_mode) ? Entry::Kind::kFile : Entry::Kind::kFolder,
                 .mtime_s = name.info.st_mtim.tv_sec,
                 .mtime_ns = static_cast<uint32_t>(name.info.st_mtim.tv_nsec),
                 .size = static_cast<uint64_t>(name.info.st_size)};
  std::string target(PATH_MAX, '\0');
  const ssize_t length = readlinkat(name.parent, name.name.c_str(), target.data(), target.size());
  if (length < 0) return errno_fault("read", "/" + path);
  target.resize(static_cast<size_t>(length));
  return Entry{.kind = Entry::Kind::kSymlink, .target = std::move(target)};
}

void add_unmatched(UnmatchedFiles::Some& sum, const UnmatchedFiles::Some& more) {
  if (sum.count == 0) sum.example = more.example;
  sum.count += more.count;
}

}  // namespace

Result<Bytes> FileList::next() {
  Finder finder(root_);
  Bytes piece;
  while (!pending_.empty() && piece.size() < kPiece) {
    const std::string path = std::move(pending_.back());
    pending_.pop_back();
    const auto found = finder.find(path);
    if (!found) return fail(found.error());
    if (!*found) return fail("/" + escape_controls(path) + " was removed just now");
    const Name& name = **found;
    if (S_ISDIR(name.info.st_mode)) {
      const Fd folder = open_folder(name.parent, name.name);
      if (!folder) return errno_fault("open", "/" + path);
      const auto note = [&](const std::string& inner, const Name&) {
        return pending_.push_back(inner), Status{};
      };
      if (Status listed = finder.list(folder.get(), path, note); !listed)
        return fail(listed.error());
    } else if (S_ISREG(name.info.st_mode) || S_ISLNK(name.info.st_mode)) {
      auto version = version_of(path, name);
      if (!version) return fail(version.error());
      encode({Op::Kind::kPut, 0, path, std::move(*version)}, piece);
    }
  }
  return piece;
}

void UnmatchedFiles::operator+=(const UnmatchedFiles& more) {
  add_unmatched(missing, more.missing);
  add_unmatched(changed, more.changed);
}

Result<UnmatchedFiles> match_files(const Root& root, ByteView piece) {
  constexpr size_t kLongestExample = 120;
  Finder finder(root);
  UnmatchedFiles out;
  while (!piece.empty()) {
    const auto op = piece.size() < 4 ? fail("") : take_op(piece);
    if (!op || op->kind != Op::Kind::kPut)
      return fail(ErrorCode::kInvalid, "the body is not a list of files");
    const auto name = finder.find(op->path);
    if (!name) return fail(name.error());
    const auto own = *name ? version_of(op->path, **name) : Entry{};
    if (!own) return fail(own.error());
    if (*own == op->entry) continue;
    const std::string& path = root.only.empty() ? op->path : root.only;
    add_unmatched(own->kind == op->entry.kind ? out.changed : out.missing,
                  {1, escape_controls(path.substr(0, kLongestExample))});
  }
  return out;
}

}  // namespace kith::copier
