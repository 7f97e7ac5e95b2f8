#include <doctest/doctest.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <future>

#include "../skip.h"
#include "base/listed.h"
#include "copier/jobs.h"
#include "copier/kept.h"
#include "copier/kept_tree.h"
#include "copier/send/round_budget.h"
#include "copier/tree/repair.h"
#include "copiers.h"
#include "io/loop.h"

namespace kith::copier::copier_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using Job = CopyJob::Kind;
using Names = std::vector<std::string>;

constexpr int64_t kAlbum = 8 << 20;

struct Pair {
  /// `megabytes`: of each host's own disk, as for TestDisk; none: they use this machine's.
  bool start(std::optional<int> megabytes = {}) {
    if (megabytes ? !disk_a.emplace(trees.top + "/a", *megabytes).mounted() ||
                        !disk_b.emplace(trees.top + "/b", *megabytes).mounted()
                  : file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs root, loop devices, and TMPDIR on ext4, XFS or Btrfs"),
             false;
    a.emplace(trees.top + "/a", freezer);
    b.emplace(trees.top + "/b", freezer);
    for (int i = 0; i < 8; ++i) put_file(a->volume + "/album/" + std::to_string(i), photo(i));
    put_file(a->volume + "/rows", "years");
    a->run({.kind = Job::kClaim, .items = {}});
    return true;
  }
  static std::string photo(int number) {
    return random_text(kAlbum / 8, static_cast<uint64_t>(number) + 1);
  }
  void copy() { TestLink(*a, *b).wait_equal(); }
  /// As if the files had been there for long.
  void confirm() {
    const TrackerHold tracker = a->copier->trackers.borrow(a->item, a->copy());
    tracker->manifest.replace_trust(Trust::kRecent, Trust::kConfirmed);
    tracker->manifest.commit();
  }
  static void fail_over(TestHost& from, TestHost& to) {
    to.run({.kind = Job::kPromote, .items = {}, .rank = {0, from.copy().rank.generation + 1}});
    from.boot += "+";
    from.restart();
    from.run({.kind = Job::kRetire, .items = {}, .winner = {to.copy().lineage}});
  }
  /// The files of the kept copy that are missing in `trees.copy`.
  Names rebuild(const TestHost& host) const {
    const KeptCopy kept = host.kept().back();
    return rebuild_kept(host.copier->places, kept, {kept.path, host.path()}, trees.copy_fd.get())
        .value()
        .names;
  }

  Trees trees;
  Freezer freezer{trees.top};
  std::optional<TestDisk> disk_a;
  std::optional<TestDisk> disk_b;
  std::optional<TestHost> a;
  std::optional<TestHost> b;
};

bool has(const std::string& text, const char* part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE_FIXTURE(Pair,
                  "copier: a restart reads only what has changed, and a lost manifest is rebuilt") {
  if (!start()) return;
  copy();
  confirm();
  for (TestHost* host : {&*a, &*b}) {
    host->restart();
    put_file(a->volume + "/rows", host->root);
    const int64_t before = bytes_read();
    TestLink(*a, *b).wait_current();
    CHECK(bytes_read() - before < kAlbum / 10);
  }
  // The first pages hold the tables and the indexes. Damage to some shows only when they are used.
  for (uint64_t damage = 0; damage < 20; ++damage) {
    CAPTURE(damage);
    TestHost* host = damage % 2 == 0 ? &*a : &*b;
    put_file(a->volume + "/rows", std::to_string(damage));
    host->copier.reset();
    for (const auto& file : fs::directory_iterator(copies_folder(host->root)))
      if (has(file.path(), "manifest-"))
        put_file(file.path(), std::string(4096, 'x'), damage / 2 * 4096);
    host->restart();
    const TestLink link(*a, *b);
    link.wait_equal();
    CHECK(link.state().sent_bytes < 10'000);
  }
  CHECK(b->kept().empty());
}

TEST_CASE("budget: rounds that writes start add at most three to those of the timer") {
  // As a sender uses it. After a change, the timer's next look takes a whole round too.
  const auto rounds = [](Duration every, Duration interval) {
    RoundBudget budget;
    std::pair<int, int> by_write_and_all;
    auto& [by_write, all] = by_write_and_all;
    bool armed = RoundBudget::exists_for(interval);
    bool changed = false;
    bool quiet = true;
    for (Duration time = 1ms; time <= 10min; time += 1ms) {
      const bool writes = time % every == 7ms;
      changed = changed || writes;
      const bool early = writes && armed;
      if (!early && time % interval != 0ms) continue;
      if (changed || !quiet) budget.spend(Instant{} + time, interval), ++all;
      by_write += early ? 1 : 0;
      quiet = !std::exchange(changed, false);
      armed = budget.has_round(Instant{} + time, interval);
    }
    return by_write_and_all;
  };
  for (const Duration every : {10ms, 100ms, 900ms, 1000ms, 1100ms, 1700ms, 2000ms}) {
    CAPTURE(every.count());
    CHECK(rounds(every, 1s).second <= 600 + RoundBudget::kMostRounds);
  }
  CHECK(rounds(10ms, 1s).first == RoundBudget::kMostRounds);
  CHECK(rounds(5s, 1s).first == 120);
  CHECK(rounds(1min, 10s).first == 0);
}

TEST_CASE_FIXTURE(Pair, "copier: a write after a quiet moment leaves at once, a removal does not") {
  if (!start()) return;
  const TestLink link(*a, *b, 1s);
  const auto write = [&] { put_file(a->volume + "/rows", random_id()); };
  link.wait_equal();
  // A busy machine can hold up one of them.
  CHECK((link.sends_at_once(write) || link.sends_at_once(write) || link.sends_at_once(write)));
  link.wait_equal();
  CHECK_FALSE(link.sends_at_once([&] { fs::remove(a->volume + "/album/0"); }));
  link.wait_equal();

  const uint64_t before = a->copy().lineage.sequence;
  const Instant begun = read_now().mono;
  for (; read_now().mono < begun + 4s; std::this_thread::sleep_for(50ms)) write();
  const auto captures = static_cast<int64_t>(a->copy().lineage.sequence - before);
  CHECK(captures <= (read_now().mono - begun) / 1s + 1 + RoundBudget::kMostRounds);
  link.wait_equal();
}

TEST_CASE_FIXTURE(Pair, "copier: renames are sent as renames, also without enough watches") {
  if (!start()) return;
  SUBCASE("watched") {}
  SUBCASE("unwatched") {
    a->most_watches = b->most_watches = 1, a->restart(), b->restart();
  }
  copy();
  fs::create_hard_link(a->volume + "/album/0", a->volume + "/a-link");
  fs::rename(a->volume + "/album", a->volume + "/holiday");
  fs::rename(a->volume + "/holiday/1", a->volume + "/album");
  const TestLink link(*a, *b);
  link.wait_equal();
  CHECK(link.state().sent_bytes < 10'000);
  CHECK(has(link.state().slowed, "sysctl fs.inotify.max_user_watches") == (a->most_watches == 1));
}

TEST_CASE_FIXTURE(
    Pair,
    "copier: a standby that was changed is repaired in place, and what was written there is kept") {
  if (!start()) return;
  copy();
  const TestLink link(*a, *b);
  link.wait_current();
  // Quiet frames keep an idle standby current between its looks at its own files.
  const auto wait_repaired = [&](const std::string& name) {
    link.wait_until(
        [&] { return read_file(b->path() + name).value_or("") == *read_file(a->path() + name); });
    link.wait_equal();
  };
  fs::remove(b->path() + "/album/3");
  wait_repaired("/album/3");
  CHECK(b->kept().empty());
  put_file(b->path() + "/rows", "a mistake");
  wait_repaired("/rows");
  CHECK(link.state().sent_bytes < kAlbum / 4);
  REQUIRE(b->kept().size() == 1);
  CHECK(b->kept()[0].names == Names{"rows"});
  CHECK(*read_file(b->kept()[0].path + "/rows") == "a mistake");
  fs::rename(b->path(), trees.outside + "/gone");
  wait_repaired("/rows");
}

TEST_CASE_FIXTURE(Pair, "copier: scrubs find bad sectors on both sides, and lose no good version") {
  if (!start(48)) return;
  copy();
  confirm();
  disk_a->damage(photo(1).substr(kBlock, 64));
  disk_b->damage(photo(2).substr(kBlock, 64));
  const Instant begun = read_now().mono;
  for (TestHost* host : {&*a, &*b}) {
    host->setup.scrub_interval = 100ms;
    host->setup.scrub_bytes_per_second = kAlbum;
    host->restart();
  }
  const TestLink link(*a, *b);
  link.wait_until([&] { return a->copy().verified.ms != 0 && b->copy().verified.ms != 0; });
  CHECK(read_now().mono - begun > 700ms);
  link.wait_equal();
  CHECK((*read_file(b->path() + "/album/2") == photo(2)));
  const std::vector<KeptCopy> kept = b->kept();
  const auto good = std::ranges::find(kept, KeptCopy::Form::kGoodFiles, &KeptCopy::form);
  REQUIRE(good != kept.end());
  CHECK(good->names == Names{"album/1"});

  CHECK(repair_files(*open_tree(good->path), *open_tree(a->volume)).value().restored ==
        Names{"album/1"});
  link.wait_equal();
  CHECK((*read_file(b->path() + "/album/1") == photo(1)));
  put_file(a->volume + "/album/1", "edited");
  CHECK(repair_files(*open_tree(good->path), *open_tree(a->volume)).value().skipped ==
        Names{"album/1"});
}

TEST_CASE_FIXTURE(
    Pair, "copier: a returned primary keeps what differs, and its old tree can be exported") {
  if (!start()) return;
  copy();
  put_file(a->volume + "/note", "the last write");
  put_file(a->volume + "/rows", "later");
  fs::create_symlink("rows", a->volume + "/link");
  const Description old = describe(a->volume);
  fail_over(*a, *b);
  REQUIRE(a->kept().at(0).bytes >= kAlbum);
  {
    const TestLink link(*b, *a);
    link.wait_equal();
    CHECK(link.state().sent_bytes < 10'000);
    CHECK(a->kept().at(0).names == Names{"note", "rows"});
    CHECK(measure(a->kept()[0].path)->bytes < 100);
    fs::rename(b->volume + "/album", b->volume + "/holiday");
    put_file(b->volume + "/holiday/1", "edited");
    fs::remove(b->volume + "/holiday/2");
    link.wait_equal();
  }
  SUBCASE("whole") {
    CHECK(rebuild(*a).empty());
    CHECK(difference(old, describe(trees.copy)) == "");
  }
  SUBCASE("also once it is the primary again") {
    fail_over(*b, *a);
    put_file(a->volume + "/holiday/3", "edited");
    fs::remove(a->volume + "/holiday/4");
    CHECK_FALSE(a->kept()[0].completing);
    CHECK(rebuild(*a).empty());
    CHECK(difference(old, describe(trees.copy)) == "");
  }
  SUBCASE("also without the standby copy") {
    a->run({.kind = Job::kDiscard, .items = {}});
    CHECK(rebuild(*a).empty());
    CHECK(difference(old, describe(trees.copy)) == "");
  }
  SUBCASE("or it says what is missing") {
    put_file(a->path() + "/holiday/3", "edited");
    complete_all_kept(*a->copier);
    CHECK(listed(rebuild(*a)) == "album/3");
  }
  SUBCASE("or deleted") {
    a->run({.kind = Job::kDiscard, .items = {}, .kept = a->kept()[0].id});
    put_file(b->volume + "/holiday/4", "edited");
    TestLink(*b, *a).wait_equal();
    CHECK(a->kept().empty());
  }
}

TEST_CASE_FIXTURE(Pair, "copier: a rewind of random histories keeps all of the old one") {
  if (!start()) return;
  Rng rng(1);
  TestHost* old = &*a;
  TestHost* fresh = &*b;
  const auto change = [&](const TestHost& host, size_t count) {
    trees.source = host.volume, change_randomly(trees, count, rng);
  };
  change(*a, 60);
  copy();
  for (int failover = 0; failover < 6; ++failover, std::swap(old, fresh)) {
    CAPTURE(failover);
    change(*old, 15);
    const Description before = describe(old->volume);
    fail_over(*old, *fresh);
    for (int round = 0; round < 2; ++round) {
      change(*fresh, 15);
      fresh->restart();
      TestLink(*fresh, *old).wait_equal();
    }
    for (const auto& entry : fs::directory_iterator(trees.copy)) must(remove_tree(entry.path()));
    CHECK(rebuild(*old).empty());
    REQUIRE(difference(before, describe(trees.copy)) == "");
  }
}

TEST_CASE_FIXTURE(Pair, "copier: kept data is completed while rounds change and move its files") {
  if (!start()) return;
  Rng rng(2);
  trees.source = a->volume, change_randomly(trees, 60, rng);
  copy();
  put_file(a->volume + "/rows", "unsent");
  const Description old = describe(a->volume);
  fail_over(*a, *b);
  const TestLink link(*b, *a);
  link.wait_equal();
  REQUIRE(a->kept().at(0).completing);
  auto completion = std::async(std::launch::async, [&] { complete_all_kept(*a->copier); });
  trees.source = b->volume;
  while (completion.wait_for(20ms) != std::future_status::ready) change_randomly(trees, 2, rng);
  link.wait_equal();
  const KeptCopy kept = a->kept().at(0);
  CHECK_FALSE(kept.shares_files());
  CHECK(rebuild_kept(a->copier->places, kept, {kept.path}, trees.copy_fd.get())->files == 0);
  CHECK(difference(old, describe(trees.copy)) == "");
}

TEST_CASE_FIXTURE(Pair, "copier: without room, kept data loses no file, and says what it needs") {
  if (!start(48)) return;
  put_file(a->volume + "/db", random_text(20 << 20, 99));
  copy();
  const bool shares_db = [&] {
    SUBCASE("the file differs") return false;
    SUBCASE("it changes later") return true;
    return false;
  }();
  put_file(a->volume + (shares_db ? "/rows" : "/db"), "unsent", shares_db ? 0 : kChunk);
  const Description old = describe(a->volume);
  fail_over(*a, *b);
  a->expendable = a->items;
  {
    const TestLink link(*b, *a);
    if (shares_db) {
      link.wait_equal();
      CHECK(complete_kept(*a->copier, a->kept().at(0)).error().code == ErrorCode::kTooLarge);
      CHECK(a->kept()[0].needs_room >= (20 << 20) + kAlbum);
      put_file(b->volume + "/db", "later", kChunk);
    }
    link.wait_until([&] { return has(link.state().error, "/db: its old version needs"); });
  }
  CHECK_FALSE(a->kept().at(0).partial);
  CHECK((!shares_db || rebuild(*a).empty()));
  CHECK(difference(old, describe(shares_db ? trees.copy : a->kept()[0].path)) == "");
  a->run({.kind = Job::kDiscard, .items = {}, .kept = a->kept()[0].id});
  TestLink(*b, *a).wait_equal();
}

TEST_CASE_FIXTURE(Pair, "copier: kept data keeps its files when a newer one is deleted") {
  if (!start(48)) return;
  put_file(a->volume + "/db", random_text(20 << 20, 99));
  copy();
  put_file(a->volume + "/rows", "first");
  const Description old = describe(a->volume);
  fail_over(*a, *b);
  TestLink(*b, *a).wait_equal();
  fs::rename(b->volume + "/album", b->volume + "/holiday");
  TestLink(*b, *a).wait_equal();
  fail_over(*b, *a);
  copy();
  put_file(a->volume + "/rows", "second");
  fail_over(*a, *b);
  TestLink(*b, *a).wait_equal();
  fs::remove(b->volume + "/holiday/1");
  TestLink(*b, *a).wait_equal();
  REQUIRE(a->kept().size() == 2);
  a->run({.kind = Job::kDiscard, .items = {}, .kept = a->kept()[1].id});
  put_file(b->volume + "/holiday/2", "edited");
  TestLink(*b, *a).wait_equal();
  CHECK(rebuild(*a).empty());
  CHECK(difference(old, describe(trees.copy)) == "");
}

TEST_CASE_FIXTURE(Pair, "copier: what a full standby cannot take is not sent again") {
  if (!start(48)) return;
  copy();
  const Description before = describe(b->path());
  put_file(
      b->root + "/filler",
      std::string(static_cast<size_t>(usable_bytes(open_root(b->root)->get()) - kAlbum / 2), 'x'));
  SUBCASE("a new file") {
    put_file(a->volume + "/film", random_text(kAlbum, 50));
  }
  SUBCASE("changed files") {
    for (int i = 0; i < 8; ++i) put_file(a->volume + "/album/" + std::to_string(i), photo(i + 20));
  }
  const TestLink link(*a, *b);
  link.wait_until(
      [&] { return has(link.state().error, "is full there, and the next round needs"); });
  const int64_t sent = link.state().sent_bytes;
  for (int tries = 0; tries < 2; ++tries) {
    a->copier->links.update({a->item}, b->identity.id(), [](CopyLink& one) { one.error.clear(); });
    link.wait_until([&] { return !link.state().error.empty(); });
  }
  CHECK(link.state().sent_bytes == sent);
  CHECK(difference(before, describe(b->path())) == "");
  fs::remove(b->root + "/filler");
  link.wait_equal();
}

TEST_CASE_FIXTURE(Pair,
                  "copier: a move from a file system without timestamps for stores loses none") {
  if (!start(0)) return;
  {
    const TestLink standby(*a, *b);
    standby.wait_until([&] { return has(standby.state().error, "kith keeps no standby copies"); });
  }
  SUBCASE("with all events") {
    a->restart();
  }
  SUBCASE("after a gap") {}
  std::optional<Mapping> mapping(std::in_place, a->volume + "/rows");
  mapping->store('f');
  TestLink link(*a, *b, {});
  link.wait_until([&] { return link.state().caught_up; });
  mapping->store('t');
  mapping.reset();
  link.change_order([](SendOrder& order) { order.hand_over = 1, order.idle = true; });
  link.wait_until([&] { return a->copy().role == CopyRole::kClosed; });
  b->run({.kind = Job::kPromote, .items = {}, .round = a->copy().round});
  CHECK(*read_file(b->volume + "/rows") == "tears");
}

TEST_CASE_FIXTURE(Pair, "copier: Docker's data folder can be copied to a new disk") {
  if (!start()) return;
  copy();
  confirm();
  for (TestHost* host : {&*a, &*b}) {
    host->copier.reset();
    fs::rename(host->root, host->root + ".old");
    REQUIRE(std::system(("cp -a '" + host->root + ".old' '" + host->root + "'").c_str()) == 0);
  }
  b->restart();
  SUBCASE("a file that did not arrive is kept") {
    fs::remove(a->volume + "/album/5");
    a->restart();
    a->run({.kind = Job::kResume, .items = {}});
    fs::remove(a->volume + "/album/6");  // by the service
    const TestLink link(*a, *b);
    link.wait_equal();
    CHECK(link.state().sent_bytes < 10'000);
    REQUIRE(b->kept().size() == 1);
    CHECK(repair_files(*open_tree(b->kept()[0].path), *open_tree(a->volume)).value().restored ==
          Names{"album/5"});
  }
  SUBCASE("an empty volume is not taken for the data") {
    fs::remove_all(a->volume + "/album");
    fs::remove(a->volume + "/rows");
    a->restart();
    CHECK(has(answer_job(*a->copier, {.items = {a->item}}).error, "its disk is not mounted"));
  }
}

TEST_CASE_FIXTURE(Pair,
                  "copier: a torn file of an unfinished copy is not offered as the good one") {
  if (!start()) return;
  {
    const TestLink move(*a, *b, {});
    move.wait_until([&] { return move.state().caught_up; });
  }
  const std::string torn = b->path() + "/album/1";
  const auto time = fs::last_write_time(torn);
  put_file(torn, std::string(kBlock, '\0'));
  fs::last_write_time(torn, time);
  copy();
  CHECK(b->kept().empty());
}

TEST_CASE_FIXTURE(Pair, "copier: a task that starts during a round does not undo its image") {
  if (!start()) return;
  copy();
  const Copy before = a->copy();
  put_file(a->volume + "/rows", "the last round");
  copy();
  const Copy captured = a->copy();
  // Replays the sender's write to the ledger, and holds it until the job waits behind it.
  must(a->copier->ledger.put(a->item, before));
  std::promise<pid_t> thread;
  std::future<CopyJobEnd> job;
  must(a->copier->ledger.change([&](LedgerState& state) {
    job = std::async(std::launch::async, [&] {
      thread.set_value(gettid());
      return answer_job(*a->copier, {.kind = Job::kResume, .items = {a->item}});
    });
    const std::string status =
        "/proc/self/task/" + std::to_string(thread.get_future().get()) + "/status";
    while (!has(read_file(status).value(), "S (sleeping)")) std::this_thread::sleep_for(1ms);
    state.copies.at(a->item) = captured;
    return Status{};
  }));
  REQUIRE(job.get().error == "");
  CHECK(a->copy().lineage.sequence == captured.lineage.sequence);
  const TestLink move(*a, *b, {});
  move.wait_until([&] { return move.state().caught_up; });
  CHECK(b->kept().empty());
}

TEST_CASE_FIXTURE(Pair, "copier: a kept file is never replaced") {
  if (!start()) return;
  copy();
  put_file(a->volume + "/rows", "unsent");
  fail_over(*a, *b);
  const TestLink link(*b, *a);
  link.wait_equal();
  fs::permissions(a->path() + "/rows", fs::perms::owner_all);
  // While nothing is written, the standby checks its copy by a timer and not in each round.
  link.wait_until([&] {
    std::error_code gone;  // during its repair
    return fs::status(a->path() + "/rows", gone).permissions() ==
           fs::status(b->path() + "/rows").permissions();
  });
  link.wait_equal();
  put_file(b->volume + "/rows", "today");
  link.wait_equal();
  CHECK(*read_file(a->kept().at(0).path + "/rows") == "unsent");
}

TEST_CASE_FIXTURE(Pair, "copier: a damaged standby keeps the writes that the next primary lacks") {
  if (!start()) return;
  TestHost behind(trees.top + "/c", freezer);
  TestLink(*a, behind).wait_equal();
  put_file(a->volume + "/rows", "newer");
  copy();
  fs::remove(b->path() + "/album/1");
  REQUIRE(answer_job(*b->copier, {.kind = Job::kPromote, .items = {b->item}}).lasting);
  fail_over(*a, behind);
  TestLink(behind, *b).wait_equal();
  CHECK(*read_file(b->kept().at(0).path + "/rows") == "newer");
}

TEST_CASE_FIXTURE(Pair, "copier: a repair of the standby does not spread the primary's damage") {
  if (!start(48)) return;
  copy();
  disk_a->damage(photo(1).substr(kBlock, 64));
  REQUIRE(posix_fadvise(open_file(AT_FDCWD, a->volume + "/album/1").get(), 0, 0,
                        POSIX_FADV_DONTNEED) == 0);
  a->boot = "after a power cut";
  a->restart();
  fs::remove(b->path() + "/rows");
  copy();
  CHECK(b->kept().at(0).diverged);
  CHECK((*read_file(b->kept().at(0).path + "/album/1") == photo(1)));
}

TEST_CASE_FIXTURE(Pair, "copier: a dead disk is not taken for a damaged file") {
  if (!start(48)) return;
  copy();
  const TrackerHold tracker = a->copier->trackers.borrow(a->item, a->copy());
  const auto root = open_tree(a->volume);
  tracker->changes.confirm_all();
  REQUIRE(tracker->changes.look(*root).value().any);
  disk_a->fail();
  OpCallback sink([](const Op& op) {
    CHECK(op.kind != Op::Kind::kKeep);
    return Status{};
  });
  CHECK_FALSE(send_changes(tracker->changes, *root, sink));
}

TEST_CASE_FIXTURE(Pair, "copier: whiteouts are copied, also to a standby that has missed them") {
  if (!start()) return;
  const std::string mark = a->volume + "/album/deleted";
  if (mknod(mark.c_str(), S_IFCHR, 0) != 0) return test::skipped("this needs Linux 5.8 or root");
  fs::create_hard_link(mark, a->volume + "/shares its inode");  // as overlayfs makes them
  copy();

  // As 0.5.0 leaves a standby: it lacks one whiteout, and has another from its time as the primary.
  const Hash128 digest = b->copy().digest;
  const std::string album = b->path() + "/album";
  const auto time = fs::last_write_time(album);
  fs::rename(album + "/deleted", album + "/outdated");
  fs::last_write_time(album, time);
  b->restart();
  copy();
  CHECK(b->copy().digest == digest);
  CHECK(b->kept().empty());

  const TestLink link(*a, *b);
  fs::rename(mark, a->volume + "/rows");
  put_file(mark, "a file again");
  link.wait_equal();
  CHECK(fs::is_character_file(b->path() + "/rows"));
}

}  // namespace kith::copier::copier_test
