// A capture without a pause rests on how kernels order timestamps and data: docs/design/volumes.md.
// Each of the first cases fails if one step of settling a file is left out.

#include <doctest/doctest.h>
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cstring>
#include <future>
#include <thread>

#include "../skip.h"
#include "copiers.h"
#include "trees.h"

namespace kith::copier {
namespace {

using namespace std::chrono_literals;

constexpr size_t kPage = 64 * 1024;  ///< a whole number of pages everywhere

struct Ordering : Trees {
  bool tested() const {
    const bool known = check_file_system(source_fd.get(), source, true).has_value();
    if (!known) test::skipped("set TMPDIR to a folder on ext4, XFS or Btrfs");
    return known;
  }
  Fd file(const char* name) const {
    Fd fd(openat(source_fd.get(), name, O_RDWR | O_CREAT, 0600));
    REQUIRE(write_at(fd.get(), Bytes(2 * kPage, 0), 0));
    return fd;
  }
  /// By the stamps alone.
  bool stamp_moved() {
    notifier.lose_events();
    return moved();
  }
  bool same(const std::string& name) const {
    return *read_file(source + "/" + name) == *read_file(copy + "/" + name);
  }
};

uint64_t counter_in(const std::string& path) {
  uint64_t value = 0;
  const std::string text = read_file(path).value_or("");
  std::memcpy(&value, text.data(), std::min(text.size(), sizeof value));
  return value;
}

}  // namespace

TEST_SUITE("kernel") {
  TEST_CASE_FIXTURE(Ordering, "ordering: a new mode in the tick of a reading arrives") {
    // With small inodes, a tick lasts a second.
    const TestDisk disk(source, 16, "ext4", 128);
    if (!disk.mounted()) return test::skipped("this needs root and loop devices");
    source_fd = std::move(*open_root(source));
    put_file(source + "/folder/file", "text");
    for (const std::string& path : {source + "/folder", source + "/folder/file"}) {
      CAPTURE(path);
      copy_directly();
      std::this_thread::sleep_until(
          std::chrono::ceil<std::chrono::seconds>(std::chrono::system_clock::now()) + 20ms);
      REQUIRE(chmod(path.c_str(), 0700) == 0);
      auto changed = std::async(std::launch::async, [&] {
        std::this_thread::sleep_for(400ms);
        return chmod(path.c_str(), 0710);
      });
      copy_directly();
      REQUIRE(changed.get() == 0);
      copy_directly();
      CHECK(difference(describe(source), describe(copy)) == "");
    }
  }

  TEST_CASE_FIXTURE(Ordering, "ordering: a write right after a pass moves the stamp") {
    if (!tested()) return;
    const Fd fd = file("f");
    for (uint8_t i = 0; i < 60; ++i) {
      REQUIRE(write_at(fd.get(), Bytes(1, i), 0));
      copy_directly();
      REQUIRE(write_at(fd.get(), Bytes(1, 255), 0));
      REQUIRE(stamp_moved());
    }
  }

  TEST_CASE_FIXTURE(Ordering, "ordering: a frozen pass notices a writer that was not frozen") {
    if (!tested()) return;
    struct Writer final : OpSink {
      Status put(const Op&) override {
        std::this_thread::sleep_for(30ms);  // longer than a tick of the kernel's clock
        return !fd || write_at(fd.get(), Bytes(1, 1), 0) ? Status{} : fail("cannot write");
      }
      Fd fd;
    } writer;
    writer.fd = file("f");
    REQUIRE(moved());
    const Status raced = send_changes(changes, source_root, writer, {.frozen = true});
    REQUIRE_FALSE(raced);
    CHECK(raced.error().code == ErrorCode::kUnavailable);
    writer.fd = Fd();
    REQUIRE(moved());
    CHECK(send_changes(changes, source_root, writer, {.frozen = true}));
  }

  TEST_CASE_FIXTURE(Ordering, "ordering: a second store to a mapped page moves the stamp") {
    if (!tested()) return;
    const Fd fd = file("f");
    auto* mapped =
        static_cast<volatile char*>(mmap(nullptr, kPage, PROT_WRITE, MAP_SHARED, fd.get(), 0));
    for (char i = 1; i < 20; ++i) {
      mapped[0] = i;
      REQUIRE(moved());
      copy_directly();
      REQUIRE(same("f"));
    }
    munmap(const_cast<char*>(mapped), kPage);
  }

  TEST_CASE_FIXTURE(
      Ordering,
      "ordering: a pass does not miss a write that has moved the stamp and is still under way") {
    if (!tested()) return;
    const Fd fd = file("f");
    // The write stops where it reads the second half of its buffer, until that is supplied.
    const Fd faults(static_cast<int>(syscall(SYS_userfaultfd, O_CLOEXEC)));
    uffdio_api api{UFFD_API, 0, 0};
    if (!faults || ioctl(faults.get(), UFFDIO_API, &api) != 0)
      return test::skipped("this needs userfaultfd, and root");
    auto* buffer = static_cast<char*>(
        mmap(nullptr, 2 * kPage, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
    std::memset(buffer, 1, kPage);
    uffdio_register second{
        {reinterpret_cast<uintptr_t>(buffer + kPage), kPage}, UFFDIO_REGISTER_MODE_MISSING, 0};
    REQUIRE(ioctl(faults.get(), UFFDIO_REGISTER, &second) == 0);
    auto writing =
        std::async(std::launch::async, [&] { return pwrite(fd.get(), buffer, 2 * kPage, 0); });
    uffd_msg fault{};
    REQUIRE(read(faults.get(), &fault, sizeof fault) == sizeof fault);
    auto passing = std::async(std::launch::async, [&] { copy_directly(); });
    (void)passing.wait_for(500ms);  // it should still be waiting
    const Bytes rest(kPage, 1);
    uffdio_copy supply{second.range.start, reinterpret_cast<uintptr_t>(rest.data()), kPage, 0, 0};
    REQUIRE(ioctl(faults.get(), UFFDIO_COPY, &supply) == 0);
    CHECK(writing.get() == 2 * kPage);
    passing.get();
    CHECK((stamp_moved() || same("f")));
    munmap(buffer, 2 * kPage);
  }

  TEST_CASE_FIXTURE(
      Ordering,
      "ordering: an image that a look confirms is one instant of writes, stores and renames") {
    if (!tested()) return;
    // Each number goes to these three in turn. A pass reads them in any order.
    const Fd written = file("written");
    const Fd stored = file("stored");
    auto* mapped = static_cast<volatile uint64_t*>(
        mmap(nullptr, kPage, PROT_WRITE, MAP_SHARED, stored.get(), 0));
    std::atomic<uint64_t> wanted = 0;
    std::atomic<uint64_t> done = 0;
    std::jthread writer([&](const std::stop_token& stop) {
      for (Rng rng(1); !stop.stop_requested();
           std::this_thread::sleep_for(std::chrono::microseconds(rng.below(4000)))) {
        if (done == wanted) continue;
        const uint64_t next = done + 1;
        (void)!pwrite(written.get(), &next, sizeof next, 0);
        *mapped = next;
        (void)!pwrite(Fd(openat(source_fd.get(), "draft", O_WRONLY | O_CREAT, 0600)).get(), &next,
                      sizeof next, 0);
        renameat(source_fd.get(), "draft", source_fd.get(), "renamed");
        done = next;
      }
    });
    Rng rng(2);
    for (int capture = 0; capture < 40; ++capture) {
      const uint64_t before = done;
      wanted += 1 + rng.below(12);
      do copy_directly();
      while (moved());
      const uint64_t first = counter_in(copy + "/written");
      const uint64_t last = counter_in(copy + "/renamed");
      const uint64_t between = counter_in(copy + "/stored");
      INFO("image ", capture, ": written ", first, ", stored ", between, ", renamed ", last,
           ", done before ", before);
      REQUIRE((first >= between && between >= last && first - last <= 1 && last >= before));
      while (done == before) std::this_thread::yield();
    }
    writer = {};
    munmap(const_cast<uint64_t*>(mapped), kPage);
  }
}

}  // namespace kith::copier
