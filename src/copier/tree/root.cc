#include "copier/tree/root.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>

#include "base/escape.h"
#include "base/hash.h"
#include "io/standby_marker.h"
#include "state/data_jobs.h"

namespace kith::copier {
namespace {

/// Leaves only what changes with the folder's own owner and mode.
void steady_times(struct stat& info) {
  constexpr uint64_t kSecond = 1'000'000'000;
  const uint64_t metadata = hash_combine(hash_combine(info.st_mode, info.st_uid), info.st_gid);
  info.st_size = 0;
  info.st_mtim = {kSharedFolderTime, 0};
  info.st_ctim = {kSharedFolderTime, static_cast<int32_t>(metadata % kSecond)};
}

}  // namespace

bool is_work_folder(std::string_view name) {
  return name.starts_with(kRestoreFolder) || name.starts_with(kCheckpointMark) ||
         name.starts_with(kStandbyFolder);
}

bool is_beside_data(std::string_view name) {
  return is_work_folder(name) || name.ends_with(".kith-copy") ||
         name.ends_with(".kith-copy-stage") || name.find(".kith-kept-") != std::string_view::npos;
}

bool is_selected(const Selection& selection, const std::string& path) {
  const std::string below = path + "/";
  for (auto at = selection.lower_bound(below);
       at != selection.end() && at->first.starts_with(below); ++at)
    if (at->second) return true;
  return replaces(selection, path);
}

bool Root::selects(const std::string& path) const {
  if (selection.empty() || path.empty()) return true;
  for (std::string at = path; !at.empty(); at = split_path(at).first)
    if (const auto [above, name] = split_path(at); is_beside_data(name) && shares(above))
      return false;
  return is_selected(selection, "/" + path);
}

Result<Root> open_tree(const std::string& path) {
  struct stat info {};
  const bool file = stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode);
  auto fd = open_root(file ? parent_of(path) : path);
  if (!fd) return fail(fd.error());
  return Root{std::move(*fd), file ? split_path(path).second : "", file};
}

bool Name::born_after(int64_t ctime_s, int64_t ctime_ns) const {
  struct statx more {};
  return statx(parent, name.c_str(), AT_SYMLINK_NOFOLLOW, STATX_BTIME, &more) == 0 &&
         (more.stx_mask & STATX_BTIME) != 0 &&
         std::pair<int64_t, int64_t>(more.stx_btime.tv_sec, more.stx_btime.tv_nsec) >
             std::pair(ctime_s, ctime_ns);
}

bool vanished() {
  return errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == ENXIO;
}

bool disk_failed() {
  return errno == EIO || errno == EBADMSG || errno == EUCLEAN;
}

int64_t data_bytes(const struct stat& info) {
  return std::min<int64_t>(info.st_size, int64_t{info.st_blocks} * 512);
}

Finder::Finder(const Root& root) : root_(root) {
  (void)fstat(root.disk(), &top_);
}

Result<std::optional<Name>> Finder::find(const std::string& path) {
  if (path.empty()) {
    Name top{root_.fd.get(), "."};
    if (!root_.only.empty())
      top.info.st_mode = S_IFDIR | 0700, top.info.st_ino = 1;
    else if (fstat(top.parent, &top.info) != 0)
      return errno_fault("examine", "the top folder");
    if (root_.shares(path) && !root_.real_times) steady_times(top.info);
    return std::optional(top);
  }
  const std::string above = split_path(path).first;
  if (above.empty()) return child(root_.fd.get(), path);
  if (!open_ || open_path_ != above) {
    open_ = open_beneath(root_.fd.get(), open_path_ = above);
    if (!open_ && !vanished()) return errno_fault("open", "/" + above);
  }
  return open_ ? child(open_.get(), path) : std::optional<Name>();
}

