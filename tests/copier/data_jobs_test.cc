// Checkpoints and replacements.

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <future>
#include <thread>

#include "../skip.h"
#include "copier/checkpoint/checkpoint_store.h"
#include "copier/checkpoint/local_capture.h"
#include "copier/jobs.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/instant_capture.h"
#include "counter.h"

namespace {
int renames_until_kill = -1;
}

// The linker sends every `rename` of this program here.
extern "C" int __real_rename(const char* from, const char* to);
extern "C" int __wrap_rename(const char* from, const char* to) {
  if (renames_until_kill >= 0 && renames_until_kill-- == 0) (void)raise(SIGKILL);
  return __real_rename(from, to);
}

namespace kith::copier::data_jobs_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using enum DataJob::Kind;

StorageItem path_item(const std::string& path) {
  return {StorageItem::Kind::kPath, path};
}

FileStamp stamp_at(const std::string& path) {
  struct stat info {};
  REQUIRE(lstat(path.c_str(), &info) == 0);
  return stamp_of(info);
}

/// Runs `work` in a child process. False: it needed no more renames than that.
bool killed_at_rename(int renames, const std::function<void()>& work) {
  const pid_t child = fork();
  if (child == 0) {
    renames_until_kill = renames;
    work();
    _exit(0);
  }
  int status = 0;
  REQUIRE(waitpid(child, &status, 0) == child);
  REQUIRE((status == 0 || WTERMSIG(status) == SIGKILL));
  return status != 0;
}

/// A host with a volume, a folder and a single file.
struct Project {
  Project() {
    put_file(host.volume + "/rows", "old");
    put_file(host.volume + "/later", "old");
    put_file(trees.source + "/rows", "old");
    put_file(single, "old");
  }
  ~Project() {
    if (host.copier) unmount_checkpoints(*host.copier);
  }

  DataJobEnd ask(DataJob::Kind kind) {
    job.kind = kind;
    job.items.clear();
    for (const DataTree& tree : job.trees) job.items.push_back(tree.item);
    return answer_data_job(*host.copier, job);
  }
  DataJobEnd run(DataJob::Kind kind) {
    DataJobEnd end = ask(kind);
    REQUIRE(end.error.message == "");
    return end;
  }
  doctest::String refusal(DataJob::Kind kind) { return ask(kind).error.message.c_str(); }

  std::vector<DataTree> checkpoint() {
    std::vector<DataTree> made = run(kCheckpoint).checkpoint.trees;
    REQUIRE(made.size() == job.trees.size());
    for (const DataTree& tree : made)
      if (tree.file)
        CHECK(*read_file(tree.path + "/file") == *read_file(single));
      else
        REQUIRE(difference(describe(place(tree)), describe(tree.path)) == "");
    return made;
  }
  void stage() {
    for (const DataTree& tree : run(kStage).staged.trees) {
      put_file(tree.path + (tree.file ? "/file" : "/rows"), "new");
      chmod(tree.path.c_str(), 0751);
    }
  }
  [[nodiscard]] std::string place(const DataTree& tree) const {
    return tree.item == host.item ? host.volume : tree.item.name;
  }
  void check_all(const std::string& text) const {
    for (const DataTree& tree : job.trees) {
      CHECK(read_file(place(tree) + (tree.file ? "" : "/rows")).value_or("missing") == text);
      if (!tree.file)
        CHECK((fs::status(place(tree)).permissions() == fs::perms(0751)) == (text == "new"));
    }
  }
  /// Adds an item that is a mount point.
  bool add_disk(int megabytes) {
    if (!disk.emplace(mount, megabytes).mounted())
      return test::skipped("this needs root and loop devices"), false;
    put_file(mount + "/rows", "old");
    job.trees.push_back({path_item(mount)});
    return true;
  }
  [[nodiscard]] bool on_tested_disk() const {
    return file_system_of(trees.source_fd.get()) == FileSystem::kTested ||
           (test::skipped("this needs TMPDIR on ext4, XFS or Btrfs"), false);
  }
  [[nodiscard]] std::string leftovers() const {
    std::string out;
    for (const auto& one : fs::recursive_directory_iterator(trees.top))
      for (const char* mark : {".kith-", "checkpoint-", "kept-"})
        if (one.path().string().find(mark, trees.top.size()) != std::string::npos)
          out += one.path().string() + " ";
    return out;
  }

  Trees trees;
  Freezer freezer{trees.top};
  std::optional<TestDisk> disk;
  TestHost host{trees.top + "/a", freezer};
  std::string single = trees.top + "/single.db";
  std::string mount = trees.top + "/disk";
  DataJob job{.name = "shop",
              .trees = {{.item = host.item, .files = 1},
                        {path_item(trees.source)},
                        {.item = path_item(single), .file = true}}};
};

}  // namespace

