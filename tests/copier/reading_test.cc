// What a primary reads, and when: only new content may delay a round, and no freeze is too long.

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <filesystem>
#include <thread>

#include "../skip.h"
#include "copier/send/pacing.h"
#include "copier/tree/instant_capture.h"
#include "counter.h"
#include "io/loop.h"
#include "trees.h"

namespace kith::copier::reading_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

constexpr int64_t kFilm = 6 << 20;

/// Counts what a pass reads and sends, and keeps the copy up to date.
struct Library : Trees, OpSink {
  bool start() {
    if (file_system_of(source_fd.get()) != FileSystem::kTested)
      return test::skipped("set TMPDIR to a folder on ext4, XFS or Btrfs"), false;
    changes.history().list_open_files = [] { return open_files_of({getpid()}); };
    put_file(film, random_text(kFilm, 1));
    fs::create_directory(source + "/seen");
    copy_directly();
    return true;
  }
  Status put(const Op& op) override {
    sent += std::ssize(op.bytes);
    return applier.put(op);
  }
  Status progress(int64_t bytes) override { return read += bytes, Status{}; }
  /// No container has a file open. Gives the bytes that were read.
  int64_t round(bool frozen = false) {
    read = sent = 0;
    (void)changes.wants_open_files(read_now());
    changes.set_open_files(OpenFiles{}, read_now());
    must(scan(changes, source_root, *this, {.frozen = frozen}));
    must(applier.put({Op::Kind::kBarrier}));
    CHECK(difference(describe(source), describe(copy)) == "");
    return read;
  }
  [[nodiscard]] Hash128 digest_of_copy() const {
    Manifest theirs(7);
    Changes at_rest(theirs);
    OpCallback unheard;
    must(scan(at_rest, copy_root, unheard));
    return theirs.digest();
  }
  /// Sets both times back afterwards, which inotify reports as it does a chmod.
  static void keeping_times(const std::string& path, const std::function<void()>& write) {
    struct stat info {};
    REQUIRE(stat(path.c_str(), &info) == 0);
    write();
    const std::array times = {info.st_atim, info.st_mtim};
    REQUIRE(utimensat(AT_FDCWD, path.c_str(), times.data(), 0) == 0);
  }
  static void retag(const std::string& path) {
    keeping_times(path, [&] { put_file(path, "new tags"); });
  }
  /// As if the last change had been long ago.
  void begin_second_readings() { changes.second_readings().begin(read_now().wall.ms / 1000 + 60); }
  void finish_second_readings() {
    while (changes.second_readings().busy()) changes.second_readings().step(changes, source_root);
  }

  const std::string film = source + "/films/one";
  Applier applier{{copy_fd.get()}, {stage}};
  int64_t read = 0;
  int64_t sent = 0;
};

/// Its writers need a freeze for every capture, and its disk is slow during one.
struct Busy : Library, InstantCapturer::Owner {
  Result<std::vector<std::string>> writers() override {
    return std::vector<std::string>{top + "/gone/cgroup.freeze"};
  }
  Result<OpenFiles> open_files() override { return OpenFiles{}; }
  Status sleep(Duration) override { return {}; }
  void paused(Duration time) override { longest = std::max(longest, time), is_frozen = false; }
  [[nodiscard]] Duration longest_pause() const override { return 1s; }
  bool needs_freeze() override { return true; }
  void frozen(const std::vector<std::string>&) override {
    if ((is_frozen = when_frozen != nullptr)) when_frozen();
  }
  Status progress(int64_t) override { return stall(300ms), Status{}; }
  void stall(Duration time) const {
    if (is_frozen) std::this_thread::sleep_for(time);
  }
  Status take() {
    Status taken = capturer.take({&one, 1}, *this, Instant::min());
    if (taken) must(manifest.send_pending(0, *this)), must(applier.put({Op::Kind::kBarrier}));
    return taken;
  }

  Freezer freezer{top};
  InstantCapturer capturer{*this, freezer, top};
  Source one{changes, std::move(*open_tree(source))};
  std::function<void()> when_frozen;
  bool is_frozen = false;
  Duration longest{};
};

}  // namespace

