// Replacements that keep the unchanged files, that swap one path, and their undoing.

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <fstream>

#include "../skip.h"
#include "copier/jobs.h"
#include "copier/restore/linked_trees.h"
#include "counter.h"

namespace kith::copier::reuse_test {
namespace {

namespace fs = std::filesystem;
using enum StageOrder::Step;

constexpr std::array kSnapshotTime = {timespec{1'000'000'000, 120'000'000},
                                      timespec{1'000'000'000, 120'000'000}};

/// A folder, a snapshot of it, and a stand-in for restic.
struct Library {
  Library() {
    for (const auto& [name, text] : snapshot) put(live + "/" + name, text);
    await_next_stamp();
  }

  /// The kernel's clock for stamps is coarse.
  void await_next_stamp() const {
    struct stat last {};
    struct stat now {};
    REQUIRE(stat((live + "/same").c_str(), &last) == 0);
    do {
      put_file(trees.top + "/clock", "tick");
      REQUIRE(stat((trees.top + "/clock").c_str(), &now) == 0);
    } while (now.st_ctim.tv_sec == last.st_ctim.tv_sec &&
             now.st_ctim.tv_nsec == last.st_ctim.tv_nsec);
  }

  static void put(const std::string& path, const std::string& text) {
    put_file(path, text);
    chmod(path.c_str(), 0644);
    utimensat(AT_FDCWD, path.c_str(), kSnapshotTime.data(), 0);
  }
  [[nodiscard]] bool can_reuse() const {
    return file_system_of(trees.source_fd.get()) == FileSystem::kTested ||
           (test::skipped("this needs TMPDIR on ext4, XFS or Btrfs"), false);
  }
  [[nodiscard]] std::string text(const std::string& name) const {
    return read_file(live + "/" + name).value_or("missing");
  }

  DataJobEnd ask(DataJob::Kind kind, const StageOrder& order = {}) {
    job.kind = kind;
    job.stage = order;
    return answer_data_job(*host.copier, job);
  }
  Staging stage(const StageOrder& order) {
    const DataJobEnd end = ask(DataJob::Kind::kStage, order);
    REQUIRE(end.error.message == "");
    return end.staged;
  }
  std::vector<KeptCopy> replace() {
    const DataJobEnd end = ask(DataJob::Kind::kReplace);
    REQUIRE(end.error.message == "");
    return end.kept;
  }

  /// Gives the names that it has written.
  std::set<std::string> fill() {
    std::set<std::string> written;
    for (const auto& [name, content] : snapshot)
      if (!name_exists(target + "/" + name) && name.starts_with(job.trees[0].below)) {
        put(target + "/" + name, content);
        written.insert(name);
      } else if (name_exists(target + "/" + name)) {
        REQUIRE(fs::hard_link_count(target + "/" + name) == 1);
        chmod((target + "/" + name).c_str(), 0644);
      }
    return written;
  }
  std::set<std::string> download(const std::string& id, const std::string& undoes = {}) {
    job.name = id;
    const Staging made = stage({kCreate, "library", "note of " + id, undoes});
    target = made.trees[0].path;
    if (target.empty()) return {};
    std::ofstream listed(made.notes + "/" + kListedFile);
    std::ofstream compared(made.notes + "/" + kComparedFile);
    for (const auto& [name, content] : snapshot) {
      listed << R"({"type":"file","mode":420,"mtime":"2001-09-09T01:46:40.12Z","path":"/top/)"
             << name << R"(","size":)" << content.size() << R"(,"uid":)" << geteuid()
             << R"(,"gid":)" << getegid() << "}\n";
      if (text(name) == content)
        compared << R"({"action":"unchanged","item":"/top/)" << name << "\"}\n";
    }
    listed.close();
    compared.close();
    (void)stage({kReuse});
    return fill();
  }

  Trees trees;
  Freezer freezer{trees.top};
  TestHost host{trees.top + "/a", freezer};
  std::string live = trees.source;
  std::map<std::string, std::string> snapshot = {
      {"album/one", "first"}, {"album/two", "second"}, {"rows", "old"}, {"same", "same"}};
  StorageItem item{StorageItem::Kind::kPath, live};
  DataJob job{.trees = {{.item = item, .files = 4, .bytes = 20'000'000, .stored = "/top"}},
              .items = {item}};
  std::string target;
};

using Names = std::set<std::string>;

/// Runs the test case once for each pair.
std::pair<std::string, std::string> each_pair(const Names& firsts, const Names& seconds) {
  std::pair<std::string, std::string> out;
  for (const std::string& first : firsts)
    for (const std::string& second : seconds)
      SUBCASE((first + ", " + second).c_str()) out = {first, second};
  return out;
}

TEST_CASE_FIXTURE(Library, "reuse: only what differs is staged, and the kept copy shares no file") {
  if (!can_reuse()) return;
  put(live + "/rows", "new");
  put_file(live + "/added", "new");
  fs::remove(live + "/album/one");
  const std::string inode = inode_of(AT_FDCWD, live + "/same");
  CHECK(download("first") == Names{"album/one", "rows"});
  CHECK(fs::hard_link_count(live + "/same") == 1);
  const std::vector<KeptCopy> kept = replace();
  for (const auto& [name, content] : snapshot) CHECK(text(name) == content);
  CHECK(inode_of(AT_FDCWD, live + "/same") == inode);
  CHECK(fs::hard_link_count(live + "/same") == 1);
  CHECK(measure(kept.at(0).path)->files == 2);
  CHECK(stage({kRecall, "library"}).note == "note of first");

  put_file(live + "/same", "later");
  (void)download("undo", "first");
  (void)replace();
  CHECK(text("same") + text("rows") + text("added") + text("album/one") == "samenewnewmissing");
  CHECK(text("album/two") == "second");
  CHECK(host.kept().size() == 1);
}

TEST_CASE_FIXTURE(Library, "reuse: a file that changes after the comparison is downloaded") {
  if (!can_reuse()) return;
  CHECK(download("first").empty());
  SUBCASE("under its old time") {
    put(live + "/rows", "new");
  }
  SUBCASE("it is removed") {
    fs::remove(live + "/rows");
  }
  SUBCASE("the snapshot has another attribute") {
    REQUIRE(setxattr((target + "/rows").c_str(), "user.note", "x", 1, 0) == 0);
  }
  CHECK(ask(DataJob::Kind::kReplace).error.code == ErrorCode::kUnavailable);
  CHECK(stage({kReview}).refill);
  host.restart();
  CHECK(ask(DataJob::Kind::kReplace).error.code == ErrorCode::kUnavailable);
  CHECK(stage({kReview}).refill);
  CHECK(fill() == Names{"rows"});
  // Nobody has heard how that run ended.
  CHECK(stage({kReview}).refill);
  CHECK(fill() == Names{"rows"});
  CHECK_FALSE(stage({.step = kReview, .filled = true}).refill);
  (void)replace();
  for (const auto& [name, content] : snapshot) CHECK(text(name) == content);
}

TEST_CASE_FIXTURE(Library, "reuse: no part of a damaged file is put in place") {
  job.trees[0].bytes = 100;
  put_file(live + "/rows", "present");
  fs::remove(live + "/same");
  (void)download("first");
  fs::create_hard_link(target + "/same", target + "/twin");
  (void)stage({.step = kReview, .lost = {"/top/rows", "/top/same"}, .filled = true});
  (void)replace();
  CHECK(text("rows") + text("same") + text("twin") + text("album/one") ==
        "presentmissingmissingfirst");
}

TEST_CASE_FIXTURE(Library, "replacement: one path is swapped, and its undoing touches no other") {
  job.trees[0].below = "album/one";
  const bool deleted = [&] {
    SUBCASE("its folder was deleted") return fs::remove_all(live + "/album") != 0;
    SUBCASE("it was changed") put_file(live + "/album/one", "changed");
    return false;
  }();
  put_file(live + "/rows", "new");
  (void)download("first");
  CHECK(stage({kReview}).adds == deleted);
  CHECK(replace().size() == (deleted ? 0 : 1));
  CHECK(text("album/one") + text("rows") == "firstnew");
  put_file(live + "/rows", "newer");
  CHECK(download("undo", "first").empty());
  (void)replace();
  CHECK(text("album/one") + text("rows") == (deleted ? "missingnewer" : "changednewer"));
}

TEST_CASE_FIXTURE(Library, "replacement: an undo leaves what was added beside the restored path") {
  snapshot = {{"album/2026/list", "old"}};
  job.trees[0].below = "album/2026/list";
  fs::remove_all(live + "/album");
  (void)download("first");
  (void)replace();
  std::string added;
  SUBCASE("nothing") {}
  SUBCASE("in its folder") added = "album/2026/july/wedding";
  SUBCASE("in the folder above") added = "album/cover";
  if (!added.empty()) put_file(live + "/" + added, "new");
  (void)download("undo", "first");
  (void)replace();
  CHECK(text("album/2026/list") == "missing");
  CHECK(name_exists(live + "/album") == !added.empty());
  CHECK(name_exists(live + "/album/2026") == added.starts_with("album/2026"));
  if (!added.empty()) CHECK(text(added) == "new");

  put_file(live + "/album/2026/august", "newer");
  (void)download("again", "undo");
  (void)replace();
  CHECK(text("album/2026/list") + text("album/2026/august") == "oldnewer");
  if (!added.empty()) CHECK(text(added) == "new");
}

TEST_CASE_FIXTURE(Library, "replacement: what its pieces spare is never renamed, nor undone") {
  put(live + "/album/one", "changed");
  put(live + "/album/two", "changed");
  put(live + "/rows", "new");
  put_file(live + "/album/shop/orders", "new");
  await_next_stamp();
  const auto all = [&] {
    return text("album/one") + " " + text("album/two") + " " + text("rows") + " " +
           text("album/shop/orders");
  };
  std::string restored;
  SUBCASE("an inner path is replaced") {
    job.trees[0].pieces = {{live, false}, {live + "/album/one", true}};
    restored = "first changed new new";
  }
  SUBCASE("an inner folder stays") {
    job.trees[0].pieces = {{live, true}, {live + "/album/shop", false}};
    restored = "first second old new";
  }
  const auto inodes = [&] {
    return identity_of(live) + identity_of(live + "/album") + identity_of(live + "/album/shop");
  };
  const std::string before = inodes();
  job.trees[0].bytes = 100;
  (void)download("first");
  const std::vector<KeptCopy> kept = replace();
  CHECK(all() == restored);
  REQUIRE(kept.size() == 1);
  CHECK(read_file(kept[0].path + "/album/one").value() == "changed");
  CHECK_FALSE(name_exists(kept[0].path + "/album/shop"));

  put_file(live + "/album/shop/orders", "newer");
  (void)download("undo", "first");
  (void)replace();
  CHECK(all() == "changed changed new newer");
  CHECK(inodes() == before);
}

TEST_CASE_FIXTURE(Library,
                  "replacement: an undo does not drop the old data of a path that it spares") {
  job.trees[0].bytes = 100;
  (void)download("first");
  (void)replace();
  job.name = "undo";
  job.trees[0].pieces = {{live, true}, {live + "/album", false}};
  CHECK(ask(DataJob::Kind::kStage, {kCreate, "library", "", "first"})
            .error.message.starts_with("the restore cannot be undone, because another project"));
}

TEST_CASE_FIXTURE(Library, "replacement: a database file is not put beside a newer journal") {
  const StorageItem database{item.kind, live + "/rows"};
  job = {.name = "first",
         .trees = {{.item = database, .file = true}},
         .items = {database, {item.kind, live + "/rows-wal"}}};
  put_file(stage({}).trees[0].path + "/file", "restored");
  put_file(live + "/rows-wal", "commits");
  CHECK(ask(DataJob::Kind::kReplace).error.message.starts_with(live + "/rows-wal belongs to"));
  fs::remove(live + "/rows-wal");
  (void)replace();
  CHECK(text("rows") == "restored");
}

TEST_CASE_FIXTURE(Library, "replacement: a kept file does not change with another name in use") {
  std::string kept_name = "twin";
  std::string used = live + "/same";
  SUBCASE("the file in use was not downloaded") {
    if (!can_reuse()) return;
  }
  SUBCASE("one path is restored") job.trees[0].below = kept_name = "rows";
  SUBCASE("the other name is outside the item") {
    job.trees[0].bytes = 100;
    put_file(used = trees.outside + "/same", "same");
  }
  fs::remove(live + "/" + kept_name);
  fs::create_hard_link(used, live + "/" + kept_name);
  await_next_stamp();
  (void)download("first");
  const std::vector<KeptCopy> kept = replace();
  std::ofstream(used, std::ios::app) << " and more";
  CHECK(read_file(kept.at(0).path + "/" + kept_name).value_or("missing") == "same");
}

TEST_CASE_FIXTURE(Library, "replacement: an undo joins the names that were one file") {
  if (!can_reuse()) return;
  // The snapshot has another file at one of these names, and lacks the other.
  const auto [twin, since] = each_pair({"rows", "twin"}, {"untouched", "written", "no room"});
  fs::remove(live + "/" + twin);
  fs::create_hard_link(live + "/same", live + "/" + twin);
  await_next_stamp();
  CHECK_FALSE(download("first").contains("same"));
  const std::vector<KeptCopy> kept = replace();
  const std::string restored = text(twin);
  if (since == "no room") {
    fs::remove(kept.at(0).path + "/" + twin);
    fs::create_hard_link(live + "/same", kept.at(0).path + "/" + twin);
  }
  if (since != "untouched") std::ofstream(live + "/same", std::ios::app) << " and more";
  const std::string later = text("same");
  await_next_stamp();
  (void)download("undo", "first");
  (void)replace();
  CHECK(text("same") + text(twin) == "samesame");
  CHECK(fs::equivalent(live + "/same", live + "/" + twin));
  CHECK(fs::hard_link_count(live + "/same") == 2);

  (void)download("again", "undo");
  (void)replace();
  CHECK(text("same") + text(twin) == later + restored);
  CHECK(fs::hard_link_count(live + "/same") == 1);
}

TEST_CASE_FIXTURE(Library, "replacement: a link that was made after a restore outlasts two undos") {
  if (!can_reuse()) return;
  fs::remove(live + "/rows");
  fs::create_hard_link(live + "/same", live + "/rows");
  await_next_stamp();
  (void)download("first");
  (void)replace();
  // Both trees of the undo then have this file at a path where the snapshot has another.
  fs::remove(live + "/rows");
  fs::create_hard_link(live + "/same", live + "/rows");
  for (const auto& [id, undone] : {std::pair("undo", "first"), std::pair("again", "undo")}) {
    await_next_stamp();
    (void)download(id, undone);
    (void)replace();
    CHECK(text("same") + text("rows") == "samesame");
    CHECK(fs::equivalent(live + "/same", live + "/rows"));
  }
}

TEST_CASE_FIXTURE(Library, "replacement: an undo joins a name that stayed, unless it has changed") {
  if (!can_reuse()) return;
  if (geteuid() != 0) return test::skipped("only root can open a file by its handle");
  job.trees[0].bytes = 100;
  const auto [place, change] =
      each_pair({"beside the path", "outside the item", "excluded"}, {"none", "mode", "content"});
  const std::string other = (place == "outside the item" ? trees.outside : live) + "/twin";
  if (place == "beside the path") job.trees[0].below = "rows";
  if (place == "excluded") job.trees[0].excluded = {"**/twin"};
  put(live + "/rows", "new");
  fs::create_hard_link(live + "/rows", other);
  (void)download("first");
  (void)replace();
  CHECK(text("rows") == "old");
  if (change == "mode") chmod(other.c_str(), 0600);
  if (change == "content") {
    std::ofstream(other) << "NEW";
    utimensat(AT_FDCWD, other.c_str(), kSnapshotTime.data(), 0);
  }
  const std::string stays = read_file(other).value();
  (void)download("undo", "first");
  (void)replace();
  CHECK(text("rows") + read_file(other).value() == "new" + stays);
  CHECK(fs::status(live + "/rows").permissions() == fs::perms(0644));
  CHECK(fs::equivalent(live + "/rows", other) == (change == "none"));
}

TEST_CASE_FIXTURE(Library, "replacement: what snapshots leave out stays in place") {
  job.trees[0].excluded = {"**/cache"};
  put_file(live + "/album/cache/thumb", "small");
  (void)download("first");
  const std::vector<KeptCopy> kept = replace();
  CHECK(text("album/cache/thumb") == "small");
  CHECK_FALSE(name_exists(kept.at(0).path + "/album/cache"));
  put_file(live + "/album/cache/later", "new");
  (void)download("undo", "first");
  (void)replace();
  CHECK(text("album/cache/thumb") + text("album/cache/later") == "smallnew");
}

TEST_CASE_FIXTURE(Library, "replacement: what is written to an excluded folder meanwhile is kept") {
  Swap swap;
  swap.place = live;
  swap.aside = trees.outside + "/aside";
  swap.stage = trees.outside + "/stage";
  swap.excluded = {"**/cache"};
  const std::string list = trees.outside + "/excluded";
  for (const char* name : {"old", "saved"}) put_file(live + "/cache/" + name, "before");
  fs::create_directories(swap.tree());
  REQUIRE(link_excluded(swap, list));
  put_file(live + "/cache/new/photo", "late");
  fs::remove(live + "/cache/saved");
  put_file(live + "/cache/saved", "again");
  fs::rename(live, swap.aside);
  fs::rename(swap.tree(), live);
  REQUIRE(unlink_excluded(swap, list));
  CHECK(text("cache/old") + text("cache/new/photo") == "beforelate");
  CHECK(read_file(swap.aside + "/cache/saved").value_or("missing") == "again");
  CHECK_FALSE(name_exists(swap.aside + "/cache/old"));
}

TEST_CASE_FIXTURE(Library, "replacement: a database is not swapped beside a present journal") {
  job.trees[0].below = "rows";
  put_file(live + "/rows", "new");
  put_file(live + "/rows-wal", "commits");
  (void)download("first");
  CHECK(ask(DataJob::Kind::kReplace).error.code == ErrorCode::kInvalid);
  CHECK(text("rows") == "new");
}

TEST_CASE_FIXTURE(Library, "replacement: a path follows no link out of its item") {
  job.trees[0].below = "album/one";
  (void)download("first");
  fs::remove_all(live + "/album");
  fs::create_directory_symlink(trees.outside, live + "/album");
  CHECK(ask(DataJob::Kind::kReplace).error.code == ErrorCode::kInvalid);
  CHECK_FALSE(name_exists(trees.outside + "/one"));
  job.trees[0].below = "../outside/one";
  CHECK(ask(DataJob::Kind::kStage).error.code == ErrorCode::kInvalid);
}

}  // namespace
}  // namespace kith::copier::reuse_test
