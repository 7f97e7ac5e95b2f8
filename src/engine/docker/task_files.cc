#include "engine/docker/task_files.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

namespace kith {
namespace {

namespace fs = std::filesystem;

tl::unexpected<Error> failed(const std::string& path, const char* what) {
  return fail(ErrorCode::kUnavailable,
              path + ": cannot " + std::string(what) + ": " + std::strerror(errno));
}

bool in_memory(const fs::path& path) {
  struct statfs on {};
  if (::statfs(path.c_str(), &on) != 0) return false;
  const auto type = static_cast<uint32_t>(on.f_type);
  return type == TMPFS_MAGIC || type == RAMFS_MAGIC;
}

/// The label that the `z` option of a bind gives. That option exists only for binds that create a
/// missing source, which would defeat a lease's gate file.
bool label_for_containers(int fd) {
  constexpr std::string_view kLabel = "system_u:object_r:container_file_t:s0";
  return ::fsetxattr(fd, "security.selinux", kLabel.data(), kLabel.size(), 0) == 0;
}

Status write_file(const std::string& path, const TaskFile& file, const FileAccess& access) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (fd < 0) return failed(path, "make");
  ByteView rest = file.data;
  bool good = true;
  while (good && !rest.empty()) {
    const ssize_t written = ::write(fd, rest.data(), rest.size());
    if (written < 0 && errno == EINTR) continue;
    good = written > 0;
    if (good) rest = rest.subspan(static_cast<size_t>(written));
  }
  // The owner first: a change of owner clears bits of the mode.
  good = good && ::fchown(fd, access.root_uid + file.uid, access.root_gid + file.gid) == 0 &&
         ::fchmod(fd, file.mode) == 0;
  Status out = good ? Status{} : Status{failed(path, "write")};
  if (good && access.selinux && !label_for_containers(fd))
    out = failed(path, "set the SELinux type container_file_t (install container-selinux)");
  ::close(fd);
  return out;
}

/// As kith makes them: whatever a label says goes into a path.
bool is_task_id(std::string_view id) {
  constexpr size_t kLength = 25;
  return id.size() == kLength && std::ranges::all_of(id, [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
         });
}

}  // namespace

std::string task_files_dir(const std::string& preferred, const char* runtime_dirs) {
  const fs::path path = preferred;
  if (runtime_dirs == nullptr || in_memory(path) || in_memory(path.parent_path())) return preferred;
  const fs::path first(std::string(runtime_dirs, std::strcspn(runtime_dirs, ":")));
  return in_memory(first) ? (first / path.filename()).string() : preferred;
}

Status TaskFiles::prepare() const {
  if (dir_.empty())
    return fail(ErrorCode::kUnavailable, "there is no directory for secrets and configs");
  if (::mkdir(dir_.c_str(), 0700) != 0 && errno != EEXIST) return failed(dir_, "make");
  struct stat is {};
  if (::lstat(dir_.c_str(), &is) != 0) return failed(dir_, "look at");
  if (!S_ISDIR(is.st_mode) || is.st_uid != ::geteuid() || (is.st_mode & 0077) != 0)
    return fail(ErrorCode::kUnavailable,
                dir_ + ": is not a directory that only this agent can use; move it away");
  if (!in_memory(dir_) &&
      ::mount("tmpfs", dir_.c_str(), "tmpfs", MS_NOSUID | MS_NODEV, "mode=0700") != 0)
    return failed(dir_, "mount a tmpfs (or put api.socket below /run, which is one)");
  return {};
}

Result<std::vector<PlacedFile>> TaskFiles::place(const std::string& task_id,
                                                 const std::vector<TaskFile>& files,
                                                 const FileAccess& access) const {
  std::vector<PlacedFile> out;
  if (files.empty()) return out;
  if (!is_task_id(task_id)) return fail(ErrorCode::kInvalid, "'" + task_id + "' is not a task ID");
  if (auto ready = prepare(); !ready) return fail(ready.error());
  remove(task_id);
  const std::string folder = dir_ + "/" + task_id;
  if (::mkdir(folder.c_str(), 0700) != 0) return failed(folder, "make");
  for (const TaskFile& file : files) {
    const std::string path = folder + "/" + std::to_string(out.size());
    if (auto written = write_file(path, file, access); !written) {
      remove(task_id);
      return fail(written.error());
    }
    out.push_back({path, file.path});
  }
  return out;
}

void TaskFiles::remove(const std::string& task_id) const {
  if (dir_.empty() || !is_task_id(task_id)) return;
  std::error_code ignored;
  fs::remove_all(dir_ + "/" + task_id, ignored);
}

void TaskFiles::keep_only(const std::set<std::string>& task_ids) const {
  if (dir_.empty()) return;
  std::error_code error;
  std::vector<std::string> others;
  for (fs::directory_iterator at(dir_, error), end; !error && at != end; at.increment(error))
    if (const std::string name = at->path().filename().string(); !task_ids.contains(name))
      others.push_back(name);
  for (const std::string& name : others) remove(name);
}

void TaskFiles::dismantle() const {
  if (dir_.empty()) return;
  // It may be no mount, and this agent may have no right to any; rmdir refuses what is in use.
  (void)::umount2(dir_.c_str(), UMOUNT_NOFOLLOW);
  (void)::rmdir(dir_.c_str());
}

}  // namespace kith