TEST_SUITE("kernel") {
  TEST_CASE_FIXTURE(Library, "reading: a new owner, mode or name is sent without the content") {
    if (!start()) return;
    bool frozen = false;
    SUBCASE("chown") {
      REQUIRE(chown(film.c_str(), geteuid() == 0 ? 1000 : geteuid(), getegid()) == 0);
    }
    SUBCASE("while frozen") {
      REQUIRE(setxattr(film.c_str(), "user.seen", "yes", 3, 0) == 0);
      frozen = true;
    }
    SUBCASE("chown, and chmod a round later") {
      REQUIRE(chown(film.c_str(), geteuid(), getegid()) == 0);
      CHECK(round() == 0);
      REQUIRE(chmod(film.c_str(), 0600) == 0);
    }
    SUBCASE("a rename") {
      fs::rename(film, source + "/seen/one");
    }
    SUBCASE("of a file with two names") {
      fs::create_hard_link(film, source + "/seen/one");
      (void)round();
      REQUIRE(chmod(film.c_str(), 0600) == 0);
    }
    CHECK(round(frozen) == 0);
    CHECK_FALSE(moved());
  }

  TEST_CASE_FIXTURE(Library, "reading: a write under the old time is never taken for a chmod") {
    if (!start()) return;
    const std::string other = source + "/seen/one";
    std::optional<Mapping> mapping;
    SUBCASE("a write") {
      retag(film);
    }
    SUBCASE("a store, by a program that has ended") {
      keeping_times(film, [&] { Mapping(film).store('x'); });
    }
    SUBCASE("a store, by a program outside the containers that has long had it mapped") {
      mapping.emplace(film);
      for (int i = 0; i < 3; ++i) (void)round();
      keeping_times(film, [&] { mapping->store('x'); });
    }
    SUBCASE("through a link outside the tree") {
      fs::create_hard_link(film, outside + "/link");
      retag(outside + "/link");
    }
    SUBCASE("through a link that was moved out of the tree") {
      fs::create_hard_link(film, other);
      (void)round();
      fs::rename(other, outside + "/link");
      retag(outside + "/link");
    }
    SUBCASE("under another name") {
      fs::rename(film, other), retag(other), fs::rename(other, film);
    }
    SUBCASE("between two renames") {
      fs::rename(film, film + ".part"), retag(film + ".part"), fs::rename(film + ".part", other);
    }
    SUBCASE("while it was outside") {
      fs::rename(film, outside + "/one"), retag(outside + "/one");
      fs::rename(outside + "/one", other);
    }
    SUBCASE("in a folder that had no watch yet") {
      fs::create_directory(source + "/new");
      fs::rename(film, source + "/new/one"), retag(source + "/new/one");
      REQUIRE(moved());
      REQUIRE(chmod((source + "/new/one").c_str(), 0600) == 0);
    }
    SUBCASE("while events were lost") {
      retag(film);
      notifier.lose_events();
      REQUIRE(moved());
    }
    SUBCASE("between the look and the pass") {
      REQUIRE(chmod(film.c_str(), 0640) == 0);
      REQUIRE(moved());
      retag(film);
      must(send_changes(changes, source_root, *this));
      CHECK(sent == kBlock);
      put_file(film, "again");
    }
    SUBCASE("before a round that broke") {
      retag(film);
      notifier.lose_events();
      REQUIRE(moved());
      OpCallback unheard;
      must(send_changes(changes, source_root, unheard));
      changes.roll_back();
    }
    (void)chmod(film.c_str(), 0600);
    CHECK(round() >= kFilm);
  }

  TEST_CASE_FIXTURE(Library, "reading: space that is reserved, and zeros, are not sent") {
    if (!start()) return;
    const Fd download(open((source + "/download").c_str(), O_RDWR | O_CREAT, 0600));
    REQUIRE(fallocate(download.get(), 0, 0, 4 * kFilm) == 0);
    CHECK(round() == 0);
    for (const uint64_t at : {uint64_t{kFilm + 5}, uint64_t{4 * kFilm - 5}}) {
      must(write_at(download.get(), as_bytes("piece"), at));
      (void)round();
      CHECK(sent == kBlock);
    }
    put_file(film, std::string(3 * kChunk, '\0'), kBlock);
    put_file(film, std::string(kChunk, '\0'), kFilm);
    (void)round();
    CHECK(sent == 0);
    CHECK(digest_of_copy() == manifest.digest());
  }
}