TEST_CASE_FIXTURE(Project, "checkpoint: it follows random changes, damage and reboots") {
  Rng rng(52);
  for (int round = 0; round < 24; ++round) {
    CAPTURE(round);
    (void)change_randomly(trees, 25, rng);
    put_file(single, std::to_string(round));
    job.copying = round % 5 == 4 ? Copying::kAll : Copying::kBusy;
    const std::vector<DataTree> made = checkpoint();
    const auto entry = [&](size_t index) {
      return checkpoint_entry(checkpoint_folder(*host.copier, "shop"), made[index]);
    };
    if (round % 4 == 1) put_file(entry(1) + "/.kith-checkpoint-tree/stray/file", "x");
    if (round % 4 == 2) REQUIRE(fs::remove(entry(0) + "/.kith-checkpoint-tree/rows"));
    if (round % 6 == 3) REQUIRE(fs::remove(entry(1) + "/manifest"));
    if (round % 6 == 5) host.boot += "+", host.restart();
  }
  job.except = {"shop"};
  (void)run(kDrop);
  CHECK(leftovers() != "");
  job.except.clear();
  (void)run(kDrop);
  CHECK(leftovers() == "");
}

TEST_CASE_FIXTURE(Project, "checkpoint: an unchanged copy is neither read nor touched") {
  job.copying = Copying::kAll;
  if (!on_tested_disk()) return;
  const CountingChild idle({});
  if (!idle.runs()) return;
  host.run_container(idle.id, idle.pid, host.volume);
  constexpr int64_t kSize = 8 << 20;
  put_file(host.volume + "/album/photo", random_text(kSize, 1));
  const DataTree first = checkpoint().front();
  CHECK(first.files == 3);
  CHECK(first.bytes == kSize + 6);
  const FileStamp before = stamp_at(first.path + "/album/photo");
  put_file(host.volume + "/rows", "new");
  host.restart();
  const int64_t read = bytes_read();
  (void)run(kCheckpoint);
  CHECK(bytes_read() - read < kSize / 8);
  CHECK(*read_file(first.path + "/rows") == "new");
  host.boot += "+";
  host.restart();
  (void)checkpoint();
  CHECK(stamp_at(first.path + "/album/photo") == before);

  job.trees.front().live = true;
  CHECK(checkpoint().front().path == host.volume);
  CHECK_FALSE(fs::exists(first.path));
}

TEST_CASE_FIXTURE(Project, "checkpoint: a source that is not the data is an error") {
  using doctest::Contains;
  Expectation& folder = job.expected[path_item(trees.source)];
  fs::remove_all(trees.source);
  CHECK(run(kCheckpoint).checkpoint.trees.size() == 2);
  folder = {.exists = true};
  CHECK(refusal(kCheckpoint) == Contains("was removed or replaced"));
  fs::create_directory(trees.source);
  folder = {.unmounted = "/mnt/big"};
  CHECK(refusal(kCheckpoint) == Contains("/mnt/big, which is not mounted"));
  CHECK(refusal(kStage) == Contains("/mnt/big, which is not mounted"));
  folder = {.newer = "h2"};
  CHECK(refusal(kCheckpoint) == Contains("last used on h2"));
  folder = {};
  host.run({.kind = CopyJob::Kind::kClaim, .items = {}});
  job.expected[host.item].primary = true;
  (void)checkpoint();
  fs::rename(host.volume, host.volume + "-moved");
  fs::create_directory(host.volume);
  CHECK(refusal(kCheckpoint) == Contains("volume db was replaced by an empty folder"));
  put_file(host.volume + "/rows", "restored");
  CHECK(read_file(checkpoint().front().path + "/rows").value() == "restored");
  job.name = "../shop";
  CHECK(refusal(kCheckpoint) == Contains("must have 1 to 100 letters"));
}