Result<std::optional<Name>> Finder::child(int folder, const std::string& path) const {
  const bool single = !root_.only.empty();
  if ((single && path != kSingleName) || (root_.omits && root_.omits(path)) || !root_.selects(path))
    return std::optional<Name>();
  Name found{folder, single ? root_.only : split_path(path).second};
  const struct stat& info = found.info;
  const bool there =
      fstatat(folder, found.name.c_str(), &found.info, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT) == 0;
  if (!there && !vanished()) return errno_fault("examine", "/" + path);
  const bool other = root_.held && (info.st_ino != top_.st_ino || info.st_dev != top_.st_dev);
  if (root_.required && (!there || !S_ISREG(info.st_mode) || other))
    return fail("the file " + escape_controls(root_.only) + " was removed");
  if (!there || S_ISSOCK(info.st_mode) || S_ISBLK(info.st_mode) ||
      (S_ISCHR(info.st_mode) && info.st_rdev != 0) ||
      (S_ISDIR(info.st_mode) && is_work_folder(found.name)))
    return std::optional<Name>();
  if (root_.shares(path)) {
    // The next host has a folder there, for the items in it.
    if (!S_ISDIR(info.st_mode)) return std::optional<Name>();
    if (!root_.real_times) steady_times(found.info);
  }
  if (path.size() > kMaxPath || std::cmp_greater_equal(std::ranges::count(path, '/'), kMaxDepth))
    return fail(ErrorCode::kInvalid,
                escape_controls("/" + path.substr(0, 200)) +
                    "... is more than 256 folders deep, or longer than 16 KiB");
  if (S_ISDIR(info.st_mode) && info.st_dev != top_.st_dev && !root_.crosses)
    return fail(ErrorCode::kInvalid,
                escape_controls("/" + path) +
                    " is another file system, mounted inside it; kith copies only one");
  return std::optional(std::move(found));
}

Status Finder::list(int folder, const std::string& path, const Visit& visit) const {
  const auto one = [&](const char* name) -> Status {
    const std::string inner = join_path(path, name);
    const auto found = child(folder, inner);
    if (!found) return fail(found.error());
    return *found ? visit(inner, **found) : Status{};
  };
  const Status listed = root_.only.empty() ? each_name(folder, one) : one(kSingleName);
  struct stat info {};
  const bool removed = !listed && listed.error().code == ErrorCode::kNotFound && !path.empty() &&
                       fstat(folder, &info) == 0 && info.st_nlink == 0;
  return removed ? Status{} : listed;
}

Status Finder::walk(const Visit& visit) const {
  const Visit descend = [&](const std::string& path, const Name& name) -> Status {
    if (Status seen = visit(path, name); !seen || !S_ISDIR(name.info.st_mode)) return seen;
    const Fd inner = open_folder(name.parent, name.name);
    if (!inner) return vanished() ? Status{} : errno_fault("open", "/" + path);
    return list(inner.get(), path, descend);
  };
  return list(root_.fd.get(), "", descend);
}

void TreeSize::add(const std::string& path, const struct stat& info) {
  ++names;
  files += S_ISDIR(info.st_mode) ? 0 : 1;
  const timespec& ctime = info.st_ctim;
  stamps += hash_of(as_bytes(path),
                    hash_combine(hash_combine(info.st_ino, static_cast<uint64_t>(ctime.tv_sec)),
                                 static_cast<uint64_t>(ctime.tv_nsec)));
  if (!S_ISREG(info.st_mode)) return;
  bytes += info.st_size;
  allocated += data_bytes(info) / static_cast<int64_t>(std::max<nlink_t>(info.st_nlink, 1));
  written = std::max(
      written, WallTime{std::clamp<int64_t>(info.st_mtim.tv_sec, 0, int64_t{1} << 40) * 1000});
}

Result<TreeSize> measure(const Root& root) {
  TreeSize size;
  const Status walked = Finder(root).walk([&](const std::string& path, const Name& name) {
    return size.add(path, name.info), Status{};
  });
  return walked ? Result<TreeSize>(size) : fail(walked.error());
}

Result<TreeSize> measure(const std::string& path) {
  const auto root = open_tree(path);
  return root ? measure(*root) : fail(root.error());
}

}  // namespace kith::copier
