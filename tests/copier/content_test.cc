#include "copier/content.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "../skip.h"
#include "copier/jobs.h"
#include "copier/kept.h"
#include "copier/kept_tree.h"
#include "copier/receive/earlier.h"
#include "copier/send/item_watch.h"
#include "copier/send/pacing.h"
#include "copier/tree/pass_plan.h"
#include "copier/unattended.h"
#include "counter.h"
#include "io/loop.h"

namespace kith::copier::content_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using doctest::Contains;
using Job = CopyJob::Kind;

/// A set of the volumes `db` and `www`, whose primary is `a`.
struct TwoVolumes {
  bool start() {
    if (file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs TMPDIR on ext4, XFS or Btrfs"), false;
    put_file(a.volume + "/rows", "0");
    put_file(www + "/page", "first");
    put_file(www + "/logo", "round");
    a.items = b.items = {a.item, site};
    a.run({.kind = Job::kClaim, .items = {}});
    return true;
  }
  CopyJobEnd ask(Job kind) { return answer_job(*a.copier, {.kind = kind, .items = a.items}); }
  std::string copied(const StorageItem& item, const std::string& name) const {
    const std::string path =
        b.copier->places.locate(item, b.copier->ledger.find(item).value_or(Copy{}));
    return path.empty() ? "" : read_file(path + "/" + name).value_or("");
  }
  void replace_site(const std::string& page, const std::string& logo = "round") const {
    put_file(www + ".new/page", page);
    put_file(www + ".new/logo", logo);
    fs::rename(www, www + "." + random_id());
    fs::rename(www + ".new", www);
  }
  /// As `kith volume export` gives it.
  Description exported(const KeptCopy& kept) const {
    std::vector<std::string> sources = {
        b.copier->places.locate(site, *b.copier->ledger.find(site))};
    for (const KeptCopy& one : b.kept()) sources.push_back(one.path);
    CHECK(rebuild_kept(b.copier->places, kept, sources, trees.copy_fd.get()).value().files == 0);
    return describe(trees.copy);
  }
  void rows_arrive(const TestLink& link, const std::string& text) const {
    put_file(a.volume + "/rows", text);
    link.wait_until([&] { return copied(a.item, "rows") == text; });
  }

  Trees trees;
  Freezer freezer{trees.top};
  TestHost a{trees.top + "/a", freezer};
  TestHost b{trees.top + "/b", freezer};
  const StorageItem site{StorageItem::Kind::kVolume, "www"};
  const std::string www = a.root + "/volumes/www/_data";
};

}  // namespace

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: a replaced volume is copied, and what it held is kept within limits") {
  if (!start()) return;
  const Description first = describe(www);
  {
    const TestLink link(a, b);
    link.wait_current();
    for (int build = 0; build < 6; ++build) {
      replace_site("build " + std::to_string(build), build < 2 ? "round" : "square");
      CHECK(ask(Job::kProbe).error == "");
      link.wait_until([&] { return copied(site, "page") == "build " + std::to_string(build); });
    }
    link.wait_current();
  }
  REQUIRE(b.kept().size() == kMaxEarlier);
  CHECK(std::ranges::all_of(b.kept(), &KeptCopy::earlier));
  const KeptCopy oldest = b.kept().front();
  CHECK(difference(first, exported(oldest)) == "");
  expire_earlier(*b.copier, {oldest.since.ms + kEarlierStays / 1ms});
  CHECK(b.kept().size() == kMaxEarlier);
  expire_earlier(*b.copier, {read_now().wall.ms + (kEarlierStays + 1s) / 1ms});
  CHECK(b.kept().empty());
  CHECK_FALSE(fs::exists(oldest.path));
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: earlier content stays while a diverged copy depends on it") {
  if (!start()) return;
  {
    const TestLink link(a, b);
    link.wait_current();
    replace_site("new", "round");
    link.wait_until([&] { return copied(site, "page") == "new"; });
  }
  REQUIRE(b.copier->ledger.change([&](LedgerState& state) {
    state.kept.insert(
        state.kept.begin(),
        {site, "1a2b", trees.top + "/diverged", {}, true, KeptCopy::Form::kDifferences});
    state.kept.front().seed = 1;
    return Status{};
  }));
  expire_earlier(*b.copier, {read_now().wall.ms + (kEarlierStays + 1s) / 1ms});
  CHECK(b.kept().size() == 2);
}

