// Reading only the changed ranges of a file misses no kind of write.

#include <doctest/doctest.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/fs.h>
#include <linux/io_uring.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstring>

#include "../skip.h"
#include "copier/tree/intake.h"
#include "io/loop.h"
#include "trees.h"

namespace kith::copier::ranges_test {
namespace {

using namespace std::chrono_literals;

constexpr off_t kPage = 4096;
constexpr off_t kSize = 12 << 20;

/// Changes one file in every way that Linux has. A way that the file system lacks does nothing.
class Writer {
 public:
  static constexpr std::array kWays = {
      "write", "store", "direct",          "aio",   "io_uring", "direct io_uring", "sendfile",
      "punch", "zero",  "copy_file_range", "clone", "truncate", "collapse",        "insert"};

  Writer(const std::string& path, const std::string& donor)
      : cached_(open(path.c_str(), O_RDWR)),
        direct_(open(path.c_str(), O_RDWR | O_DIRECT)),
        donor_(open(donor.c_str(), O_RDONLY)) {
    REQUIRE(syscall(SYS_io_setup, 1, &aio_) == 0);
  }
  ~Writer() {
    (void)syscall(SYS_io_destroy, aio_);
    munmap(map_, kSize);
  }

  void change(std::string_view way, off_t at) {
    const int fd = cached_.get();
    std::memcpy(data_.data(), random_text(data_.size(), rng_.next()).data(), data_.size());
    auto from = static_cast<off_t>(rng_.below(200)) * kPage;
    const file_clone_range clone{donor_.get(), static_cast<uint64_t>(from), data_.size(),
                                 static_cast<uint64_t>(at)};
    const off_t near_end = kSize - 1 - static_cast<off_t>(rng_.below(kChunk + kChunk / 2));
    if (way == "write") (void)!pwrite(fd, data_.data(), 20'000, at + 77);
    if (way == "store") std::memcpy(map_ + at + 77, data_.data(), 20'000);
    if (way == "direct") (void)!pwrite(direct_.get(), data_.data(), data_.size(), at);
    if (way == "aio") write_by_aio(at);
    if (way.ends_with("io_uring")) write_by_ring(way == "io_uring" ? fd : direct_.get(), at);
    if (way == "sendfile")
      (void)lseek(fd, at, SEEK_SET), (void)sendfile(fd, donor_.get(), &from, 20'000);
    if (way == "punch")
      (void)fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, at + from % 3, 16 * kPage);
    if (way == "zero") (void)fallocate(fd, FALLOC_FL_ZERO_RANGE, at + from % 3, 16 * kPage);
    if (way == "copy_file_range")
      (void)copy_file_range(donor_.get(), &from, fd, &at, data_.size(), 0);
    if (way == "clone") (void)ioctl(fd, FICLONERANGE, &clone);
    if (way == "truncate") (void)!ftruncate(fd, near_end);
    if (way == "collapse" || way == "insert")
      (void)fallocate(fd, way == "insert" ? FALLOC_FL_INSERT_RANGE : FALLOC_FL_COLLAPSE_RANGE,
                      near_end / kPage * kPage, kPage);
    if (way == "truncate" || way == "collapse")
      (void)!ftruncate(fd, kSize + static_cast<off_t>(rng_.below(3)) * 700'000);
  }
  void change_randomly() {
    const size_t way = rng_.below(rng_.chance(2, 3) ? 6 : kWays.size());
    const auto page = static_cast<off_t>(rng_.below(rng_.chance(1, 2) ? 60 : kSize / kPage - 20));
    change(kWays.at(way), kSize - (20 + page) * kPage);
  }

 private:
  void write_by_aio(off_t at) {
    iocb request{};
    request.aio_lio_opcode = IOCB_CMD_PWRITE;
    request.aio_fildes = static_cast<uint32_t>(direct_.get());
    request.aio_buf = reinterpret_cast<uintptr_t>(data_.data());
    request.aio_nbytes = data_.size();
    request.aio_offset = at;
    iocb* requests = &request;
    io_event done{};
    CHECK(syscall(SYS_io_submit, aio_, 1, &requests) == 1);
    while (syscall(SYS_io_getevents, aio_, 1, 1, &done, nullptr) != 1 && errno == EINTR) {
    }
  }

  void write_by_ring(int fd, off_t at) {
    io_uring_params setup{};
    const Fd ring(static_cast<int>(syscall(SYS_io_uring_setup, 1, &setup)));
    if (!ring) return test::skipped("io_uring is turned off");
    const auto map = [&](off_t part) {
      return mmap(nullptr, kPage, PROT_READ | PROT_WRITE, MAP_SHARED, ring.get(), part);
    };
    auto* const queue = static_cast<volatile uint32_t*>(map(IORING_OFF_SQ_RING));
    auto* const request = static_cast<io_uring_sqe*>(map(IORING_OFF_SQES));
    request->opcode = IORING_OP_WRITE;
    request->fd = fd;
    request->addr = reinterpret_cast<uintptr_t>(data_.data());
    request->len = sizeof data_;
    request->off = static_cast<uint64_t>(at);
    queue[setup.sq_off.tail / 4] = 1;
    while (queue[setup.cq_off.tail / 4] == 0)
      (void)syscall(SYS_io_uring_enter, ring.get(), 1 - queue[setup.sq_off.head / 4], 1,
                    IORING_ENTER_GETEVENTS, nullptr, 0);
    const uint32_t written = queue[(setup.cq_off.cqes + offsetof(io_uring_cqe, res)) / 4];
    CHECK(written == sizeof data_);
    munmap(const_cast<uint32_t*>(queue), kPage);
    munmap(request, kPage);
  }

  alignas(kPage) std::array<uint8_t, 8 * kPage> data_{};
  Rng rng_{5};
  Fd cached_;
  Fd direct_;
  Fd donor_;
  char* map_ = static_cast<char*>(
      mmap(nullptr, kSize, PROT_READ | PROT_WRITE, MAP_SHARED, cached_.get(), 0));
  aio_context_t aio_ = 0;
};

struct Traced : OpSink {
  bool start() {
    if (geteuid() != 0 || file_system_of(trees.source_fd.get()) != FileSystem::kTested ||
        (WriteTrace::Follow(support.trace, 1), !support.trace.fault().empty()))
      return test::skipped("this needs root, tracepoints, and TMPDIR on ext4, XFS or Btrfs"), false;
    put_file(file, random_text(kSize, 1));
    put_file(trees.outside + "/donor", random_text(1 << 20, 2));
    writer.emplace(file, trees.outside + "/donor");
    (void)pass();
    REQUIRE(changes.ranges().obstacle() == "");
    REQUIRE(changes.ranges().in_use());
    return true;
  }

  Status put(const Op& op) override {
    return op.kind == Op::Kind::kKeep ? Status{} : intake->put(op);
  }
  Status progress(int64_t bytes) override { return read += bytes, Status{}; }

  /// Gives how much it has read.
  int64_t pass(bool frozen = false) {
    intake.emplace(0, standby, trees.copy_root, trees.stage, nullptr);
    list_open_files(changes);
    (void)changes.look(trees.source_root).value();
    const Status sent = send_changes(changes, trees.source_root, *this, {.frozen = frozen});
    if (!sent && sent.error().code != ErrorCode::kUnavailable) must(sent);
    must(trees.manifest.send_pending(0, *this));
    changes.commit();
    must(intake->seal());
    REQUIRE(standby.digest() == trees.manifest.digest());
    return std::exchange(read, 0);
  }
  /// The first offset at which the copy differs; negative if there is none.
  [[nodiscard]] int64_t mismatch() const {
    const auto content = [](const std::string& path) {
      Bytes out(2 * kSize);
      out.resize(read_at(open_file(AT_FDCWD, path).get(), out, 0).value());
      return out;
    };
    const Bytes ours = content(file);
    const Bytes theirs = content(trees.copy + "/db");
    return ours == theirs ? -1 : std::ranges::mismatch(ours, theirs).in1 - ours.begin();
  }

  Trees trees;
  std::string file = trees.source + "/db";
  RangeSupport support{true, trees.top + "/off"};
  Changes changes{trees.manifest, &trees.notifier, &support};
  Manifest standby{trees.manifest.seed()};
  std::optional<Intake> intake;
  std::optional<Writer> writer;
  int64_t read = 0;
};

}  // namespace

TEST_SUITE("kernel") {
  TEST_CASE_FIXTURE(Traced, "ranges: each kind of write is found without reading the whole file") {
    if (!start()) return;
    off_t at = 7 * kPage;
    for (const std::string way : Writer::kWays)
      for (const bool frozen : {true, false}) {
        CAPTURE(way);
        writer->change(way, way == "direct" && frozen ? 0 : at += 40 * kPage);
        // A stamp that has moved with no range at all would have the whole file read.
        writer->change("direct", 8 << 20);
        CHECK(pass(frozen) < kSize);
        REQUIRE(mismatch() == -1);
      }
  }

  TEST_CASE_FIXTURE(Traced, "ranges: each image under a racing writer equals the file") {
    if (!start()) return;
    const int captures =
        std::getenv("KITH_SEEDS") != nullptr ? 4 * std::atoi(std::getenv("KITH_SEEDS")) : 40;
    int by_ranges = 0;
    Rng rng(9);
    for (int capture = 0; capture < captures; ++capture) {
      CAPTURE(capture);
      std::atomic<bool> writes = true;
      std::jthread racer([&, count = 1 + rng.below(25)] {
        for (uint64_t i = 0; i < count; ++i, std::this_thread::sleep_for(300us))
          writer->change_randomly();
        writes = false;
      });
      bool whole = false;
      while (writes) {
        if (rng.chance(1, 40)) support.trace.lose_events(true);
        (void)changes.ranges().audit(trees.source_root, read_now().mono);
        whole = pass() >= kSize || whole;
      }
      racer.join();
      if (rng.chance(1, 2)) writer->change_randomly();
      changes.confirm_all();
      by_ranges += pass(rng.chance(2, 3)) < kSize && !whole ? 1 : 0;
      REQUIRE(mismatch() == -1);
    }
    CHECK(by_ranges > captures / 4);
    changes.ranges().collect(read_now().mono + TracedFile::kLongestWrite);
    CHECK(changes.ranges().miss() == "");
    // The sums that were updated in place are those of a first reading.
    Manifest fresh(standby.seed());
    Changes all(fresh);
    OpCallback unheard;
    must(scan(all, trees.source_root, unheard));
    CHECK(fresh.digest() == standby.digest());
  }

  TEST_CASE_FIXTURE(Traced, "ranges: the audit repairs a dropped event, and turns ranges off") {
    if (!start()) return;
    for (const off_t at : {3 << 20, 9 << 20}) writer->change("write", at);
    support.trace.lose_events(false);
    writer->change("direct", 7 << 20);
    (void)pass();
    if (mismatch() == -1) {
      // Copy on write has given the blocks a new place, so the extent map has named them.
      CHECK(support.off() == "");
      return;
    }
    for (int chunk = 0; chunk < 4; ++chunk)
      REQUIRE(changes.ranges().audit(trees.source_root, read_now().mono));
    CHECK(pass() < kSize);
    CHECK(mismatch() >= 9 << 20);
    changes.ranges().collect(read_now().mono + TracedFile::kLongestWrite);
    CHECK(changes.ranges().miss().starts_with("/db had a change"));
    CHECK(pass() == kSize);
    CHECK(mismatch() == -1);
    CHECK_FALSE(changes.ranges().in_use());
    CHECK(RangeSupport(true, trees.top + "/off").off() != "");
  }

  TEST_CASE_FIXTURE(Traced, "ranges: a full buffer is noticed") {
    if (!start()) return;
    const Fd epoll(static_cast<int>(syscall(SYS_epoll_create1, 0)));
    const auto points = Tracepoints::open(epoll.get()).value();
    const Fd fd(open(file.c_str(), O_RDWR));
    struct stat info {};
    REQUIRE(fstat(fd.get(), &info) == 0);
    must(points->follow({info.st_ino}));
    const auto unheard = [](const Tracepoints::Event&) {};
    CHECK(points->drain(unheard));
    std::jthread([&] {
      cpu_set_t one{};
      CPU_SET(sched_getcpu(), &one);
      (void)sched_setaffinity(0, sizeof one, &one);
      for (off_t page = 0; page < 9000; ++page)
        (void)!pwrite(fd.get(), "x", 1, kSize + page * getpagesize());
    }).join();
    CHECK_FALSE(points->drain(unheard));
    CHECK(points->covers_all_processors());
  }
}

}  // namespace kith::copier::ranges_test