TEST_CASE_FIXTURE(Project, "checkpoint: it never fills a disk") {
  if (!add_disk(32)) return;
  TestHost small(mount + "/docker", freezer);
  put_file(small.volume + "/rows", random_text(14 << 20, 1));
  for (const DataJob::Kind kind : {kCheckpoint, kStage}) {
    const Error error =
        answer_data_job(*small.copier, {.kind = kind,
                                        .name = "shop",
                                        .trees = {{.item = small.item, .bytes = 14 << 20}},
                                        .copying = Copying::kAll})
            .error;
    CHECK(error.code == ErrorCode::kTooLarge);
    CHECK(doctest::String(error.message.c_str()) == doctest::Contains("it needs 1"));
  }
  // As if it had grown after that check.
  const Fd into = *private_folder(mount + "/into");
  Manifest manifest(1);
  Session session;
  std::vector<LocalTree> one;
  one.push_back({small.item, small.volume, *open_tree(small.volume), into.get(), manifest});
  const auto taken =
      take_local_capture({small.copier->engine, freezer, mount, session}, std::move(one));
  REQUIRE_FALSE(taken);
  CHECK(doctest::String(taken.error().message.c_str()) == doctest::Contains("nearly full"));

  // A folder on a larger disk has its checkpoint there.
  const std::string large = trees.source + "/large";
  const TestDisk larger(large, 64);
  put_file(large + "/shop/films/one", random_text(20 << 20, 1));
  const DataJobEnd there = answer_data_job(
      *small.copier,
      {.name = "shop", .trees = {{path_item(large + "/shop/films")}}, .copying = Copying::kAll});
  REQUIRE(there.error.message == "");
  CHECK(there.checkpoint.trees.at(0).path.starts_with(large + "/.kith-checkpoint-"));
  // A live tree includes the disks below it, without their checkpoints: rows, large.ext4 and the
  // film.
  const DataJobEnd live = answer_data_job(
      *small.copier, {0, kCheckpoint, "all", {{.item = path_item(trees.source), .live = true}}});
  CHECK(live.checkpoint.trees.at(0).files == 3);
  CHECK(answer_data_job(*small.copier, {0, kDrop}).error.message == "");
  CHECK(leftovers() == "");
}

TEST_CASE_FIXTURE(Project, "checkpoint: it is one instant where stores move no timestamp") {
  if (!add_disk(0)) return;
  job.trees = {
      {path_item(mount + "/a")}, {path_item(mount + "/between")}, {path_item(mount + "/b")}};
  put_file(mount + "/between/ballast", random_text(8 << 20, 1));
  const CountingChild counter({mount + "/a/count", mount + "/b/count"});
  if (!counter.runs()) return;
  host.run_container(counter.id, counter.pid, mount + "/a");
  const auto count = [](const std::string& folder) { return CountingChild::in(folder + "/count"); };
  {
    // It cannot freeze, so it goes on until it is cancelled.
    const auto frozen_by_another = lock_file(*freezer_of(counter.id, counter.pid));
    auto stuck = std::async(std::launch::async, [&] { return refusal(kCheckpoint); });
    while (stuck.wait_for(100ms) == std::future_status::timeout)
      (void)answer_data_job(*host.copier, {0, kCancel, "shop"});
    CHECK(stuck.get() == "the checkpoint was cancelled");
  }
  for (int round = 0; round < 5; ++round) {
    const uint64_t before = count(mount + "/a");
    const Checkpoint made = run(kCheckpoint).checkpoint;
    CHECK(count(made.trees[0].path) >= before);
    CHECK(count(made.trees[0].path) - count(made.trees[2].path) <= 1);
  }
  stage();
  CHECK(ask(kReplace).error.code == ErrorCode::kUnavailable);
}

TEST_CASE_FIXTURE(Trees, "checkpoint: a pause that would be too long is not begun") {
  struct Busy final : InstantCapturer::Owner {
    Result<std::vector<std::string>> writers() override { return fail("it was about to freeze"); }
    Result<OpenFiles> open_files() override { return OpenFiles{}; }
    Status sleep(Duration) override { return fail("it tries again"); }
    [[nodiscard]] Duration longest_pause() const override { return 1ms; }
  } busy;
  put_file(source + "/disk", random_text(4 << 20, 1));
  int writes = 0;
  OpCallback writing(
      [&](const Op&) { return put_file(source + "/disk", std::to_string(++writes)), Status{}; });
  const Freezer freezer(outside);
  const Source one{changes, *open_tree(source)};
  const Status taken =
      InstantCapturer(busy, freezer, outside).take({&one, 1}, writing, Instant::min());
  REQUIRE_FALSE(taken);
  CHECK(taken.error().code == ErrorCode::kRefused);
}

