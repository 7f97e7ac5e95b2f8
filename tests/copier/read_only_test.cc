// Folders and files that containers only read stay in place on the home while it is the standby.

#include "copier/receive/read_only.h"

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <future>

#include "../skip.h"
#include "copier/jobs.h"
#include "copier/receive/standby.h"
#include "copier/tree/capturer.h"
#include "copiers.h"
#include "io/standby_marker.h"

namespace kith::copier::read_only_test {

namespace fs = std::filesystem;
using doctest::Contains;
using Job = CopyJob::Kind;

std::string text_of(const std::string& path) {
  return read_file(path).value_or("(missing)");
}

/// As an editor does.
void replace(const std::string& path, const std::string& text) {
  put_file(path + ".new", text);
  fs::rename(path + ".new", path);
}

/// A project with a database, a folder of keys and a single file, whose primary is `home`.
struct Project {
  bool start() {
    if (file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs TMPDIR on ext4, XFS or Btrfs"), false;
    put_file(home.volume + "/rows", "0");
    put_file(keys + "/authorized", "owner");
    put_file(keys + "/config", "first");
    put_file(keys + "/old/film", random_text(3 << 20, 1));
    put_file(home.own_folder + "/archive/cert1", "expired");
    fs::create_symlink("archive/cert1", cert);
    fs::create_directories(other.own_folder);
    home.items = other.items = {home.item, cert_item, keys_item};
    home.at_own_path = {cert_item, keys_item};
    run(home, {.kind = Job::kClaim, .items = {}});
    TestLink(home, other).wait_current();
    inode = identity_of(keys);
    return true;
  }
  static CopyJobEnd ask(TestHost& host, CopyJob job) {
    if (job.items.empty()) job.items = host.items;
    job.at_own_path = host.at_own_path;
    return std::async(std::launch::async,
                      [&] { return host.enter(), answer_job(*host.copier, job); })
        .get();
  }
  static void run(TestHost& host, const CopyJob& job) { REQUIRE(ask(host, job).error == ""); }
  static Copy record(const TestHost& host, const StorageItem& item) {
    return host.copier->ledger.find(item).value_or(Copy{});
  }
  static void hand_over(TestHost& from, TestHost& to) {
    const uint64_t decisions = from.copy().rank.decisions + 1;
    {
      TestLink link(from, to);
      link.wait_current();
      link.change_order([&](SendOrder& order) { order.hand_over = decisions; });
      link.wait_until([&] { return from.copy().role == CopyRole::kClosed; });
    }
    run(to, {.kind = Job::kPromote,
             .items = {},
             .rank = {decisions, from.copy().rank.generation + 1},
             .round = from.copy().round});
  }
  /// `meanwhile`: before the lost host's copier starts again.
  static void fail_over(TestHost& from, TestHost& to, const std::function<void()>& meanwhile = {}) {
    const CopyRank rank = from.copy().rank;
    run(to, {.kind = Job::kPromote, .items = {}, .rank = {rank.decisions, rank.generation + 1}});
    if (meanwhile) meanwhile();
    from.boot += "+";
    from.restart();
    CopyJob retire{.kind = Job::kRetire, .items = {}};
    for (const StorageItem& item : from.items) retire.winner.push_back(record(to, item).lineage);
    run(from, retire);
  }
  /// That rounds go on, and that the agent would take the home for a whole standby.
  void check_follows(const TestLink& link) {
    const std::string rows = random_id();
    put_file(other.volume + "/rows", rows);
    link.wait_current();
    CHECK(text_of(home.path() + "/rows") == rows);
    CHECK(promotable(home.copier->ledger.state().copies, home.items));
    for (const StorageItem& item : home.items) {
      CHECK(record(home, item).content == record(other, item).content);
      CHECK(record(home, item).lineage.ancestor_of(record(other, item).lineage));
    }
  }
  /// The home is the primary again, and the other host has all its files.
  void check_copied_back() {
    TestLink(home, other).wait_current();
    CHECK(difference(describe(keys), describe(other.own_folder + "/.kith-standby-keys/copy")) ==
          "");
    CHECK(text_of(other.own_folder + "/.kith-standby-cert/copy/file") == text_of(cert));
  }
  static std::vector<KeptCopy> conflicts(const TestHost& host) {
    std::vector<KeptCopy> out = host.kept();
    std::erase_if(out, std::mem_fn(&KeptCopy::earlier));
    return out;
  }

  Trees trees;
  Freezer freezer{trees.top};
  TestHost home{trees.top + "/a", freezer};
  TestHost other{trees.top + "/b", freezer};
  const StorageItem keys_item{StorageItem::Kind::kPath, kOwnFolder + std::string("/keys")};
  const StorageItem cert_item{StorageItem::Kind::kPath, kOwnFolder + std::string("/cert")};
  const std::string keys = home.own_folder + "/keys";
  const std::string cert = home.own_folder + "/cert";
  const std::string other_keys = other.own_folder + "/keys";
  const std::string other_cert = other.own_folder + "/cert";
  std::string inode;
};

TEST_CASE_FIXTURE(Project, "read-only: it stays in place, without a second copy") {
  if (!start()) return;
  const Description before = describe(home.own_folder);
  SUBCASE("a handover") {
    hand_over(home, other);
  }
  SUBCASE("a power cut") {
    fail_over(home, other);
  }
  for (int start = 0; start < 2; ++start) {
    {
      const TestLink link(other, home);
      check_follows(link);
      CHECK(link.state().sent_bytes < 10'000);
      CHECK(ask(home, {.kind = Job::kProbe, .items = {}}).error == "");
      CHECK(home.copier->rehearsal.ignored().empty());
    }
    CHECK(difference(before, describe(home.own_folder)) == "");
    home.restart();
    home.at_own_path.clear();  // it leaves the list
  }
  hand_over(other, home);
  CHECK(identity_of(keys) == inode);
  CHECK_FALSE(record(home, keys_item).at_own_path);
  check_copied_back();
  CHECK(home.kept().empty());
  CHECK(other.kept().empty());
}

TEST_CASE_FIXTURE(Project, "read-only: what only the home changes survives, and is copied back") {
  if (!start()) return;
  const auto renew = [&] {
    put_file(keys + "/authorized", "newer");
    fs::remove(keys + "/config");
    put_file(home.own_folder + "/archive/cert2", "renewed");
    fs::remove(cert);
    fs::create_symlink("archive/cert2", cert);
  };
  bool renewed = false;
  SUBCASE("while it is the standby") {
    hand_over(home, other);
  }
  SUBCASE("before its copier starts") {
    fail_over(home, other, renew), renewed = true;
  }
  SUBCASE("and its manifests are lost") {
    fail_over(home, other, renew), renewed = true;
    for (const StorageItem& item : home.at_own_path) home.copier->trackers.remove(item);
  }
  {
    const TestLink link(other, home);
    link.wait_current();
    if (!renewed) renew();
    check_follows(link);
    CHECK(link.state().flaw == "");
  }
  renewed ? fail_over(other, home) : hand_over(other, home);
  check_copied_back();
  CHECK(text_of(keys + "/authorized") == "newer");
  CHECK_FALSE(fs::exists(keys + "/config"));
  CHECK(text_of(cert) == "renewed");
  CHECK(text_of(home.own_folder + "/archive/cert1") == "expired");
  CHECK(conflicts(home).empty());
  CHECK(conflicts(other).empty());
}

TEST_CASE_FIXTURE(Project, "read-only: the home may replace the whole folder") {
  if (!start()) return;
  hand_over(home, other);
  {
    const TestLink link(other, home);
    link.wait_current();
    put_file(keys + ".new/authorized", "fresh");
    fs::rename(keys, keys + ".old");
    fs::rename(keys + ".new", keys);
    check_follows(link);
  }
  hand_over(other, home);
  check_copied_back();
  CHECK(text_of(keys + "/authorized") == "fresh");
  CHECK(conflicts(other).empty());
}

TEST_CASE_FIXTURE(Project, "read-only: the changes of the other host arrive, file by file") {
  if (!start()) return;
  fail_over(home, other);
  {
    const TestLink link(other, home);
    link.wait_current();
    put_file(keys + "/authorized", "newer");
    put_file(keys + "/added", "at home");
    fs::create_hard_link(keys + "/config", home.own_folder + "/backup");
    put_file(other_keys + "/config", "second");
    put_file(other_keys + "/old/film", "cut", 1 << 20);
    replace(other_cert, "renewed there");
    check_follows(link);
    fs::rename(other_keys + "/old", other_keys + "/new");
    check_follows(link);
    put_file(other_cert, "R");
    check_follows(link);
    CHECK(link.state().flaw == "");
    CHECK(link.state().sent_bytes < 100'000);
  }
  CHECK(text_of(keys + "/config") == "second");
  CHECK(text_of(keys + "/new/film") == text_of(other_keys + "/new/film"));
  CHECK_FALSE(fs::exists(keys + "/old"));
  CHECK(text_of(home.own_folder + "/archive/cert1") == "Renewed there");
  hand_over(other, home);
  check_copied_back();
  CHECK(identity_of(keys) == inode);
  CHECK(text_of(keys + "/authorized") == "newer");
  CHECK(text_of(keys + "/added") == "at home");
  CHECK(conflicts(home).empty());
  CHECK(conflicts(other).empty());
}

TEST_CASE_FIXTURE(Project, "read-only: random changes of the other host arrive") {
  if (!start()) return;
  hand_over(home, other);
  {
    const TestLink link(other, home);
    link.wait_current();
    trees.source = other_keys;
    for (uint64_t seed = 1; seed <= 8; ++seed) {
      Rng rng(seed);
      change_randomly(trees, 15, rng);
      link.wait_current();
      REQUIRE(link.state().flaw == "");
      REQUIRE(difference(describe(other_keys), describe(keys)) == "");
    }
  }
  CHECK(conflicts(home).empty());
}

TEST_CASE_FIXTURE(Project,
                  "read-only: if both change a name, the home's stays and the other is kept") {
  if (!start()) return;
  hand_over(home, other);
  std::string kept_name = "/config";
  {
    const TestLink link(other, home);
    link.wait_current();
    SUBCASE("both write to a file") {
      put_file(keys + "/config", "at home");
    }
    SUBCASE("the home removes it") {
      fs::remove(keys + "/config");
    }
    SUBCASE("both add it") {
      put_file(keys + (kept_name = "/added"), "at home");
    }
    SUBCASE("the home adds to a folder that the other removes") {
      put_file(keys + "/old/added", "at home");
      fs::rename(other_keys + "/old", trees.outside + "/old");
    }
    SUBCASE("the home closes a folder that the other adds to") {
      fs::permissions(keys + "/old", fs::perms(0700));
      kept_name = "/old/added";
    }
    const Description at_home = describe(keys);
    put_file(other_keys + kept_name, "elsewhere");
    check_follows(link);
    CHECK(link.state().flaw.c_str() == Contains("keys was changed on both hosts"));
    CHECK(difference(at_home, describe(keys)) == "");
  }
  const Description at_home = describe(keys);
  home.restart();
  hand_over(other, home);
  check_copied_back();
  CHECK(difference(at_home, describe(keys)) == "");
  REQUIRE(conflicts(other).size() == 1);
  CHECK(conflicts(other).front().diverged);
  CHECK(text_of(conflicts(other).front().path + kept_name) == "elsewhere");
}

TEST_CASE_FIXTURE(Project, "read-only: a single file that both replace is kept twice") {
  if (!start()) return;
  fail_over(home, other, [&] { replace(cert, "at home"), replace(other_cert, "elsewhere"); });
  check_follows(TestLink(other, home));
  fail_over(other, home);
  check_copied_back();
  CHECK(text_of(cert) == "at home");
  REQUIRE(conflicts(other).size() == 1);
  CHECK(text_of(conflicts(other).front().path + "/file") == "elsewhere");
}

TEST_CASE("read-only: a later fork of the primary's history is not taken for the home's") {
  Project project;
  if (!project.start()) return;
  TestHost third(project.trees.top + "/c", project.freezer);
  fs::create_directories(third.own_folder);
  third.items = project.home.items;
  Project::fail_over(project.home, project.other);
  put_file(project.keys + "/config", "at home");
  put_file(project.other_keys + "/config", "elsewhere");
  Project::hand_over(project.other, third);
  Project::hand_over(third, project.home);
  TestLink(project.home, third).wait_current();
  CHECK(text_of(project.keys + "/config") == "at home");
  REQUIRE(Project::conflicts(third).size() == 1);
  CHECK(text_of(Project::conflicts(third).front().path + "/config") == "elsewhere");
}

TEST_CASE_FIXTURE(Project, "read-only: a write during a round fails it") {
  if (!start()) return;
  hand_over(home, other);
  const TrackerHold tracker = home.copier->trackers.borrow(keys_item, record(home, keys_item));
  const Root root = open_tree(keys).value();
  OwnChanges changes(tracker->manifest, root);
  must(changes.check({Op::Kind::kRemove, 0, "old"}));
  put_file(keys + "/config", "another file");
  CHECK(changes.check_again());
  put_file(keys + "/old/added", "at home");
  CHECK(changes.check_again().error().code == ErrorCode::kConflict);
}

TEST_CASE_FIXTURE(Project,
                  "read-only: a journal that is applied after a reboot keeps later writes") {
  if (!start()) return;
  hand_over(home, other);
  TestLink(other, home).wait_current();
  const Copy before = record(home, keys_item);
  JournalWriter journal(journal_path(*home.copier, {keys_item}));
  must(journal.put({Op::Kind::kRemove, 0, "old"}));
  must(journal.commit(encode(Message{.kind = Message::Kind::kCommit,
                                     .items = {keys_item},
                                     .copies = {before},
                                     .round = 5,
                                     .bases = {before.round},
                                     .at_own_path = {keys_item}})));
  put_file(keys + "/old/added", "after the boot");
  home.restart();
  run(home, {.kind = Job::kForget, .items = {}});
  CHECK_FALSE(fs::exists(keys + "/old"));
  REQUIRE(home.kept().size() == 1);
  CHECK(text_of(home.kept().front().path + "/old/added") == "after the boot");
  CHECK_FALSE(fs::exists(home.kept().front().path + "/old/film"));
}

TEST_CASE_FIXTURE(Project, "read-only: a missing folder gets no marker, and is found again") {
  if (!start()) return;
  fail_over(home, other, [&] { fs::rename(keys, keys + ".away"); });
  {
    const TestLink link(other, home);
    put_file(other_keys + "/config", "second");
    put_file(other.volume + "/rows", "1");
    link.wait_current();
    CHECK(text_of(home.path() + "/rows") == "1");
    CHECK(link.state().error == "");
    CHECK(link.state().flaw.c_str() == Contains("`kith volume rm --force --node home "));
  }
  CHECK_FALSE(fs::exists(fs::symlink_status(keys)));
  CHECK(text_of(other_keys + "/authorized") == "owner");
  CHECK(ask(home, {.kind = Job::kProbe, .items = {}}).error.c_str() == Contains("was removed"));
  CHECK(ask(home, {.kind = Job::kPromote, .items = {}}).error != "");
  SUBCASE("it is put back") {
    fs::rename(keys + ".away", keys);
  }
  SUBCASE("it is copied again") {
    run(home, {.kind = Job::kDiscard, .items = {keys_item}});
    TestLink(other, home).wait_current();
  }
  check_follows(TestLink(other, home));
  CHECK(difference(describe(other_keys), describe(keys)) == "");
  CHECK(ask(home, {.kind = Job::kProbe, .items = {}}).error == "");
}

TEST_CASE_FIXTURE(Project, "read-only: rounds go on while items vanish and return") {
  if (!start()) return;
  hand_over(home, other);
  const TestLink link(other, home);
  check_follows(link);
  fs::rename(keys, keys + ".away");
  fs::create_directory(keys);  // as a bare mount point
  fs::rename(home.own_folder + "/archive", home.own_folder + "/away");
  link.wait_until([&] { return !link.state().flaw.empty(); });
  put_file(other_keys + "/added", "meanwhile");
  replace(other_cert, "renewed");
  put_file(other.volume + "/large", random_text(3 << 20, 2));
  link.wait_current();
  CHECK(text_of(home.path() + "/large") == text_of(other.volume + "/large"));
  CHECK(fs::is_empty(keys));
  CHECK_FALSE(fs::exists(home.own_folder + "/archive"));

  fs::rename(keys + ".away", keys);
  fs::rename(home.own_folder + "/away", home.own_folder + "/archive");
  link.wait_until([&] { return link.state().flaw.empty(); });
  check_follows(link);
  CHECK(difference(describe(other_keys), describe(keys)) == "");
  CHECK(text_of(cert) == "renewed");
  CHECK(conflicts(home).empty());
}

TEST_CASE_FIXTURE(Project, "read-only: a missing folder that containers may write to is refused") {
  if (!start()) return;
  fail_over(home, other, [&] { fs::rename(keys, keys + ".away"); });
  home.at_own_path.clear();
  const TestLink link(other, home);
  link.wait_until([&] { return link.state().lasting; });
  CHECK(link.state().error.c_str() == Contains("was removed there"));
}

TEST_CASE_FIXTURE(Project, "read-only: a removed folder does not block new data of its name") {
  if (!start()) return;
  fail_over(home, other, [&] { fs::remove_all(keys); });
  REQUIRE(other.copier->places.discard(keys_item));
  fs::remove_all(other_keys);
  put_file(other_keys + "/new", "new");
  run(other, {.kind = Job::kClaim, .items = {}});
  home.at_own_path = {cert_item};
  const TestLink link(other, home);
  check_follows(link);
  CHECK(text_of(home.own_folder + "/.kith-standby-keys/copy/new") == "new");
}

TEST_CASE_FIXTURE(Project, "read-only: its removal leaves the project's other copies whole") {
  if (!start()) return;
  hand_over(home, other);
  {
    const TestLink link(other, home);
    link.wait_current();
    check_follows(link);
    REQUIRE_FALSE(home.copier->log.unsettled(home.item).empty());
    fs::rename(keys, keys + ".away");
    link.wait_until([&] { return !link.state().flaw.empty(); });
  }
  fs::rename(keys + ".away", keys);
  CHECK(ask(home, {.kind = Job::kPromote, .items = {}}).error == "");
}

TEST_CASE_FIXTURE(Project, "read-only: a withdrawn copy returns when it enters the list") {
  if (!start()) return;
  const Items listed = std::exchange(home.at_own_path, {});
  hand_over(home, other);
  TestLink(other, home).wait_current();
  REQUIRE(is_standby_marker(keys));
  home.at_own_path = listed;
  {
    const TestLink link(other, home);
    link.wait_current();
    put_file(other_cert, "renewed");
    check_follows(link);
    CHECK(link.state().flaw == "");
  }
  CHECK(identity_of(keys) == inode);
  CHECK(text_of(cert) == "renewed");
}

TEST_CASE_FIXTURE(Project, "read-only: what containers write is never left out") {
  if (!start()) return;
  hand_over(home, other);
  TestLink(other, home).wait_current();
  home.at_own_path.clear();
  put_file(keys + "/config", "at home");
  put_file(other_keys + "/config", "elsewhere");
  {
    const TestLink link(other, home);
    link.wait_until([&] { return link.state().lasting; });
    CHECK(link.state().error.c_str() == Contains("containers may now write to it"));
  }
  run(home, {.kind = Job::kDiscard, .items = {keys_item}});
  check_follows(TestLink(other, home));
  CHECK(text_of(keys + "/config") == "at home");
  CHECK(text_of(home.own_folder + "/.kith-standby-keys/copy/config") == "elsewhere");
}

TEST_CASE_FIXTURE(Project, "read-only: no job moves it, and it needs no record") {
  if (!start()) return;
  const Description before = describe(home.own_folder);
  fail_over(home, other);
  SUBCASE("it is set aside") {
    run(home, {.kind = Job::kSetAside, .items = home.at_own_path});
  }
  SUBCASE("it is discarded") {
    TestLink(other, home).wait_current();
    run(home, {.kind = Job::kDiscard, .items = home.at_own_path});
  }
  REQUIRE_FALSE(home.copier->ledger.find(keys_item));
  CHECK(difference(before, describe(home.own_folder)) == "");
  {
    const TestLink link(other, home);
    check_follows(link);
    CHECK(link.state().flaw == "");
  }
  run(home, {.kind = Job::kTake, .items = {}, .rank = {5, 5}});
  CHECK(difference(before, describe(home.own_folder)) == "");
  CHECK(home.kept().empty());
}

}  // namespace kith::copier::read_only_test
