// The rest of a parent folder shares that folder with the inner items and the host's own files.

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <future>

#include "../skip.h"
#include "copier/jobs.h"
#include "copiers.h"
#include "io/loop.h"

namespace {
int renames_until_failure = -1;
}

// The linker sends every `renameat2` of this program here.
extern "C" int __real_renameat2(int, const char*, int, const char*, unsigned);
extern "C" int __wrap_renameat2(int from, const char* name, int to, const char* next,
                                unsigned flags) {
  if (renames_until_failure < 0 || renames_until_failure-- != 0)
    return __real_renameat2(from, name, to, next, flags);
  errno = EIO;
  return -1;
}

namespace kith::copier::parent_rest_test {

namespace fs = std::filesystem;
using doctest::Contains;
using Job = CopyJob::Kind;
using Names = std::set<std::string>;

const std::string kOddName = "Caf\xe9";

/// The files below the folder, without kith's own.
Names files_in(const std::string& folder) {
  Names out;
  for (const auto& entry : fs::recursive_directory_iterator(folder))
    if (const std::string path = entry.path().string().substr(folder.size() + 1);
        !entry.is_directory() && path.find(".kith-") == std::string::npos)
      out.insert(path);
  return out;
}

/// `home` has a parent folder with the inner items `wiki` and `media/new`, which are not copied
/// here.
struct Parent {
  bool start() {
    if (file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs TMPDIR on ext4, XFS or Btrfs"), false;
    for (const std::string& name : copied) put_file(at(home, name), name);
    for (const char* name : {"wiki/page", "media/new/part"}) put_file(at(home, name), "inner");
    fs::create_directories(at(other, "media/new"));
    put_file(at(other, "dns/hosts"), "own");
    put_file(at(other, "media/own" + kOddName), "own");
    home.items = other.items = {rest};
    tell(home, true);
    tell(other, false);
    run(home, {.kind = Job::kClaim, .items = {}});
    TestLink(home, other).wait_current();
    return true;
  }
  void tell(TestHost& host, bool first_home) const {
    RestOrder told = order;
    told.first_home = first_home;
    REQUIRE(note_rest_orders(host.copier->ledger, {told}));
  }
  static std::string at(const TestHost& host, const std::string& name = {}) {
    return host.own_folder + "/apps" + (name.empty() ? "" : "/" + name);
  }
  static CopyJobEnd ask(TestHost& host, CopyJob job) {
    if (job.items.empty()) job.items = host.items;
    job.at_own_path = host.at_own_path;
    return std::async(std::launch::async,
                      [&] { return host.enter(), answer_job(*host.copier, job); })
        .get();
  }
  static void run(TestHost& host, const CopyJob& job) { REQUIRE(ask(host, job).error == ""); }
  [[nodiscard]] Copy record(const TestHost& host) const {
    return host.copier->ledger.find(rest).value_or(Copy{});
  }
  [[nodiscard]] std::string standby(const TestHost& host) const {
    return host.copier->places.standby(rest, record(host));
  }
  [[nodiscard]] CopyJob promotion(const TestHost& from) const {
    const CopyRank& rank = record(from).rank;
    return {.kind = Job::kPromote, .items = {}, .rank = {rank.decisions, rank.generation + 1}};
  }
  void close(TestHost& from, TestHost& to) const {
    const uint64_t decisions = record(from).rank.decisions + 1;
    TestLink link(from, to);
    link.wait_current();
    link.change_order([&](SendOrder& next) { next.hand_over = decisions; });
    link.wait_until([&] { return record(from).role == CopyRole::kClosed; });
  }
  void hand_over(TestHost& from, TestHost& to) const {
    close(from, to);
    run(to, promotion(from));
  }
  static Names with(Names names, const Names& more) {
    names.insert(more.begin(), more.end());
    return names;
  }

  Trees trees;
  const Freezer freezer{trees.top};
  TestHost home{trees.top + "/a", freezer};
  TestHost other{trees.top + "/b", freezer};
  const StorageItem rest = rest_of({.name = "host-nas"}, std::string(kOwnFolder) + "/apps");
  RestOrder order{rest, {"/wiki", "/media/new"}};
  const Names copied = {"db", kOddName + "/song", std::string(250, 'a'), "media/old/film"};
  const Names inner = {"wiki/page", "media/new/part"};
  const Names own = {"dns/hosts", "media/own" + kOddName};
};

TEST_CASE_FIXTURE(Parent, "rest: it goes there and back, and each host keeps all other names") {
  if (!start()) return;
  CHECK(files_in(standby(other)) == copied);
  CHECK(files_in(at(other)) == own);
  put_file(at(home, "db-wal"), "written at the stop");
  hand_over(home, other);
  CHECK(files_in(at(other)) == with(with(copied, own), {"db-wal"}));
  fs::rename(at(other, "db-wal"), at(other, "media/saved"));
  other.restart();
  TestLink(other, home).wait_current();
  CHECK(files_in(at(home)) == inner);
  hand_over(other, home);
  TestLink(home, other).wait_current();
  CHECK(files_in(at(home)) == with(with(copied, inner), {"media/saved"}));
  CHECK(files_in(at(other)) == own);
  // Each copy was still a capture of the other.
  CHECK(home.kept().empty());
  CHECK(other.kept().empty());
}

TEST_CASE_FIXTURE(Parent, "rest: a private folder closes the host's own that it joins") {
  if (!start()) return;
  fs::permissions(at(home, "media"), fs::perms(0700));
  fs::permissions(at(other, "media"), fs::perms(0755));
  hand_over(home, other);
  CHECK(files_in(at(other)) == with(copied, own));
  CHECK((fs::status(at(other, "media")).permissions() & fs::perms::others_all) == fs::perms::none);
}

TEST_CASE_FIXTURE(Parent, "rest: its folder is never more open than the one above the original") {
  if (!start()) return;
  const auto is_open = [](const std::string& path) {
    return (fs::status(path).permissions() & fs::perms::others_exec) != fs::perms::none;
  };
  for (const std::string& name : {std::string("dns"), "media/own" + kOddName})
    fs::remove_all(at(other, name));
  for (const std::string& path : {trees.top, other.own_folder, at(home)})
    fs::permissions(path, fs::perms(0755));
  for (const std::string& path : {home.own_folder, at(other)})
    fs::permissions(path, fs::perms(0700));
  if (!is_open(parent_of(trees.top))) return test::skipped("this needs a public TMPDIR");
  close(home, other);
  renames_until_failure = 1;
  CHECK(ask(other, promotion(home)).error != "");
  REQUIRE(files_in(at(other)).size() == 1);
  CHECK_FALSE((is_open(at(other)) && is_open(other.own_folder)));
}

TEST_CASE_FIXTURE(Parent, "rest: one that is claimed anew elsewhere leaves the home its files") {
  if (!start()) return;
  run(other, {.kind = Job::kDiscard, .items = {}});
  run(other, {.kind = Job::kClaim, .items = {}, .rank = {1, 1}});
  run(home, {.kind = Job::kRetire, .items = {}, .winner = {record(other).lineage}});
  TestLink(other, home).wait_current();
  CHECK(files_in(at(home)) == with(copied, inner));
  CHECK(home.kept().empty());
}

TEST_CASE_FIXTURE(Parent,
                  "rest: one that is only read and claimed elsewhere joins the home's files") {
  home.at_own_path = {rest};
  order.only_read = true;
  if (!start()) return;
  run(other, {.kind = Job::kDiscard, .items = {}});
  for (const char* name : {"media/old/film", "media/old/sequel"}) put_file(at(other, name), "away");
  run(other, {.kind = Job::kClaim, .items = {}, .rank = {1, 1}});
  run(home, {.kind = Job::kRetire, .items = {}, .winner = {record(other).lineage}});
  TestLink(other, home).wait_current();
  CHECK(files_in(at(home)) == with(copied, inner));

  order.used = {"/media/old"};
  tell(home, true);
  CHECK(doctest::String(ask(home, promotion(other)).error.c_str()) ==
        Contains("/media/old exists there too"));
  order.used.clear();
  tell(home, true);

  hand_over(other, home);
  CHECK(files_in(at(home)) == with(with(with(copied, inner), own), {"media/old/sequel"}));
  CHECK(read_file(at(home, "media/old/film")).value_or("") == "media/old/film");
  REQUIRE(home.kept().size() == 1);
  CHECK(files_in(home.kept().front().path) == Names{"media/old/film"});
  CHECK(read_file(home.kept().front().path + "/media/old/film").value_or("") == "away");
}

TEST_CASE("rest: a promotion and a withdrawal go on after a crash at any rename") {
  for (int renames = 0; renames < 4; ++renames) {
    CAPTURE(renames);
    Parent scene;
    if (!scene.start()) return;
    scene.close(scene.home, scene.other);
    renames_until_failure = renames;
    REQUIRE(Parent::ask(scene.other, scene.promotion(scene.home)).error != "");
    scene.other.restart();
    // Half of it must not pass for a deletion of the other half.
    CHECK_FALSE(open_copies(*scene.other.copier, {scene.rest}));
    Parent::run(scene.other, {.kind = Job::kResume, .items = {}});
    CHECK(files_in(Parent::at(scene.other)) == Parent::with(scene.copied, scene.own));

    renames_until_failure = renames;
    REQUIRE_FALSE(scene.home.copier->places.withdraw(scene.rest));
    scene.home.restart();
    TestLink(scene.other, scene.home).wait_current();
    CHECK(files_in(Parent::at(scene.home)) == scene.inner);
    CHECK(files_in(scene.standby(scene.home)) == scene.copied);
    CHECK(scene.home.kept().empty());
  }
}

TEST_CASE_FIXTURE(Parent, "rest: a standby's own name in the way is reported, and never touched") {
  if (!start()) return;
  std::string name = "db";
  SUBCASE("in the top folder") {}
  SUBCASE("beside an inner item") name = "media/old";
  put_file(at(other, name), "own");
  CHECK(doctest::String(ask(other, {.kind = Job::kProbe, .items = {}}).error.c_str()) ==
        Contains(name.c_str()));
  CHECK(doctest::String(ask(other, promotion(home)).error.c_str()) == Contains("exists there too"));
  CHECK(record(other).role == CopyRole::kStandby);
  CHECK(files_in(at(other)) == with(own, {name}));
  fs::remove(at(other, name));
  fs::create_directories(at(other, name));  // as Docker does
  run(other, promotion(home));
  CHECK(files_in(at(other)) == with(copied, own));
}

TEST_CASE_FIXTURE(Parent, "rest: a link that 0.6.0 has left on the standby is not in the way") {
  if (!start()) return;
  for (const TestHost* host : {&home, &other}) fs::create_symlink("db", at(*host, "latest"));
  hand_over(home, other);
  REQUIRE(other.copier->places.withdraw(rest));
  CHECK(fs::read_symlink(standby(other) + "/latest") == "db");
}

TEST_CASE_FIXTURE(
    Parent, "rest: a shared folder gets its mode, and loses no permission that the host uses") {
  if (!start()) return;
  fs::remove(at(other, "media/own" + kOddName));
  fs::perms top = fs::status(at(other)).permissions();
  SUBCASE("the host has names in the top folder") {
    if (geteuid() == 0) top |= fs::perms(0770);
  }
  SUBCASE("it has none") fs::remove_all(at(other, "dns")), top = fs::perms(0770);
  for (const char* name : {"", "media"}) fs::permissions(at(home, name), fs::perms(0770));
  hand_over(home, other);
  CHECK(fs::status(at(other)).permissions() == top);
  CHECK(fs::status(at(other, "media")).permissions() == fs::perms(0770));
}

TEST_CASE_FIXTURE(Parent, "rest: a host keeps its spared folders after the list has lost them") {
  if (!start()) return;
  RestOrder first = order;
  first.inner.insert("/dns");
  first.spared = {"/dns"};
  REQUIRE(note_rest_orders(other.copier->ledger, {first}));
  run(other, promotion(home));
  tell(other, false);
  REQUIRE(other.copier->places.withdraw(rest));
  CHECK(files_in(at(other)) == own);
}

TEST_CASE_FIXTURE(Parent, "rest: a host's own folder joins it when a project mounts that") {
  if (!start()) return;
  hand_over(home, other);
  order.used = {"/dns"};
  tell(other, false);
  TestLink(other, home).wait_current();
  CHECK(files_in(standby(home)) == with(copied, {"dns/hosts"}));
}

TEST_CASE_FIXTURE(Parent, "rest: a folder that has just become an item is kept for good") {
  if (!start()) return;
  order.inner.insert("/media/old");
  tell(other, false);
  run(other, promotion(home));
  REQUIRE(other.kept().size() == 1);
  CHECK_FALSE(other.kept().front().earlier());
  CHECK(files_in(other.kept().front().path) == Names{"media/old/film"});
}

TEST_CASE_FIXTURE(Parent, "rest: a project that mounts a folder with a hole is its writer") {
  const HostUnit unit{.name = "host-nas"};
  Engine::Container container{};
  container.project = "sorter";
  container.writes = {{StorageItem::Kind::kPath, on_disk(rest.name) + "/media"}};
  CHECK(container.writes_entry(rest, {rest, unit.definition("sorter")}));
  CHECK_FALSE(container.writes_entry(rest, {rest, unit.definition("wiki")}));
}

TEST_CASE_FIXTURE(Parent, "rest: the item of another set is in the way too") {
  if (!start()) return;
  order.others = {"/db"};
  tell(other, false);
  CHECK(doctest::String(ask(other, promotion(home)).error.c_str()) ==
        Contains("/apps/db exists there too"));
}

TEST_CASE_FIXTURE(Parent, "rest: the first home sets aside what is in the way") {
  if (!start()) return;
  hand_over(home, other);
  TestLink(other, home).wait_current();
  put_file(at(home, "db"), "made meanwhile");
  put_file(at(home, "notes"), "made meanwhile");
  hand_over(other, home);
  CHECK(files_in(at(home)) == with(with(copied, inner), {"notes"}));
  CHECK(read_file(at(home, "db")).value_or("") == "db");
  REQUIRE(home.kept().size() == 1);
  CHECK(files_in(home.kept().front().path) == Names{"db"});
}

TEST_CASE_FIXTURE(Parent, "rest: an old primary keeps its last writes, and takes no inner item") {
  if (!start()) return;
  put_file(at(home, "unsent"), "last");
  run(other, promotion(home));
  run(home, {.kind = Job::kRetire, .items = {}, .winner = {record(other).lineage}});
  CHECK(files_in(at(home)) == inner);
  REQUIRE(home.kept().size() == 1);
  CHECK(files_in(home.kept().front().path) == with(copied, {"unsent"}));
  TestLink(other, home).wait_current();
  CHECK(files_in(standby(home)) == copied);
}

TEST_CASE_FIXTURE(Parent, "rest: one that is only read stays in place on the home") {
  home.at_own_path = {rest};
  if (!start()) return;
  fs::permissions(at(home), fs::perms(0750));
  fs::permissions(at(other), fs::perms(0777));
  hand_over(home, other);
  put_file(at(other, "media/second"), "new");
  fs::remove(at(other, "db"));
  TestLink(other, home).wait_current();
  Names now = with(with(copied, inner), {"media/second"});
  now.erase("db");
  CHECK(files_in(at(home)) == now);
  CHECK(fs::status(at(home)).permissions() == fs::perms(0750));
  // The other host does not see the inner item that this would take along.
  order.inner = {"/wiki"};
  tell(other, false);
  fs::remove_all(at(other, "media"));
  TestLink(other, home).wait_current();
  CHECK(fs::exists(at(home, "media/new/part")));
}

TEST_CASE_FIXTURE(Parent, "rest: two rests in one folder share no name") {
  if (!start()) return;
  const StorageItem second = rest_of({.name = "host-nuc"}, on_disk(rest.name));
  SUBCASE("the guest is only read") order.only_read = true;
  SUBCASE("it is written") {}
  REQUIRE(
      note_rest_orders(other.copier->ledger, {order, {second, {}, order.inner, {}, true, true}}));
  run(other, {.kind = Job::kClaim, .items = {second}});
  run(other, promotion(home));
  put_file(at(other, "later"), "new");
  const auto names_of = [&](const StorageItem& item) {
    Names out;
    const auto root = other.copier->places.open(item, at(other), {.path = at(other)});
    REQUIRE(Finder(*root).walk([&](const std::string& path, const Name& name) {
      if (S_ISREG(name.info.st_mode)) out.insert(path);
      return Status{};
    }));
    return out;
  };
  CHECK(names_of(rest) == (order.only_read ? copied : with(copied, {"later"})));
  CHECK(names_of(second) == (order.only_read ? with(own, {"later"}) : own));
}

TEST_CASE_FIXTURE(Parent, "rest: it takes over from the entries of 0.6.0, whose copies then go") {
  const StorageItem entry{StorageItem::Kind::kPath, on_disk(rest.name) + "/db"};
  order.superseded = {"/db"};
  if (!start()) return;
  home.items = other.items = {rest, entry};
  run(home, {.kind = Job::kClaim, .items = {entry}});
  TestLink(home, other).wait_current();
  SUBCASE("a failover meanwhile installs each file once") {
    run(other, promotion(home));
    CHECK(files_in(at(other)) == with(copied, own));
  }
  SUBCASE("the unit stops listing them") {
    run(other, {.kind = Job::kProbe, .items = {rest}});
    CHECK(other.copier->ledger.find(entry));
    order.superseded.clear();
    for (TestHost* host : {&home, &other}) {
      tell(*host, host == &home);
      run(*host, {.kind = Job::kProbe, .items = {rest}});
      CHECK_FALSE(host->copier->ledger.find(entry));
    }
    CHECK_FALSE(fs::exists(at(other, ".kith-standby-db")));
    CHECK(files_in(at(home)) == with(copied, inner));
    CHECK(files_in(standby(other)) == copied);
  }
}

TEST_CASE_FIXTURE(Parent,
                  "rest: a file that has left for a part that lags is kept by a promotion") {
  if (!start()) return;
  put_file(at(home, "film"), random_text(2 << 20, 1));
  put_file(at(home, "db-journal"), "passing");
  TestLink(home, other).wait_current();
  fs::rename(at(home, "film"), at(home, "wiki/film"));
  fs::remove(at(home, "db-journal"));
  TestLink(home, other).wait_current();
  CHECK(files_in(standby(other)) == copied);
  const StorageItem wiki{StorageItem::Kind::kPath, on_disk(rest.name) + "/wiki"};
  const NodeId peer = home.identity.id();
  const Items items = {rest, wiki};
  other.copier->links.set_orders(
      {{}, {{.items = items, .from = peer, .parts = {{{rest}}, {{wiki}}}}}},
      other.copier->links.credentials());
  SUBCASE("that part has had no round since") {
    run(other, promotion(home));
    REQUIRE(other.kept().size() == 1);
    const Names kept = files_in(other.kept().front().path);
    CHECK((kept.size() == 1 && kept.begin()->ends_with("/film")));
  }
  SUBCASE("it has") {
    const Items part = {wiki};
    other.copier->links.stay_current(items, peer, {&part},
                                     read_now().mono + std::chrono::seconds(1));
    run(other, promotion(home));
    CHECK(other.kept().empty());
  }
}

}  // namespace kith::copier::parent_rest_test