TEST_CASE_FIXTURE(Trees, "image: a pause that overruns is ended, unless it is nearly done") {
  constexpr int kChunks = 15;
  // Reads at 50 MB/s, and stalls once during the pause.
  struct Slow final : InstantCapturer::Owner, OpSink {
    Result<std::vector<std::string>> writers() override {
      return std::vector{file + ".gone/cgroup.freeze"};
    }
    Result<OpenFiles> open_files() override { return OpenFiles{}; }
    Status sleep(Duration) override { return fail("it tries again"); }
    void frozen(const std::vector<std::string>&) override { is_frozen = true; }
    [[nodiscard]] Duration longest_pause() const override { return 3s; }
    Status put(const Op&) override { return {}; }
    Status progress(int64_t bytes) override {
      if (is_frozen && ++read_frozen == stalls_at) std::this_thread::sleep_for(longest_pause());
      if (is_frozen || bytes == 0) return {};
      std::fstream(file) << ++writes;
      for (const Duration until = thread_time() + 20ms; thread_time() < until;) continue;
      return {};
    }
    std::string file;
    int stalls_at = 0;
    int read_frozen = 0;
    int writes = 0;
    bool is_frozen = false;
  } slow;
  slow.file = source + "/disk";
  SUBCASE("early") {
    slow.stalls_at = 1;
  }
  SUBCASE("late") {
    slow.stalls_at = kChunks - 1;
  }
  put_file(slow.file, random_text(kChunks << 20, 1));
  const Freezer freezer(outside);
  const Source one{changes, *open_tree(source)};
  const Status taken =
      InstantCapturer(slow, freezer, outside).take({&one, 1}, slow, Instant::min());
  if (slow.stalls_at == 1) {
    REQUIRE_FALSE(taken);
    CHECK(taken.error().code == ErrorCode::kRefused);
    CHECK(slow.read_frozen < kChunks / 2);
  } else {
    CHECK(taken);
    CHECK(slow.read_frozen >= kChunks);
  }
}

TEST_CASE_FIXTURE(Project, "checkpoint: a round neither waits for its pause nor ends it") {
  const CountingChild ours({});
  const CountingChild other({});
  if (!ours.runs() || !other.runs()) return;
  const auto round = [&](const CountingChild& counter) {
    Duration pause{};
    return freezer.while_frozen(
        {*freezer_of(counter.id, counter.pid)}, 20s, [] { return Status{}; }, pause);
  };
  const auto meanwhile = [&] {
    CHECK(round(other));
    CHECK_FALSE(round(ours));
    return Status{};
  };
  Duration pause{};
  must(freezer.while_frozen({*freezer_of(ours.id, ours.pid)}, 20s, meanwhile, pause,
                            Freezer::Lane::kLocal));
  CHECK(round(ours));
}

TEST_CASE_FIXTURE(Project, "replacement: it happens once, and keeps what it replaces") {
  if (!add_disk(0)) return;
  const std::string absent = trees.top + "/new/cluster";
  const std::string marked = trees.top + "/marked";
  fs::create_symlink("/kith-standby/elsewhere", marked);
  job.trees.push_back({.item = path_item(absent), .parents = {{parent_of(absent), {0755}}}});
  job.trees.push_back({path_item(marked)});
  stage();
  const std::vector<KeptCopy> kept = run(kReplace).kept;
  check_all("new");
  CHECK_FALSE(fs::exists(host.volume + "/later"));
  CHECK(measure(mount)->names == 1);
  host.restart();
  job.refusal = {ErrorCode::kInvalid, "another host has it"};
  CHECK(run(kReplace).kept == kept);
  CHECK(ask(kStage).error.code == ErrorCode::kConflict);
  CHECK(ask(kUnstage).error.code == ErrorCode::kConflict);
  REQUIRE(kept.size() == 4);
  for (const KeptCopy& one : kept) {
    CHECK(read_file(one.path + (one.item.name == single ? "" : "/rows")).value_or("") == "old");
    host.run({.kind = CopyJob::Kind::kDiscard, .items = {}, .kept = one.id});
  }
  check_all("new");
  CHECK(leftovers() == "");
}

TEST_CASE_FIXTURE(Project, "replacement: after a refusal or a failure, nothing has changed") {
  stage();
  std::optional<TestDisk> busy;
  SUBCASE("nothing was restored") {
    (void)run(kStage);
  }
  SUBCASE("a power cut may have torn the stage") {
    host.boot += "+", host.restart();
  }
  SUBCASE("another host has the data") {
    job.refusal = {ErrorCode::kInvalid, "it has moved"};
  }
  SUBCASE("the second item cannot be renamed") {
    if (!busy.emplace(trees.source, 0).mounted()) return (void)test::skipped("this needs root");
  }
  CHECK(refusal(kReplace) != "");
  busy.reset();
  check_all("old");
  CHECK(host.kept().empty());
  (void)run(kUnstage);
  CHECK(ask(kReplace).error.code == ErrorCode::kNotFound);
  CHECK(leftovers() == "");
}

