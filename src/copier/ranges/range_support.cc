#include "copier/ranges/range_support.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <array>

#include "copier/ranges/extent_map.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

std::string kernel_release() {
  return read_file("/proc/sys/kernel/osrelease").value_or("unknown");
}

/// kInvalid: trying again is of no use.
Status test_ranges(WriteTrace& trace, int folder, dev_t device) {
  constexpr size_t kPiece = 64 << 10;  // a whole number of pages and blocks everywhere
  constexpr size_t kSize = 8 * kPiece;
  const Fd file(openat(folder, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  const int fd = file.get();
  struct stat info {};
  if (!file || fstat(fd, &info) != 0) return errno_fault("create", "a file for the self-test");
  if (info.st_dev != device) return fail("the file is mounted from another file system");
  WriteTrace::Follow follow(trace, info.st_ino);
  if (const std::string fault = trace.fault(); !fault.empty()) return fail(fault);
  struct alignas(kPiece) Piece : std::array<uint8_t, kPiece> {};
  const auto piece = std::make_unique<Piece>();
  // Random, so that it is not compressed. The kernel does the store, and so raises no SIGBUS.
  const auto fill = [](void* to) { return getrandom(to, kPiece, 0) == ssize_t{kPiece}; };
  const auto write = [&](size_t at) { return fill(piece->data()) && write_at(fd, *piece, at); };
  const auto store = [&](size_t at) {
    void* const map = mmap(nullptr, kPiece, PROT_WRITE, MAP_SHARED, fd, static_cast<off_t>(at));
    const bool stored = map != MAP_FAILED && fill(map);
    return munmap(map, kPiece) == 0 && stored;
  };
  const auto write_directly = [&](size_t at) {
    return (void)fcntl(fd, F_SETFL, O_DIRECT), write(at);
  };
  const auto punch = [&](size_t at) {
    return fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(at),
                     kPiece) == 0;
  };
  struct Trial {
    const char* name;
    std::function<bool(size_t)> change;
    size_t at;
    bool by_extents = false;
  };
  const std::vector<Trial> trials = {{"a write", write, kPiece},
                                     {"a second write", write, kPiece},
                                     {"a store to a mapping", store, 3 * kPiece},
                                     {"a direct write", write_directly, 0},
                                     {"a direct write", write_directly, 5 * kPiece},
                                     {"a new hole", punch, 6 * kPiece, true}};
  for (size_t at = 0; at < kSize; at += kPiece)
    if (!write(at)) return errno_fault("write", "a file for the self-test");
  ExtentMap extents;
  for (const Trial& trial : trials) {
    if (Status flushed = flush_pages(fd); !flushed) return flushed;
    (void)follow.take(), (void)extents.update(fd, kSize);
    if (!trial.change(trial.at)) return errno_fault("test", trial.name);
    WriteTrace::Writes writes = follow.take();
    writes.done.add(writes.under_way);
    const BlockSet seen = trial.by_extents ? extents.update(fd, kSize) : writes.done;
    if (seen.all || !seen.has(trial.at) || !seen.has(trial.at + kPiece - 1))
      return fail(seen.all ? ErrorCode::kFailed : ErrorCode::kInvalid,
                  std::string("the kernel did not report ") + trial.name + " in the self-test");
  }
  return {};
}

}  // namespace

RangeSupport::RangeSupport(bool wanted, std::string marker)
    : wanted_(wanted),
      marker_(std::move(marker)),
      missed_(read_file(marker_).value_or("") == kernel_release()) {}

Status RangeSupport::check(int folder, int file) {
  constexpr Duration kRetry = std::chrono::minutes(5);
  if (const std::string why = off(); !why.empty()) return fail(why);
  if (file_system_of(file) != FileSystem::kTested)
    return fail("only ext4, XFS and Btrfs report changed ranges");
  if (int flags = 0;
      ioctl(file, FS_IOC_GETFLAGS, &flags) == 0 && (flags & (FS_JOURNAL_DATA_FL | FS_DAX_FL)) != 0)
    return fail("a file has the attribute j or x");
  struct stat info {};
  struct statvfs disk {};
  if (fstat(file, &info) != 0 || fstatvfs(file, &disk) != 0)
    return errno_fault("examine", "a file");
  const uint64_t id = disk.f_fsid + info.st_dev;
  std::unique_lock lock(mutex_);
  if (verdicts_.contains(id) && read_now().mono < verdicts_[id].until) return verdicts_[id].passed;
  lock.unlock();  // that disk may hang
  Status passed = test_ranges(trace, folder, info.st_dev);
  const bool final = passed || passed.error().code == ErrorCode::kInvalid;
  lock.lock();
  verdicts_[id] = {passed, final ? kNever : read_now().mono + kRetry};
  return passed;
}

std::string RangeSupport::off() const {
  const std::lock_guard lock(mutex_);
  if (!wanted_) return "volumes.ranges is off";
  return missed_ ? "this kernel has failed to report a write. To try again, remove " + marker_ +
                       " and restart kith"
                 : "";
}

void RangeSupport::turn_off() {
  if (const std::lock_guard lock(mutex_); std::exchange(missed_, true)) return;
  (void)replace_file(marker_, kernel_release());
}

void await_writes(int fd) {
  // ext4 and Btrfs take the file's lock for the first, and XFS for the second.
  (void)lseek(fd, 0, SEEK_DATA);
  uint8_t none = 0;
  (void)!pread(fd, &none, 1, static_cast<off_t>(kMaxFileSize));
}

Status flush_pages(int fd) {
  // A disk that has turned read-only flushes nothing, and its last writes must still be read.
  if (sync_file_range(
          fd, 0, 0,
          SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) != 0 &&
      errno != EROFS)
    return errno_fault("flush", "it");
  return {};
}

}  // namespace kith::copier
