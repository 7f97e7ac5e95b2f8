// Checkpoints that leave files at rest in place.

#include <doctest/doctest.h>
#include <sys/mount.h>
#include <sys/xattr.h>

#include "copier/checkpoint/busy_files.h"
#include "copier/checkpoint/checkpoint_store.h"
#include "copier/checkpoint/checkpoint_view.h"
#include "copier/jobs.h"
#include "counter.h"

namespace kith::copier::checkpoint_view_test {
namespace {

namespace fs = std::filesystem;
using doctest::Contains;
using enum DataJob::Kind;

constexpr size_t kPhoto = 1 << 20;
constexpr int64_t kSize = kPhoto;

/// A folder with photos at rest.
struct Album {
  Album() {
    for (const char* name : {"a", "2026/b", "2026/c"})
      put_file(path(name), random_text(kPhoto, ++seed));
    fs::create_hard_link(path("a"), path("2026/link"));
    put_file(path("note"), "small");
    settle();
  }
  ~Album() { (void)answer_data_job(*host.copier, {0, kDrop}); }

  /// What changes within a checkpoint's first millisecond counts as busy.
  static void settle() { usleep(20'000); }
  [[nodiscard]] bool has_views(ViewKind least = ViewKind::kEager) const {
    return (file_system_of(trees.source_fd.get()) == FileSystem::kTested &&
            probe_view(trees.outside, trees.source_fd.get()) >= least) ||
           (test::skipped("this needs root, overlayfs, and TMPDIR on ext4, XFS or Btrfs"), false);
  }
  [[nodiscard]] std::string path(const std::string& name) const {
    return trees.source + "/" + name;
  }

  Checkpoint take() {
    settle();
    const DataJobEnd end = answer_data_job(*host.copier, job);
    REQUIRE(end.error.message == "");
    if (!end.checkpoint.trees.empty()) view = end.checkpoint.trees[0].path;
    return end.checkpoint;
  }
  doctest::String release() {
    DataJob order = job;
    order.kind = kRelease;
    return answer_data_job(*host.copier, order).error.message.c_str();
  }
  int64_t room_taken() {
    int64_t bytes = 0;
    for (const WorkSpace& one : answer_data_job(*host.copier, {0, kMeasure}).work)
      if (one.kind == WorkSpace::Kind::kCheckpoint && one.name == "album") bytes += one.bytes;
    return bytes;
  }
  [[nodiscard]] FileStamp seen(const std::string& name) const {
    struct stat info {};
    REQUIRE(lstat((view + "/" + name).c_str(), &info) == 0);
    return stamp_of(info);
  }

  Trees trees;
  Freezer freezer{trees.top};
  TestHost host{trees.top + "/a", freezer};
  DataJob job{.name = "album", .trees = {{{StorageItem::Kind::kPath, trees.source}}}};
  uint64_t seed = 0;
  std::string view;
};

}  // namespace

TEST_CASE_FIXTURE(Album,
                  "view: it shows the instant's names, and takes no room for files at rest") {
  if (!has_views()) return;
  const Description instant = describe(trees.source);
  const int64_t read = bytes_read();
  CHECK(take().trees.at(0).bytes == 3 * kPhoto + 5);
  CHECK(bytes_read() - read < kPhoto / 2);
  CHECK(room_taken() > 0);
  CHECK(room_taken() < kPhoto / 2);
  put_file(path("2026/later"), random_text(kPhoto, 9));
  put_file(path("note"), "later");
  CHECK(difference(instant, describe(view)) == "");
  const FileStamp unchanged = seen("2026/b");
  const FileStamp changed = seen("2026/c");
  CHECK(release() == "");
  CHECK_FALSE(fs::exists(view));

  // restic reads a file again only if its inode or a time has changed.
  const auto written = fs::last_write_time(path("2026/c"));
  put_file(path("2026/c"), "other");
  fs::last_write_time(path("2026/c"), written);
  (void)take();
  CHECK(difference(describe(trees.source), describe(view)) == "");
  CHECK(seen("2026/b") == unchanged);
  CHECK(seen("2026/c") != changed);
  host.restart();
  CHECK_FALSE(fs::exists(view));
}

TEST_CASE_FIXTURE(Album,
                  "view: a tree with layers of overlayfs is copied whole, with their marks") {
  if (!has_views()) return;
  (void)take();
  CHECK(release() == "");
  const auto mark = [&](const std::string& name, const char* attribute) {
    REQUIRE(setxattr(path(name).c_str(), attribute, "y", 1, 0) == 0);
  };
  SUBCASE("a whiteout") REQUIRE(mknod(path("2026/deleted").c_str(), S_IFCHR, 0) == 0);
  SUBCASE("an opaque folder") mark("2026", "trusted.overlay.opaque");
  SUBCASE("the top folder") mark("", "trusted.overlay.impure");
  mark("note", "trusted.overlay.metacopy");
  for (int run = 0; run < 2; ++run) {
    (void)take();
    CHECK(difference(describe(trees.source), describe(view)) == "");
    CHECK(release() == "");
  }
}

TEST_CASE_FIXTURE(Album, "view: any change to a file at rest spoils the upload") {
  if (!has_views()) return;
  std::optional<Mapping> mapped;
  std::function<void()> change;
  SUBCASE("a write that keeps the size and the time") {
    change = [&] {
      const auto written = fs::last_write_time(path("2026/b"));
      put_file(path("2026/b"), "x");
      fs::last_write_time(path("2026/b"), written);
    };
  }
  SUBCASE("a store to a page that was dirty before") {
    mapped.emplace(path("2026/b")).store('x');
    change = [&] { mapped->store('y'); };
  }
  SUBCASE("a removal") {
    change = [&] { fs::remove(path("2026/b")); };
  }
  SUBCASE("a replacement") {
    change = [&] { put_file(path("new"), "x"), fs::rename(path("new"), path("2026/b")); };
  }
  SUBCASE("its folder is away for a while") {
    change = [&] {
      fs::rename(path("2026"), path("away")), fs::rename(path("away"), path("2026"));
    };
  }
  (void)take();
  change();
  CHECK(release() == Contains("/2026/b"));
  job.copying = Copying::kRecent;
  (void)take();
  const Description instant = describe(trees.source);
  put_file(path("2026/c"), "it is copied now");
  CHECK(difference(instant, describe(view)) == "");
  CHECK(release() == "");
}

TEST_CASE_FIXTURE(Album, "view: a source or a checkpoint that has gone is never confirmed") {
  if (!has_views()) return;
  (void)take();
  fs::rename(trees.source, trees.source + "-moved");
  CHECK(release() == Contains("was moved or replaced"));
  (void)answer_data_job(*host.copier, {0, kDrop});
  CHECK(release() == Contains("was removed during the upload"));
}

TEST_CASE_FIXTURE(Album, "view: the second attempt needs nothing of the source") {
  if (!has_views(ViewKind::kLazy)) return;
  (void)take();
  const FileStamp first = seen("2026/c");
  put_file(path("2026/b"), "busy");
  CHECK(release() != "");
  job.copying = Copying::kChanged;
  CHECK(take().detached);
  fs::remove(path("2026/c"));
  CHECK(seen("2026/c") == first);
  CHECK(read_file(view + "/2026/b").value().starts_with("busy"));
  CHECK_FALSE(read_file(view + "/a"));
  CHECK(release() == "");
}

TEST_CASE_FIXTURE(Album, "view: it never shows what lies under a mount") {
  if (!has_views()) return;
  const TestDisk own_mounts(trees.top + "/disk", 0);
  put_file(trees.outside + "/b", random_text(kPhoto, 9));
  REQUIRE(mount(trees.outside.c_str(), path("2026").c_str(), nullptr, MS_BIND, nullptr) == 0);
  (void)take();
  CHECK(read_file(view + "/2026/b").value() == random_text(kPhoto, 9));
  umount(path("2026").c_str());
}

TEST_CASE_FIXTURE(Album, "view: copies and stubs turn into each other") {
  if (!has_views()) return;
  for (const Copying copying :
       {Copying::kBusy, Copying::kAll, Copying::kBusy, Copying::kAllThatFit}) {
    job.copying = copying;
    (void)take();
    CHECK(difference(describe(trees.source), describe(view)) == "");
    CHECK((room_taken() > 3 * static_cast<int64_t>(kPhoto)) == (copying != Copying::kBusy));
    CHECK(release() == "");
  }
  CHECK(room_taken() == 0);
  // Without its manifest, a copy must not take stubs for files.
  job.copying = Copying::kBusy;
  (void)take();
  fs::remove(checkpoint_entry(checkpoint_folder(*host.copier, "album"), job.trees[0]) +
             "/manifest");
  job.copying = Copying::kAll;
  (void)take();
  CHECK(difference(describe(trees.source), describe(view)) == "");
}

TEST_CASE_FIXTURE(Album, "checkpoint: it lacks what is excluded, and the repository") {
  put_file(path("backups/keys/abc"), "ours");
  put_file(path("laptop/keys/def"), "another repository");
  (void)take();
  CHECK(fs::exists(view + "/2026/b"));
  job.keys = {"abc"};
  job.trees[0].excluded = {"**/b", "no?e"};
  const Checkpoint made = take();
  CHECK(made.left_out.at({StorageItem::Kind::kPath, path("backups")}) == "it is the repository");
  CHECK(made.trees.at(0).files == 4);
  for (const char* name : {"/2026/b", "/note", "/backups"}) CHECK_FALSE(fs::exists(view + name));
  CHECK(fs::exists(view + "/laptop/keys/def"));
  put_file(path("backups/config"), "ours");
  CHECK(answer_data_job(*host.copier, {0, kStage, "back", made.trees}).error.message.c_str() ==
        Contains("holds a restic repository in backups"));
  job.trees[0].live = true;
  CHECK(take().trees.at(0).excluded.back() == "backups");
  job.trees = {{{StorageItem::Kind::kPath, path("backups")}}};
  CHECK(take().left_out.at(job.trees[0].item) == "it holds the repository");
}

TEST_CASE_FIXTURE(Album, "checkpoint: a database whose log is not mounted is a gap") {
  const CountingChild idle({});
  if (!idle.runs()) return;
  put_file(path("app.db"), std::string("SQLite format 3\0\x10\0\2\2", 20));
  host.run_container(idle.id, idle.pid, trees.source);
  CHECK(take().gaps.empty());
  host.run_container(idle.id, idle.pid, path("app.db"));
  CHECK(take().gaps.size() == 1);
  job.trees = {{{StorageItem::Kind::kPath, path("app.db")}}};
  CHECK(take().gaps.at(0).c_str() == Contains("WAL mode"));
}

TEST_CASE_FIXTURE(Album, "checkpoint: those of 0.3.0 are freed, also on other disks") {
  (void)take();
  const std::string folder = checkpoint_folder(*host.copier, "album");
  const std::string elsewhere = trees.outside + "/.kith-checkpoint-album-7";
  put_file(folder + "/12/tree/photo", "x");
  put_file(elsewhere + "/tree/photo", "x");
  fs::create_symlink(elsewhere, folder + "/7");
  CHECK(answer_data_job(*host.copier, {.kind = kDrop, .except = {"album"}}).error.message == "");
  CHECK_FALSE(fs::exists(folder + "/12"));
  CHECK_FALSE(fs::exists(elsewhere));
  CHECK(fs::exists(view + "/a"));
}

TEST_CASE("busy files: each attempt copies more, within the room") {
  constexpr int64_t kNow = 1'800'000'000;
  // Changed 10 s, 10 min, 5 h and 5 days ago, and in the future. The last checkpoint is 1 min old.
  const auto copied = [&](BusyFiles::Facts facts, int64_t spare = 100 * kSize) {
    facts.begun = {kNow * 1000};
    facts.previous = {(kNow - 60) * 1000};
    BusyFiles busy(std::move(facts));
    busy.allow(spare, 0);
    std::string out;
    for (uint64_t inode = 1; const int64_t age : {10, 600, 18'000, 432'000, -9000})
      out += busy.copies({inode++, kSize, kNow - age}, kSize, {}, {kNow * 1000}) ? 'c' : '-';
    return out;
  };
  CHECK(copied({}) == "-----");
  CHECK(copied({.open = {1, 2, 3, 4, 5}}) == "ccc--");
  CHECK(copied({.open = {1, 2, 3, 4, 5}}, 0) == "c----");
  CHECK(copied({.spoiled = {(kNow - 86'400) * 1000}}) == "cc---");
  CHECK(copied({.copying = Copying::kChanged, .spoiled = {kNow * 1000}}) == "c----");
  CHECK(copied({.copying = Copying::kRecent}) == "ccc--");
  CHECK(copied({.copying = Copying::kAllThatFit}) == "ccccc");
  CHECK(copied({.copying = Copying::kAllThatFit}, 2 * kSize) == "cc---");
}

}  // namespace kith::copier::checkpoint_view_test
