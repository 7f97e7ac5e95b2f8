#include "io/disk_probe.h"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>
#include <string>

namespace kith {

Result<DiskRoom> probe_disk(int folder) {
  struct statvfs disk {};
  // ext4 that has stopped after an error shows that only in the result of fsync.
  if (folder < 0 || fstatvfs(folder, &disk) != 0 || (fsync(folder) != 0 && errno != EINVAL))
    return fail(std::string("has failed: ") + std::strerror(errno));
  if ((disk.f_flag & ST_RDONLY) != 0) return fail("is read-only");
  // The kernel waits for a frozen file system before it finds that the name is too long.
  (void)unlinkat(folder, std::string(NAME_MAX + 1, '-').c_str(), AT_REMOVEDIR);
  return DiskRoom{uint64_t{disk.f_bavail} * disk.f_frsize, uint64_t{disk.f_bfree} * disk.f_frsize};
}

}  // namespace kith