TEST_CASE("replacement: a kill while pieces are swapped leaves the rest where it is") {
  int renames = 0;
  for (bool killed = true; killed; ++renames) {
    CAPTURE(renames);
    Project project;
    const std::string& top = project.trees.source;
    put_file(top + "/apps/notes", "old");
    put_file(top + "/apps/shop/orders", "own");
    const std::string shop = identity_of(top + "/apps/shop");
    project.job.trees = {
        {.item = path_item(top), .pieces = {{top, true}, {top + "/apps/shop", false}}}};
    project.stage();
    killed = killed_at_rename(renames, [&] { (void)project.ask(kReplace); });
    project.host.copier.reset();
    (void)killed_at_rename(renames % 3, [&] { project.host.restart(); });
    project.host.restart();
    project.check_all(project.host.kept().empty() ? "old" : "new");
    CHECK(fs::exists(top + "/apps/notes") == project.host.kept().empty());
    CHECK(project.run(kReplace).kept.size() == 1);
    project.check_all("new");
    CHECK(identity_of(top + "/apps/shop") == shop);
    CHECK(read_file(top + "/apps/shop/orders").value() == "own");
  }
  CHECK(renames > 4);
}

TEST_CASE("replacement: a kill before any rename leaves all old or all new") {
  int renames = 0;
  for (bool killed = true; killed; ++renames) {
    CAPTURE(renames);
    Project project;
    if (!project.add_disk(0)) return;
    project.stage();
    killed = killed_at_rename(renames, [&] { (void)project.ask(kReplace); });
    // The next copier dies too.
    project.host.copier.reset();
    (void)killed_at_rename(renames % 7, [&] { project.host.restart(); });
    project.host.restart();
    project.check_all(project.host.kept().empty() ? "old" : "new");
    CHECK(project.run(kReplace).kept.size() == 4);
    project.check_all("new");
  }
  CHECK(renames > 12);
}

TEST_CASE_FIXTURE(Project, "replacement: a standby gets the difference, and only then the rank") {
  if (!on_tested_disk()) return;
  const std::string photo = random_text(4 << 20, 1);
  put_file(host.volume + "/photo", photo);
  TestHost standby(trees.top + "/b", freezer);
  TestHost away(trees.top + "/c", freezer);
  host.run({.kind = CopyJob::Kind::kClaim, .items = {}});
  TestLink(host, away).wait_equal();
  TestLink(host, standby).wait_equal();
  {
    // As if the files had been there for long.
    const TrackerHold tracker = host.copier->trackers.borrow(host.item, host.copy());
    tracker->manifest.replace_trust(Trust::kRecent, Trust::kConfirmed);
    tracker->manifest.commit();
  }
  {
    const TestLink link(host, standby);
    link.wait_equal();
    stage();
    const std::string staged = host.copier->ledger.state().replacements.at(0).swaps.at(0).tree();
    put_file(staged + "/photo", photo);
    // This would look like damage.
    fs::last_write_time(staged + "/rows", fs::last_write_time(host.volume + "/rows"));
    const int64_t sent = link.state().sent_bytes;
    (void)run(kReplace);
    link.wait_equal();
    CHECK(link.state().sent_bytes - sent < 100'000);
  }
  CHECK(standby.kept().empty());
  CHECK(standby.copy().rank.decisions == host.copy().restored);
  CHECK(away.copy().rank.decisions < host.copy().restored);

  away.run({.kind = CopyJob::Kind::kPromote, .items = {}, .rank = {0, 9}});
  CHECK_FALSE(may_follow(host.copy(), away.copy().rank));
  CHECK_FALSE(may_follow(standby.copy(), away.copy().rank));
  away.run({.kind = CopyJob::Kind::kRetire, .items = {}, .winner = {host.copy().lineage}});
  TestLink(host, away).wait_equal();
  check_all("new");
}

TEST_CASE_FIXTURE(Project, "probe: a primary that is being set aside is not lost") {
  CopyJob probe{};
  probe.kind = CopyJob::Kind::kClaim;
  probe.items = {host.item};
  host.run(probe);
  probe.kind = CopyJob::Kind::kProbe;
  const Copy primary = host.copy();
  REQUIRE(host.copier->places.set_aside(host.item, Places::Why::kDiverged));
  REQUIRE(host.copier->ledger.put(host.item, primary));  // as before its last step
  CHECK(answer_job(*host.copier, probe).error == "");
  fs::remove_all(host.kept().at(0).path);
  CHECK(answer_job(*host.copier, probe).error == "");  // its disk is still there
  probe.kind = CopyJob::Kind::kResume;
  CHECK(answer_job(*host.copier, probe).lasting);
}

}  // namespace kith::copier::data_jobs_test
