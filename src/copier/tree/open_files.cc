#include "copier/tree/open_files.h"

#include <fcntl.h>

#include <cerrno>
#include <cstdlib>
#include <sstream>

#include "copier/tree/files.h"

namespace kith::copier {
namespace {

void add_descriptors(int folder, OpenFiles& out) {
  (void)each_name(folder, [&](const char* name) {
    struct stat link {};
    struct statx file {};
    // The link's mode is that of the descriptor. A file on a dead NFS server must not block.
    if (fstatat(folder, name, &link, AT_SYMLINK_NOFOLLOW) == 0 && (link.st_mode & S_IWUSR) != 0 &&
        statx(folder, name, AT_STATX_DONT_SYNC, STATX_TYPE | STATX_INO, &file) == 0 &&
        S_ISREG(file.stx_mode))
      out.writable.insert(file.stx_ino);
    return Status{};
  });
}

/// proc(5): `address perms offset dev inode pathname`
void add_mappings(const std::string& maps, OpenFiles& out) {
  std::istringstream lines(maps);
  for (std::string line; std::getline(lines, line);) {
    const size_t perms = line.find(' ') + 1;
    if (line.size() < perms + 4 || line[perms + 3] != 's') continue;
    std::istringstream fields(line.substr(perms + 4));
    std::string skipped;
    uint64_t inode = 0;
    if (!(fields >> skipped >> skipped >> inode)) continue;
    out.writable.insert(inode);
    if (line[perms + 1] == 'w') out.mapped.insert(inode);
  }
}

}  // namespace

Result<OpenFiles> open_files_of(const std::vector<int>& processes) {
  OpenFiles out;
  for (const int pid : processes) {
    const std::string process = "/proc/" + std::to_string(pid);
    // In this order, because a file is mapped before its descriptor is closed.
    if (const auto descriptors = open_root(process + "/fd"))
      add_descriptors(descriptors->get(), out);
    if (!open_file(AT_FDCWD, process + "/maps") && (errno == EACCES || errno == EPERM))
      return fail(ErrorCode::kInvalid,
                  "the copier may not see which files the containers have open. Install the "
                  "current kith-copier.service, which has CAP_SYS_PTRACE");
    add_mappings(read_file(process + "/maps").value_or(""), out);
  }
  return out;
}

Result<OpenFiles> open_files_of_host() {
  const auto proc = open_root("/proc");
  if (!proc) return fail(proc.error());
  std::vector<int> processes;
  const Status listed = each_name(proc->get(), [&](const char* name) {
    if (const int pid = std::atoi(name); pid > 0) processes.push_back(pid);
    return Status{};
  });
  return listed ? open_files_of(processes) : fail(listed.error());
}

}  // namespace kith::copier
