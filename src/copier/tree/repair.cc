#include "copier/tree/repair.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "copier/tree/file_moves.h"

namespace kith::copier {
namespace {

/// Writes only the pieces that differ or cannot be read. The time stays, so that it can be
/// repeated.
Status overwrite_file(int good, const Name& damaged) {
  const Fd file(openat(damaged.parent, damaged.name.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
  if (!file) return errno_fault("open", "it");
  const std::array times = {damaged.info.st_atim, damaged.info.st_mtim};
  Bytes right(kMaxOpData);
  Bytes found(kMaxOpData);
  for (uint64_t at = 0; std::cmp_less(at, damaged.info.st_size); at += kMaxOpData) {
    const auto got = read_at(good, right, at);
    if (!got) return fail(got.error());
    const ByteView piece = ByteView(right).first(*got);
    if (std::ranges::equal(piece,
                           ByteView(found).first(read_at(file.get(), found, at).value_or(0))))
      continue;
    if (Status written = write_at(file.get(), piece, at); !written) return written;
    if (futimens(file.get(), times.data()) != 0) return errno_fault("set", "the time");
  }
  return {};
}

/// A missing folder gets the file's owner, since its own is not known.
Status restore_missing(int good, const struct stat& info, int root, const std::string& path) {
  for (size_t slash = 0; (slash = path.find('/', slash + 1)) != std::string::npos;) {
    const auto [above, name] = split_path(path.substr(0, slash));
    const Fd parent = open_beneath(root, above);
    if (!open_folder(parent.get(), name) &&
        (mkdirat(parent.get(), name.c_str(), 0755) != 0 ||
         fchownat(parent.get(), name.c_str(), info.st_uid, info.st_gid, AT_SYMLINK_NOFOLLOW) != 0))
      return errno_fault("create the folder", name);
  }
  return copy_file(good, root, path);
}

}  // namespace

Result<Repairs> repair_files(const Root& good, const Root& damaged) {
  const auto version = [](const struct stat& info) {
    return std::tuple(S_ISREG(info.st_mode), info.st_size, info.st_mtim.tv_sec,
                      info.st_mtim.tv_nsec);
  };
  Repairs out;
  const auto repair = [&](const std::string& path, const Name& name) -> Status {
    if (!S_ISREG(name.info.st_mode)) return {};
    Finder finder(damaged);
    const auto found = finder.find(path);
    if (!found) return fail(found.error());
    const bool fits = *found ? version((*found)->info) == version(name.info) : damaged.only.empty();
    (fits ? out.restored : out.skipped).push_back(path);
    if (!fits) return {};
    const Fd file = open_file(name.parent, name.name);
    return at_path(path, *found ? overwrite_file(file.get(), **found)
                                : restore_missing(file.get(), name.info, damaged.fd.get(), path));
  };
  if (Status walked = Finder(good).walk(repair); !walked) return fail(walked.error());
  if (syncfs(damaged.fd.get()) != 0) return errno_fault("sync", "the repaired files");
  return out;
}

}  // namespace kith::copier