TEST_CASE("reading: more new owners than fit in a list cost a walk, and hide no write") {
  Trees trees;
  Watch watch(trees.notifier);
  must(watch.add(trees.source_fd.get(), ""));
  put_file(trees.source + "/0", "");
  Notices heard = watch.take();
  // One inode is enough, since events go by name.
  for (size_t i = 1; i <= Notices::kMaxPaths / 2; ++i) {
    const std::string path = trees.source + "/" + std::to_string(i);
    REQUIRE(link((trees.source + "/0").c_str(), path.c_str()) == 0);
    if (i % 1000 == 0) trees.notifier.catch_up();
  }
  REQUIRE(chmod((trees.source + "/0").c_str(), 0600) == 0);
  put_file(trees.source + "/rows", "row");
  heard = watch.take();
  CHECK(heard.more_touched);
  CHECK_FALSE(heard.lost);
  CHECK((heard.paths.at("rows") & Notices::kWritten) != 0);
}

TEST_CASE_FIXTURE(Library, "reading: a file that is written while the pass waits is read once") {
  if (!start()) return;
  put_file(film, "the first part");
  REQUIRE(moved());
  put_file(film, "the rest", kFilm);
  notifier.catch_up();
  must(send_changes(changes, source_root, *this));
  CHECK(round() == 0);
}

TEST_CASE_FIXTURE(Library, "reading: no pass waits for a second reading that finds nothing") {
  if (!start()) return;
  const auto confirm = [&](const OpenFiles& files) {
    // The list's time says which stores are over, and may not lie in the future.
    const Manifest::Known before = manifest.find("films/one").value();
    Manifest::Known old = before;
    old.stamp.ctime_s -= 60;
    manifest.put("films/one", old, before);
    changes.set_open_files(files, read_now());
    changes.confirm(Changes::Rereading::kBetweenRounds);
    old = manifest.find("films/one").value();
    manifest.put("films/one", {old.entry, before.stamp, old.trust}, old);
    changes.commit();
    return old.trust;
  };
  REQUIRE(changes.has_unconfirmed());
  SUBCASE("it is equal") {
    CHECK(confirm({}) == Trust::kRecent);
    CHECK(round() == 0);
    finish_second_readings();
    CHECK(changes.has_unconfirmed());  // it is too new
    begin_second_readings(), finish_second_readings();
    CHECK_FALSE(changes.has_unconfirmed());
    CHECK(round() == 0);
  }
  SUBCASE("a store came late") {
    put_file(copy + "/films/one", "early", kFilm - 5);
    Hashes early = manifest.hashes("films/one", kFilm / kChunk - 1);
    ++early.back().low;
    manifest.put_hashes("films/one", kFilm / kChunk - 1, early);
    changes.commit();
    begin_second_readings(), finish_second_readings();
    (void)round();
    CHECK(sent == kBlock);
  }
  SUBCASE("a writer has it open") {
    CHECK(confirm({{manifest.find("films/one")->stamp.inode}, {}}) == Trust::kUnread);
  }
  SUBCASE("the last round does not rely on it") {
    begin_second_readings();
    changes.confirm_all();
    CHECK(round() == kFilm);
  }
}

TEST_CASE_FIXTURE(Busy, "freeze: one that meets its limit ends, and the round goes on from there") {
  if (!start()) return;
  for (int i = 0; i < 200; ++i) put_file(source + "/thumbs/" + std::to_string(i), "thumb");
  const auto table = [&](uint64_t number) { return source + "/table-" + std::to_string(number); };
  for (uint64_t i = 0; i < 3; ++i) put_file(table(i), random_text(2 * kChunk, i + 1));
  uint64_t freezes = 0;
  SUBCASE("in its look") {
    one.root.omits = [&](const std::string&) { return stall(30ms), false; };
    when_frozen = [&] { notifier.lose_events(); };
  }
  SUBCASE("within a file") {
    // The look counts the reserved space, so the pass is far from done when its time is over.
    when_frozen = [&] {
      const std::string path = table(freezes++ % 3);
      put_file(path, random_text(2 * kChunk, freezes + 10));
      REQUIRE(fallocate(Fd(open(path.c_str(), O_WRONLY)).get(), 0, 0, 5 * kFilm) == 0);
    };
  }
  const Status refused = take();
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kRefused);
  CHECK(longest < 3s);
  when_frozen = {};
  must(take());
  CHECK(difference(describe(source), describe(copy)) == "");
  CHECK(digest_of_copy() == manifest.digest());
}

