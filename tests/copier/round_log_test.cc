#include <doctest/doctest.h>

#include <filesystem>

#include "../skip.h"
#include "copier/receive/standby.h"
#include "copier/startup.h"
#include "copier/tree/new_pages.h"
#include "copiers.h"

namespace kith::copier::round_log_test {
namespace {

namespace fs = std::filesystem;

struct Logged {
  bool start() {
    if (!disk.mounted() || file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs root, loop devices, and TMPDIR on ext4, XFS or Btrfs"),
             false;
    put_file(a.volume + "/rows", random_text(200'000, 1));
    a.run({.kind = CopyJob::Kind::kClaim, .items = {}});
    return true;
  }

  /// Gives each name all kinds of content in turn, so that a replay meets the wrong kind.
  void small_rounds(const TestLink& link, int count) {
    for (link.wait_current(); count-- > 0; link.wait_current()) {
      const std::string name = a.volume + "/" + std::to_string(rng.below(3));
      fs::remove_all(name);
      if (rng.chance(3, 4))
        put_file(name + (rng.chance(1, 2) ? "/in/file" : ""), random_text(900, rng.next()));
      if (rng.chance(1, 3)) fs::resize_file(a.volume + "/rows", rng.below(200'000));
      put_file(a.volume + "/rows", random_text(30'000, rng.next()), rng.below(200'000));
    }
  }
  /// Writes the ledger, and with it the file system's metadata, but no data of the copy.
  void change_ledger() {
    must(b.copier->ledger.change(
        [&](LedgerState& state) { return ++state.copies.at(b.item).verified.ms, Status{}; }));
  }
  void boot_standby(const std::function<void()>& before_the_copier = [] {}) {
    b.copier.reset();
    disk.mount_again();
    before_the_copier();
    b.boot += "+";
    b.restart();
  }

  Rng rng{4};
  Trees trees;
  Freezer freezer{trees.top};
  TestDisk disk{trees.top + "/b", 64};
  TestHost a{trees.top + "/a", freezer};
  TestHost b{trees.top + "/b", freezer};
};

}  // namespace

TEST_CASE_FIXTURE(Logged, "round log: a power cut of the standby loses no acknowledged round") {
  if (!start()) return;
  for (int cut = 0; cut < 6; ++cut) {
    CAPTURE(cut);
    std::optional<TestLink> link(std::in_place, a, b);
    small_rounds(*link, 5);
    if (cut % 2 == 1) change_ledger();
    small_rounds(*link, cut);
    REQUIRE_FALSE(b.copier->log.unsettled(b.item).empty());
    if (cut % 3 == 2) link.reset();  // which settles the log
    disk.fail();
    link.reset();
    boot_standby();
    CHECK(b.copy().digest == a.copy().digest);
    replay_log(*b.copier);
    REQUIRE(difference(describe(a.path()), describe(b.path())) == "");
  }
  b.run({.kind = CopyJob::Kind::kPromote, .items = {}, .rank = {0, 1}});
  CHECK(b.kept().empty());
}

TEST_CASE_FIXTURE(Logged, "round log: no write is repeated through a later hard link") {
  if (!start()) return;
  const std::string name = a.volume + "/second";
  put_file(name, "old");
  {
    const TestLink link(a, b);
    link.wait_current();
    put_file(name, "new"), link.wait_current();
    fs::remove(name), link.wait_current();
    fs::create_hard_link(a.volume + "/rows", name), link.wait_current();
    change_ledger();
    disk.fail();
  }
  boot_standby();
  must(finish_journals(*b.copier, b.items));
  CHECK(difference(describe(a.path()), describe(b.path())) == "");
}

TEST_CASE_FIXTURE(Logged, "round log: a copy whose log is damaged is not whole until its repair") {
  if (!start()) return;
  {
    const TestLink link(a, b);
    small_rounds(link, 3);
    change_ledger();
    disk.fail();
  }
  boot_standby([&] { put_file(copies_folder(b.root) + "/rounds-0", "rot", 60); });
  CHECK_FALSE(b.copy().whole());
  TestLink(a, b).wait_equal();
}

TEST_CASE_FIXTURE(
    Logged, "round log: a primary uses no sequence number twice, and is recognised at the fork") {
  if (!start()) return;
  for (int restart = 0; restart < 2; ++restart) {
    small_rounds(TestLink(a, b), 3);
    a.restart();
    CHECK(a.copy().lineage.sequence > b.copy().lineage.sequence);
  }
  b.run({.kind = CopyJob::Kind::kPromote, .items = {}, .rank = {0, 1}});
  a.run({.kind = CopyJob::Kind::kRetire, .items = {}, .winner = {b.copy().lineage}});
  CHECK(a.kept().empty());
  CHECK(b.kept().empty());
}

TEST_CASE_FIXTURE(Logged, "round log: it has only the pages that differ, and they outlast a cut") {
  if (!start()) return;
  {
    const TestLink link(a, b);
    link.wait_current();
    put_file(a.volume + "/rows", "first", 5'000), link.wait_current();
    put_file(a.volume + "/rows", "second", 13'000), link.wait_current();
    const auto record = b.copier->log.unsettled(b.item).back();
    CHECK(record->end - record->begin < 5'000);
    change_ledger();
    disk.fail();
  }
  boot_standby();
  replay_log(*b.copier);
  CHECK(difference(describe(a.path()), describe(b.path())) == "");
}

TEST_CASE_FIXTURE(Trees, "round log: a page that its own round has changed is never left out") {
  const std::string old = random_text(kBlock, 1);
  const std::string other = random_text(kBlock, 2);
  const Entry file{.kind = Entry::Kind::kFile, .mode = 0600, .size = kBlock};
  put_file(copy + "/in/rows", old);
  Bytes ops;
  const auto write = [&](Op::Kind kind, const std::string& text) {
    encode({.kind = kind, .path = "in/rows", .entry = file}, ops);
    encode({.kind = Op::Kind::kData, .bytes = as_bytes(text)}, ops);
  };
  SUBCASE("by a write") {
    write(Op::Kind::kPut, other);
  }
  SUBCASE("by a new file") {
    write(Op::Kind::kReplace, other);
  }
  SUBCASE("by a removal") {
    encode({.kind = Op::Kind::kRemove, .path = "in"}, ops);
  }
  write(Op::Kind::kPut, old);
  CHECK(only_new_pages(ops, {copy_fd.get()}).value() == ops);
  ops.clear();
  write(Op::Kind::kPut, old);
  CHECK(only_new_pages(ops, {copy_fd.get()}).value().size() < 200);
}

TEST_CASE_FIXTURE(Trees, "round log: no set overwrites what another has not settled") {
  RoundLog log(outside);
  const auto append = [&](const char* volume, uint64_t round) {
    return log
        .append(Bytes(1 << 20, 1), {.kind = Message::Kind::kCommit,
                                    .items = {{StorageItem::Kind::kVolume, volume}},
                                    .copies = {{}},
                                    .round = round,
                                    .bases = {round - 1}})
        .value();
  };
  REQUIRE(bool(append("slow", 7)));
  uint64_t round = 100;
  for (; round < 140; ++round) {
    const auto record = append("busy", round);
    REQUIRE(bool(record));
    log.release({record});
  }
  while (append("busy", ++round)) REQUIRE(round < 200);
  CHECK(RoundLog(outside).load().front()->commit.round == 7);
  log.release(log.unsettled({StorageItem::Kind::kVolume, "slow"}));
  REQUIRE(bool(append("busy", round)));
  CHECK(RoundLog(outside).load().front()->commit.round == round);
}

}  // namespace kith::copier::round_log_test