TEST_CASE_FIXTURE(TwoVolumes, "content: files that were removed before a replacement are kept") {
  if (!start()) return;
  const Description first = describe(www);
  TestLink link(a, b);
  link.change_order([](SendOrder& order) { order.idle = true; });
  link.wait_current();
  for (const char* name : {"page", "logo"}) {
    fs::remove(www + "/" + name);
    link.wait_until([&] { return copied(site, name).empty(); });
  }
  replace_site("second", "square");
  link.wait_until([&] { return copied(site, "page") == "second"; });
  REQUIRE(b.kept().size() == 1);
  CHECK(difference(first, exported(b.kept().front())) == "");
}

TEST_CASE_FIXTURE(TwoVolumes, "content: an emptied volume of a running service is kept") {
  if (!start()) return;
  TestLink(a, b).wait_current();
  const Description first = describe(www);
  for (const char* name : {"/page", "/logo"}) fs::remove(www + name);
  TestLink(a, b).wait_current();
  CHECK(difference(first, exported(b.kept().at(0))) == "");
}

TEST_CASE_FIXTURE(TwoVolumes, "content: a ledger without mounts needs no new first copy") {
  if (!start()) return;
  put_file(a.volume + "/table", random_text(1 << 20, 1));
  TestLink(a, b).wait_current();
  must(a.copier->ledger.change([](LedgerState& state) {
    for (auto& [item, copy] : state.copies) copy.mount = copy.disk = {};
    return Status{};
  }));
  replace_site("second");
  a.restart();
  CHECK(ask(Job::kProbe).error == "");
  CHECK(a.copy().mount != "");
  const TestLink link(a, b);
  link.wait_current();
  CHECK(copied(site, "page") == "second");
  CHECK(link.state().sent_bytes < 10'000);
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: a missing volume stops no other, but a start and a last round") {
  if (!start()) return;
  TestLink link(a, b);
  link.wait_current();
  fs::rename(www, www + ".away");
  link.wait_current();
  rows_arrive(link, "1");
  CHECK(link.state().error.starts_with("volume www was removed or renamed"));
  CHECK_FALSE(link.state().caught_up);
  CHECK(copied(site, "page") == "first");
  CHECK(promotable(b.copier->ledger.state().copies, b.items));
  CHECK(ask(Job::kProbe).error == "");
  CHECK(ask(Job::kResume).error.c_str() ==
        Contains("has no files; the last copy has 10 B, last written"));

  link.change_order([](SendOrder& order) { order.idle = true; });
  rows_arrive(link, "2");
  const Instant stopped = read_now().mono;
  for (const char* text : {"3", "4"}) rows_arrive(link, text);
  CHECK(link.state().current_at < stopped);
  link.change_order([](SendOrder& order) { order.hand_over = 1; });
  link.wait_until([&] { return link.state().error.ends_with("create a new one"); });
  CHECK(a.copy().role == CopyRole::kPrimary);
  fs::rename(www + ".away", www);
  link.wait_until([&] { return a.copy().role == CopyRole::kClosed; });
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: an unreadable volume stops no other, and the lag shows it") {
  if (!start()) return;
  const TestLink link(a, b);
  link.wait_current();
  std::string deep = www;
  for (size_t i = 0; i <= kMaxDepth; ++i) deep += "/d";
  fs::create_directories(deep);
  const Instant broken = read_now().mono;
  for (const char* text : {"1", "2", "3"}) rows_arrive(link, text);
  CHECK(link.state().error.c_str() == Contains("folders deep"));
  CHECK(link.state().current_at < broken);
  CHECK(b.copier->links.all().front().current_at < broken);
  fs::remove_all(www + "/d");
  link.wait_current();
  CHECK(link.state().error == "");
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: a volume that is missing after a power cut holds back the others") {
  if (!start()) return;
  TestLink(a, b).wait_current();
  put_file(www + "/upload", "photo");
  put_file(a.volume + "/rows", "1");
  fs::rename(www, www + ".away");
  a.boot += "+";
  a.restart();
  const TestLink link(a, b);
  link.wait_until([&] { return !link.state().error.empty(); });
  CHECK(link.state().sent_bytes == 0);
  fs::rename(www + ".away", www);
  link.wait_equal();
  CHECK(copied(site, "upload") == "photo");
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: a disk that dies with unsent writes holds back the others") {
  fs::create_directories(www);  // for its Docker, whose thread does not see the mount
  const TestDisk disk(a.root + "/volumes/www", 16);
  if (!disk.mounted()) return test::skipped("this needs root and loop devices");
  if (!start()) return;
  TestLink(a, b).wait_current();
  put_file(www + "/upload", "photo");
  put_file(a.volume + "/rows", "1");
  disk.fail();
  TestLink link(a, b);
  link.wait_until([&] { return link.state().held || copied(a.item, "rows") == "1"; });
  CHECK(link.state().error.ends_with("stays at the same instant"));
  CHECK(copied(a.item, "rows") == "0");
  CHECK(promotable(b.copier->ledger.state().copies, b.items));
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: a volume that went without unsent writes holds back none after its "
                  "copier's restart") {
  fs::create_directories(www);
  const TestDisk disk(a.root + "/volumes/www", 16);
  if (!disk.mounted()) return test::skipped("this needs root and loop devices");
  if (!start()) return;
  {
    const TestLink link(a, b);
    link.wait_current();
    fs::rename(www, www + ".away");
    link.wait_until([&] { return !link.state().error.empty(); });
    rows_arrive(link, "1");
  }
  REQUIRE(syncfs(Fd(open((www + ".away").c_str(), O_RDONLY | O_CLOEXEC)).get()) == 0);
  disk.fail();
  a.restart();
  const auto is_held = [&](const std::string& rows) {
    put_file(a.volume + "/rows", rows);
    const TestLink link(a, b);
    link.wait_until([&] { return link.state().held || copied(a.item, "rows") == rows; });
    return link.state().held;
  };
  CHECK_FALSE(is_held("2"));

  // Once a round has had it again, the next loss is judged anew.
  disk.mount_again();
  fs::rename(www + ".away", www);
  put_file(www + "/page", "again");
  TestLink(a, b).wait_current();
  REQUIRE(copied(site, "page") == "again");
  put_file(www + "/upload", "photo");
  disk.fail();
  CHECK(is_held("3"));
}

TEST_CASE_FIXTURE(TwoVolumes, "content: each alarm of the watchdog sends a mapped file at once") {
  if (!start()) return;
  const Fd file(open((a.volume + "/rows").c_str(), O_RDWR | O_CLOEXEC));
  void* mapped = mmap(nullptr, 1, PROT_WRITE, MAP_SHARED, file.get(), 0);
  REQUIRE(mapped != MAP_FAILED);
  TestLink link(a, b, 1h);
  link.wait_until([&] { return link.state().caught_up; });
  for (const char row : {'1', '2', '3', '4'}) {
    *static_cast<char*>(mapped) = row;
    ++a.copier->freeze_alarms;
    link.change_order([](SendOrder&) {});  // only wakes it
    link.wait_until([&] { return copied(a.item, "rows") == std::string(1, row); });
  }
  CHECK(link.state().error == "");
  munmap(mapped, 1);
}

TEST_CASE_FIXTURE(TwoVolumes, "content: without an agent, copies pause while no container runs") {
  if (!start()) return;
  const CountingChild child({});
  if (!child.runs()) return;
  a.run_container(child.id, child.pid, a.volume);
  a.run_nothing();
  const Instant begun = read_now().mono;
  const SendOrder order{a.items, b.identity.id(), {}, {""}, 1s};
  std::atomic<size_t> orders = 1;
  Session session;
  const TestLink link(a, b);
  const std::jthread follower([&] {
    follow_containers(*a.copier, session, {order},
                      [&](const std::vector<SendOrder>& active) { orders = active.size(); });
  });
  const auto wait_for = [&](size_t count) {
    while (orders != count && read_now().mono < begun + 1min) std::this_thread::sleep_for(10ms);
    CHECK(orders == count);
  };
  wait_for(0);
  a.run_again();
  wait_for(1);
  session.stop();
}

TEST_CASE_FIXTURE(Trees, "content: a tree at rest has no writes to lose") {
  put_file(source + "/upload", "photo");
  copy_directly();
  REQUIRE_FALSE(moved());
  list_open_files(changes);
  CHECK_FALSE(changes.may_differ());
  put_file(source + "/upload", "other");
  CHECK(changes.may_differ());
}

TEST_CASE("content: lost writes hold back the others until a round has their item") {
  const auto lost = [] { return true; };
  ItemWatch watch;
  CHECK(watch.holds_back(lost));
  CHECK(watch.holds_back([] { return false; }));
  watch.captured(false);
  CHECK_FALSE(watch.holds_back([] { return false; }));
  CHECK_FALSE(watch.holds_back(lost));
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: a busy service is still frozen and copied while Docker hangs") {
  if (!start()) return;
  const CountingChild counter({a.volume + "/count"});
  if (!counter.runs()) return;
  a.run_container(counter.id, counter.pid, a.volume);
  TestLink link(a, b);
  link.change_order([](SendOrder& order) { order.services = {""}; });
  link.wait_until([&] { return link.state().pauses > 0; });
  link.wait_current();
  a.docker_hangs = true;
  link.wait_until([&, before = link.state().pauses] { return link.state().pauses > before + 3; });
  link.wait_current();
  CHECK(link.state().error == "");
}

TEST_CASE_FIXTURE(TwoVolumes, "content: the first copy of an added volume stops no other") {
  if (!start()) return;
  a.items = b.items = {a.item};
  TestLink(a, b).wait_current();
  a.items = b.items = {a.item, site};
  // The standby cannot begin that copy while this is held.
  TrackerHold held = b.copier->trackers.acquire(site, *a.copier->ledger.find(site));
  const TestLink link(a, b);
  for (const char* text : {"1", "2"}) rows_arrive(link, text);
  CHECK(copied(site, "page") == "");
  CHECK(link.state().current_at == Instant::min());
  held.reset();
  link.wait_current();
  CHECK(copied(site, "page") == "first");
  CHECK(promotable(b.copier->ledger.state().copies, b.items));
}

TEST_CASE("content: a disk that is not mounted is a fault, whatever lies under its mount point") {
  const Trees trees;
  const Freezer freezer(trees.top);
  const std::string point = trees.top + "/disk";
  const std::string data = point + "/data";
  std::optional<TestDisk> disk(std::in_place, point, 16);
  if (!disk->mounted()) return test::skipped("this needs root and loop devices");
  TestHost host(trees.top + "/a", freezer);
  const auto ask = [&](Job kind) {
    return answer_job(*host.copier, {.kind = kind, .items = {{StorageItem::Kind::kPath, data}}});
  };
  put_file(data + "/rows", "years");
  REQUIRE(ask(Job::kClaim).error == "");
  REQUIRE(ask(Job::kProbe).error == "");
  fs::rename(data, data + ".old");
  CHECK(ask(Job::kProbe).error == "");
  fs::create_directory(data);
  CHECK(ask(Job::kResume).error == "");

  disk.reset();
  CHECK(ask(Job::kProbe).lasting);
  put_file(data + "/rows", "outdated");
  CHECK(ask(Job::kProbe).lasting);
  CHECK(ask(Job::kResume).error.c_str() == Contains("its disk is not mounted"));

  disk.emplace(point, 0);
  put_file(data + "/rows", "a clone");
  CHECK(ask(Job::kProbe).error == "");
  CHECK(ask(Job::kResume).error.c_str() == Contains("wrong disk. That path has 7 B, last written"));
  CHECK(ask(Job::kTake).error == "");
  CHECK(ask(Job::kResume).error == "");
}

TEST_CASE_FIXTURE(TwoVolumes,
                  "content: a move onto a damaged standby stays refused after a restart") {
  if (!start()) return;
  TestLink(a, b).wait_current();
  put_file(b.path() + "/rows", "damaged");
  CopyJob take{.kind = Job::kTake, .items = b.items, .rank = {1, 2}};
  for (int attempt = 0; attempt < 2; ++attempt, b.restart())
    CHECK(answer_job(*b.copier, take).error.c_str() == Contains("were changed or removed"));
  ++take.rank.decisions;
  CHECK(answer_job(*b.copier, take).error == "");
}

TEST_CASE("content: an image ignores an unfrozen writer only if that keeps writing") {
  ItemWatch watch;
  const Instant begun = Instant{} + 1h;
  CHECK_FALSE(watch.accepts_race("", begun));
  watch.captured(false);
  CHECK_FALSE(watch.accepts_race("", begun + 10s));
  CHECK_FALSE(watch.accepts_race("", begun + 12s));
  CHECK(watch.racer(begun + 12s) == "");
  CHECK(watch.accepts_race("files", begun + 12s));
  CHECK(watch.racer(begun + 13s) == "container files");
  CHECK(watch.racer(begun + 1min) == "");
}

TEST_CASE("passes: a long freeze comes only once more passes would not shorten it") {
  // A letter for each look: no pause, a short, the usual or the longest one; H if the next pass is
  // held.
  const auto plan = [](const std::vector<int64_t>& looks, bool slow_link = false) {
    PassPlan passes;
    std::string out;
    for (const int64_t bytes : looks) {
      const auto pause = passes.after({bytes, 10, 100, false, slow_link && !passes.holds_ops()});
      out += pause == PassPlan::Pause::kNone && passes.holds_ops()
                 ? 'H'
                 : "-sul"[static_cast<int>(pause)];
    }
    return out;
  };
  CHECK(plan({5, 5, 5, 5, 5}) == "--ssu");
  CHECK(plan({900, 900, 900}) == "--l");
  CHECK(plan({5, 5, 900, 900, 5}) == "----u");
  CHECK(plan({200, 400, 800, 700, 90, 8}, true) == "--HHHu");
}

TEST_CASE("pacing: a rest never takes the standby beyond its lag limit") {
  const auto worst_lag = [](Duration took, Duration pause, Duration max_lag) {
    SendOrder order;
    order.interval = 1s;
    order.max_lag = max_lag;
    Pacing pacing;
    Duration worst{};
    for (Instant begun = Instant{} + 1h; begun < Instant{} + 2h;) {
      const Instant next =
          std::max(begun + took, pacing.after({begun, begun, begun + took, pause, took}, order));
      worst = std::max(worst, next + took - std::exchange(begun, next));
    }
    return worst;
  };
  CHECK(worst_lag(80ms, 50ms, 10min) == 580ms);     // brief pauses take a tenth
  CHECK(worst_lag(200ms, 150ms, 10min) == 6200ms);  // and the rest of a longer one 1%
  CHECK(worst_lag(5s, 1s, 20s) < 20s);
  CHECK(worst_lag(5s, 1s, 10min) < 30s);
  CHECK(worst_lag(40s, 10s, 10min) == 280s);  // it rests for a third of the limit
  CHECK(worst_lag(40s, 10s, 2min) < 2min);

  const Instant once = Instant{} + 1h;
  CHECK(Pacing().after({once, once, once + 3s, 2s, 2s}, {}) - once < 30s);
}

}  // namespace kith::copier::content_test