TEST_CASE_FIXTURE(Trees, "freeze: what was sent before one is refused is not sent again") {
  if (file_system_of(source_fd.get()) != FileSystem::kTested)
    return test::skipped("set TMPDIR to a folder on ext4, XFS or Btrfs");
  const Freezer freezer(top);
  TestHost a(top + "/a", freezer);
  TestHost b(top + "/b", freezer);
  a.setup.ranges = false, a.setup.max_freeze = 200ms;
  a.restart();
  put_file(a.volume + "/rows", "");
  a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
  TestLink(a, b).wait_equal();
  std::optional<CountingChild> writer(std::in_place, std::vector{a.volume + "/rows"});
  if (!writer->runs()) return;
  a.run_container(writer->id, writer->pid, a.volume);
  REQUIRE(fallocate(Fd(open((a.volume + "/rows").c_str(), O_WRONLY)).get(), 0, 0, 400 << 20) == 0);
  put_file(a.volume + "/film", random_text(kFilm, 1));
  TestLink link(a, b);
  link.change_order([](SendOrder& order) { order.services = {""}; });
  for (int refusals = 0; refusals < 3; ++refusals) {
    link.wait_until([&] { return link.state().slowed.find("would freeze") != std::string::npos; });
    a.copier->links.update(a.items, b.identity.id(), [](CopyLink& one) { one.slowed.clear(); });
  }
  writer.reset();
  a.run_nothing();
  link.wait_current();
  CHECK(link.state().sent_bytes < kFilm * 3 / 2);
  CHECK(link.state().slowed == "");
  CHECK((*read_file(b.path() + "/film") == random_text(kFilm, 1)));
}

TEST_CASE_FIXTURE(Trees, "freeze: a standby that lags gets a longer one") {
  if (file_system_of(source_fd.get()) != FileSystem::kTested)
    return test::skipped("set TMPDIR to a folder on ext4, XFS or Btrfs");
  CHECK(lag_for_long_freeze(
            {.items = {}, .to = {}, .address = {}, .services = {}, .max_lag = 10min}) == 1min);
  const Freezer freezer(top);
  TestHost a(top + "/a", freezer);
  TestHost b(top + "/b", freezer);
  a.setup.ranges = false, a.setup.max_freeze = 200ms;
  a.restart();
  put_file(a.volume + "/rows", "");
  a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
  TestLink(a, b).wait_equal();
  const CountingChild writer({a.volume + "/rows"});
  if (!writer.runs()) return;
  a.run_container(writer.id, writer.pid, a.volume);
  REQUIRE(fallocate(Fd(open((a.volume + "/rows").c_str(), O_WRONLY)).get(), 0, 0, 400 << 20) == 0);
  TestLink link(a, b);
  link.change_order([](SendOrder& order) { order.services = {""}; });
  link.wait_until([&] { return link.state().slowed.ends_with("max_freeze_ms on the primary"); });
  CHECK(link.state().slowed.find("is allowed once it lags by") != std::string::npos);
  const uint64_t before = CountingChild::in(a.volume + "/rows");
  link.change_order([](SendOrder& order) { order.max_lag = 2s; });
  link.wait_current();
  CHECK(CountingChild::in(b.path() + "/rows") >= before);
}

TEST_CASE("watches: the tree with the most folders loses its own, until they fit") {
  Trees trees;
  Notifier notifier(12);
  const auto add_folders = [](const std::string& top, int from, int to) {
    for (int i = from; i < to; ++i) fs::create_directories(top + "/" + std::to_string(i));
  };
  Manifest large_manifest(7);
  Changes large(large_manifest, &notifier);
  Changes small(trees.manifest, &notifier);
  OpCallback unheard;
  const auto rounds = [&] {
    for (int i = 0; i < 3; ++i)
      must(scan(large, trees.copy_root, unheard)), must(scan(small, trees.source_root, unheard));
  };
  add_folders(trees.copy, 0, 9);
  rounds();
  REQUIRE(large.watched());
  add_folders(trees.source, 0, 3);
  put_file(trees.copy + "/0/late", "");
  must(scan(small, trees.source_root, unheard));
  CHECK(small.watched());
  rounds();
  CHECK(small.slowed() == "");
  CHECK(large.slowed().find("sysctl fs.inotify.max_user_watches") != std::string::npos);
  CHECK(large_manifest.find("0/late"));
  for (const char* name : {"/1", "/2"}) fs::remove(trees.copy + name);
  rounds();
  CHECK(large.watched());
  CHECK(small.watched());
}

}  // namespace kith::copier::reading_test
