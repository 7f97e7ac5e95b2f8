#include "volumes/tree/rechecks.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "io/loop.h"
#include "trees.h"
#include "volumes/tree/instant_image.h"

namespace kith::volumes {
namespace {

/// The file `f` has a store that the last pass missed, because it came after the stamp had moved.
struct MissedStore : Trees {
  MissedStore() {
    const Fd fd(openat(source_fd.get(), "f", O_RDWR | O_CREAT, 0600));
    REQUIRE(write_at(fd.get(), as_bytes(std::string("old")), 0));
    copy_directly();
    REQUIRE(write_at(fd.get(), as_bytes(std::string("new")), 0));
    struct stat info {};
    REQUIRE(fstat(fd.get(), &info) == 0);
    const auto before = manifest.find(0, "f");
    Manifest::Known known = *before;
    known.stamp = {info.st_ino, info.st_size, info.st_ctim.tv_sec, info.st_ctim.tv_nsec};
    manifest.put(0, "f", known, before);
    copy_directly();
    REQUIRE(*read_file(copy + "/f") == "old");
  }

  [[nodiscard]] Now after(int64_t seconds, int64_t step = 0) const {
    return {begun.mono + std::chrono::seconds(seconds), {begun.wall.ms + 1000 * (seconds + step)}};
  }

  /// Whether an image sends the store. The manifest is left as it was.
  bool finds(const Imager::Pass& how) {
    struct Data final : OpSink {
      Status put(const Op& op) override {
        bytes.append(op.bytes.begin(), op.bytes.end());
        return {};
      }
      std::string bytes;
    } data;
    struct Stopped final : InstantImager::Owner {
      Result<std::vector<std::string>> writers() override { return {}; }
      Status sleep(Duration) override { return {}; }
    } service;
    manifest.commit();
    Imager imager(manifest, {source_fd.get()});
    const Freezer freezer(top + "/frozen");
    REQUIRE(InstantImager(freezer, top).take(imager, data, service, kNever, how));
    manifest.roll_back();
    silent_changes = imager.silent_changes();
    return data.bytes == "new";
  }

  Now begun = read_now();
  Rechecks rechecks{begun};
  uint64_t silent_changes = 0;
};

}  // namespace

TEST_CASE_FIXTURE(MissedStore, "rechecks: the last round of a move finds a missed store") {
  CHECK(finds(rechecks.for_handover(after(1))));
  CHECK_FALSE(finds(rechecks.for_move(after(2))));  // the writer may still be stalled
  rechecks.commit();
  CHECK(finds(rechecks.for_handover(after(3))));
  CHECK(finds(rechecks.for_handover(after(3, 3600))));
}

TEST_CASE_FIXTURE(MissedStore, "rechecks: a file that was read after any stall costs no downtime") {
  CHECK(finds(rechecks.for_move(after(20))));
  rechecks.commit();
  CHECK_FALSE(finds(rechecks.for_move(after(21))));
  CHECK_FALSE(finds(rechecks.for_handover(after(21))));
}

TEST_CASE_FIXTURE(MissedStore, "rechecks: a standby gets a missed store, and no disk is blamed") {
  CHECK_FALSE(finds(rechecks.for_round(after(15), false)));
  rechecks.commit();
  CHECK(finds(rechecks.for_round(after(16), true)));
  CHECK(silent_changes == 0);
  CHECK(finds(rechecks.for_round(after(30), false)));
  CHECK(silent_changes == 0);
  // That round failed.
  CHECK(finds(rechecks.for_round(after(31), false)));
  rechecks.commit();
  CHECK_FALSE(finds(rechecks.for_round(after(61), false)));
  CHECK(finds(rechecks.for_round(after(62), true)));
  CHECK(silent_changes == 1);
}

TEST_CASE_FIXTURE(MissedStore, "rechecks: a store after a step back of the clock is found") {
  rechecks.restart(after(-1, 3600));
  CHECK(finds(rechecks.for_handover(after(20))));
}

}  // namespace kith::volumes
