#include "copier/points/points.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>

#include "../skip.h"
#include "copier/jobs.h"
#include "copier/points/point_jobs.h"
#include "copier/receive/standby.h"
#include "copier/startup.h"
#include "copiers.h"
#include "io/loop.h"
#include "trees.h"

namespace kith::copier::points_test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using Job = CopyJob::Kind;
constexpr int64_t kHourMs = 3'600'000;

/// `a` is the primary, and `b` has a disk of its own. Each round that changes anything is a point.
struct Standby {
  explicit Standby(const std::string& file_system = "ext4", int megabytes = 400)
      : disk(trees.top + "/b", megabytes, file_system) {}

  bool start(int percent = 50) {
    if (!disk.mounted() || file_system_of(trees.source_fd.get()) != FileSystem::kTested)
      return test::skipped("this needs root, loop devices, and TMPDIR on ext4, XFS or Btrfs"),
             false;
    put_file(a.volume + "/rows", random_text(200'000, 1));
    for (TestHost* host : {&a, &b}) {
      host->setup.points_interval = {}, host->setup.points_percent = percent;
      restart(*host);
    }
    a.run({.kind = Job::kClaim, .items = {}});
    return true;
  }
  static void restart(TestHost& host) {
    host.restart();
    host.copier->points.note(host.items, {7, 0, "shop", {"image"}, "definitions"});
  }
  void cut_power(std::optional<TestLink>& link) {
    disk.fail();
    link.reset();
    b.copier.reset();
    disk.mount_again();
    b.boot += "+";
    restart(b);
    replay_log(*b.copier);
  }
  static std::vector<int64_t> times(TestHost& host) {
    const std::vector<PointSeries> series = host.copier->points.list();
    return series.empty() ? std::vector<int64_t>{} : series.front().times;
  }
  /// Notes the point that has the primary's tree as it is now.
  int64_t settle(const TestLink& link, TestHost& primary, TestHost& standby) {
    link.wait_current();
    link.wait_until([&] { return !standby.copier->points.is_due(standby.items, Instant::min()); });
    const PointRef point{standby.identity.id(), times(standby).back()};
    expected.emplace_back(point, describe(primary.volume));
    return point.at;
  }
  int64_t settle(const TestLink& link) { return settle(link, a, b); }
  void change(TestHost& host, size_t count) {
    trees.source = host.volume;
    change_randomly(trees, count, rng);
  }
  Result<PointAnswer> export_to(TestHost& reader, const PointRef& point) {
    fs::remove_all(trees.copy);
    fs::create_directory(trees.copy);
    return answer_point_order(
        *reader.copier, "export",
        {PointOrder::Step::kExport, {point}, {{.item = a.item, .path = "db"}}, trees.copy});
  }
  /// All that are expected of `holder`, as `reader` gets them.
  void compare(TestHost& reader, const TestHost& holder) {
    for (size_t i = 0; i < expected.size(); ++i) {
      if (expected[i].first.host != holder.identity.id()) continue;
      CAPTURE(i);
      const auto done = export_to(reader, expected[i].first);
      REQUIRE_MESSAGE(done, done.error().message);
      CHECK(done->lost.empty());
      REQUIRE(difference(expected[i].second, describe(trees.copy + "/db")) == "");
    }
  }
  static void promote(TestHost& to, TestHost& from) {
    to.run({.kind = Job::kPromote, .items = {}, .rank = {0, from.copy().rank.generation + 1}});
    from.boot += "+";
    restart(from);
    from.run({.kind = Job::kRetire, .items = {}, .winner = {to.copy().lineage}});
    // It waits for the sealing to end.
    restart(to);
  }

  Rng rng{1};
  Trees trees;
  Freezer freezer{trees.top};
  TestDisk disk;
  TestHost a{trees.top + "/a", freezer};
  TestHost b{trees.top + "/b", freezer};
  std::vector<std::pair<PointRef, Description>> expected;
};

uint64_t first_seed() {
  const char* given = std::getenv("KITH_SEED");
  return given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
}

TEST_CASE("points: each is the tree of its round, also after power cuts and thinning") {
  uint64_t seed = first_seed();
  for (const std::string file_system : {"ext4", "xfs", "btrfs"}) {
    CAPTURE(file_system);
    CAPTURE(++seed);
    Standby at(file_system);
    if (!at.start()) continue;
    at.rng = Rng(seed);
    std::optional<TestLink> link(std::in_place, at.a, at.b);
    for (int step = 0; step < 14; ++step) {
      // Without a link, all changes arrive in one round.
      if (step % 3 == 2) link.reset();
      at.change(at.a, step == 0 ? 60 : 1 + at.rng.below(30));
      put_file(at.a.volume + "/large", random_text(3'000'000, at.rng.next()),
               at.rng.below(2'000'000));
      if (!link) link.emplace(at.a, at.b);
      if (step % 4 == 3 && file_system != "btrfs") {
        if (step % 8 == 3) link->wait_current();
        at.cut_power(link);
        link.emplace(at.a, at.b);
      }
      at.settle(*link);
    }
    // Those that were read stay for a day.
    std::erase_if(at.expected, [&](const auto&) { return at.rng.chance(1, 2); });
    at.compare(at.a, at.b);
    const size_t before = at.times(at.b).size();
    at.b.copier->points.tend({read_now().wall.ms + 2 * kHourMs});
    CHECK(at.times(at.b).size() < before);
    at.compare(at.b, at.b);
  }
}

TEST_CASE("points: they outlast a failover and the way home") {
  uint64_t seed = first_seed();
  for (const std::string file_system : {"ext4", "xfs"}) {
    CAPTURE(file_system);
    CAPTURE(++seed);
    Standby at(file_system);
    if (!at.start()) continue;
    at.rng = Rng(seed);
    TestHost* primary = &at.a;
    TestHost* standby = &at.b;
    for (int turn = 0; turn < 3; ++turn) {
      CAPTURE(turn);
      {
        const TestLink link(*primary, *standby);
        for (int step = 0; step < 3; ++step) {
          at.change(*primary, 25);
          at.settle(link, *primary, *standby);
        }
        at.compare(*primary, *primary);
        at.compare(*primary, *standby);
      }
      at.promote(*standby, *primary);
      std::swap(primary, standby);
      at.change(*primary, 25);
      TestLink(*primary, *standby).wait_current();
      at.compare(*primary, *primary);
    }
  }
}

TEST_CASE("points: they cost what has changed, and a failover finds a large file mirrored") {
  Standby at("ext4", 900);
  if (!at.start()) return;
  const std::string table = at.a.volume + "/table";
  put_file(table, random_text(110 << 20, 2));
  const auto write_pages = [&] {
    for (uint64_t page = 1; page <= 20; ++page)
      put_file(table, random_text(4096, at.rng.next()), page << 21);
  };
  std::optional<TestLink> link(std::in_place, at.a, at.b);
  at.settle(*link);
  write_pages();
  at.settle(*link);
  CHECK(at.b.copier->points.bytes() < 100'000);
  at.b.copier->points.tend(read_now().wall);
  write_pages();
  at.settle(*link);
  link.reset();
  const int64_t before = bytes_read();
  at.promote(at.b, at.a);
  CHECK(bytes_read() - before < (110 + 100) << 20);  // the old primary reads all of it
  fs::remove(at.b.volume + "/table");
  TestLink(at.b, at.a).wait_current();
  at.compare(at.b, at.b);
}

TEST_CASE_FIXTURE(Standby,
                  "points: a file that a failover could not save is named, and never wrong") {
  if (!start(1)) return;
  put_file(a.volume + "/video", random_text(8 << 20, 2));
  put_file(a.volume + "/photo", random_text(8 << 20, 3));
  const PointRef point{b.identity.id(), settle(TestLink(a, b))};
  promote(b, a);
  TestLink(b, a).wait_current();
  compare(b, b);
  put_file(b.volume + "/video", "new", 100);
  const auto done = export_to(b, point);
  REQUIRE(done);
  CHECK(done->lost == std::vector<std::string>{"/video"});
  CHECK_FALSE(fs::exists(trees.copy + "/db/video"));
  CHECK(*read_file(trees.copy + "/db/photo") == random_text(8 << 20, 3));
}

TEST_CASE("points: a camera and a rewritten file cost the oldest points, and never the copy") {
  Standby at("ext4", 200);
  if (!at.start(10)) return;
  const TestLink link(at.a, at.b);
  const int64_t first = at.settle(link);
  for (uint64_t clip = 0; clip < 44; ++clip) {
    put_file(at.a.volume + "/clip" + std::to_string(clip), random_text(4 << 20, clip + 1));
    fs::remove(at.a.volume + "/clip" + std::to_string(clip - 1));
    at.settle(link);
  }
  at.b.copier->points.tend(read_now().wall);
  CHECK(at.b.copier->points.bytes() > 20 << 20);
  CHECK(usable_bytes(open_root(at.b.root)->get()) > 20 << 20);
  REQUIRE(at.times(at.b).front() > first);
  std::erase_if(at.expected,
                [&](const auto& one) { return one.first.at < at.times(at.b).front(); });
  CHECK(at.expected.size() >= 3);
  at.compare(at.a, at.b);
  for (uint64_t version = 0; version < 2; ++version) {
    put_file(at.a.volume + "/disk.img", random_text(40 << 20, version + 20));
    link.wait_equal();
  }
  // It fits only where the points were.
  put_file(at.a.volume + "/rest",
           random_text(usable_bytes(open_root(at.b.root)->get()) - (12 << 20), 30));
  link.wait_equal();
  CHECK(at.b.copy().whole());
}

TEST_CASE("points: a file that would not fit without them costs none") {
  Standby at("ext4", 100);
  if (!at.start()) return;
  std::optional<TestLink> link(std::in_place, at.a, at.b);
  const int64_t first = at.settle(*link);
  put_file(at.a.volume + "/rows", "newer");
  at.settle(*link);
  put_file(at.a.volume + "/film", random_text(120 << 20, 2));
  const auto is_refused = [&] {
    return link->state().error.find("Free some space") != std::string::npos;
  };
  link->wait_until(is_refused);
  link.emplace(at.a, at.b);
  link->wait_until(is_refused);
  CHECK(at.times(at.b).front() == first);
}

TEST_CASE_FIXTURE(Standby, "points: a demand gets one at once, which stays for a day") {
  if (!start()) return;
  b.setup.points_interval = 1h;
  restart(b);
  CHECK(!b.copier->points.demand(b.items.front()));
  const TestLink link(a, b);
  link.wait_equal();
  for (const char* text : {"one", "two", "three"}) {
    put_file(a.volume + "/rows", text);
    link.wait_current();
    const auto taken = b.copier->points.demand(b.items.front());
    REQUIRE(taken);
    expected.emplace_back(PointRef{b.identity.id(), taken->times.at(0)}, describe(a.volume));
  }
  b.copier->points.tend({read_now().wall.ms + 2 * kHourMs});
  compare(a, b);
}

TEST_CASE_FIXTURE(Standby, "points: none is left of a copy that was changed without a round") {
  if (!start()) return;
  const int64_t first = settle(TestLink(a, b));
  put_file(b.path() + "/rows", "by another program");
  expected.clear();
  const TestLink link(a, b);
  link.wait_equal();
  settle(link);
  CHECK(std::ranges::count(times(b), first) == 0);
  compare(a, b);
}

TEST_CASE("points: one stays for each minute of an hour, and for each hour of a day") {
  constexpr int64_t kBegin = 1'800'000'000'000;
  std::vector<Point> points = {{kBegin - 100 * kHourMs}};
  int64_t now = kBegin;
  const auto pass = [&](int minutes, bool changes) {
    for (; minutes > 0; --minutes, now += 60'000) {
      if (changes) points.push_back({now});
      for (size_t index = 0; (index = first_expired(points, now)) != points.size();)
        points.erase(points.begin() + static_cast<ptrdiff_t>(index));
    }
  };
  pass(23 * 60, true);
  CHECK(points.front().at == kBegin - 100 * kHourMs);
  pass(7 * 60, true);
  CHECK(std::ranges::count_if(points, [&](const Point& one) { return one.at >= now - kHourMs; }) ==
        60);
  CHECK(points.size() >= 60 + 23);
  CHECK(points.size() <= 60 + 25);
  CHECK(points.front().at <= now - 23 * kHourMs);
  pass(48 * 60, false);
  CHECK(points.size() == 1);
  points.back().sealed = now;
  pass(25 * 60, false);
  CHECK(points.empty());
}

}  // namespace
}  // namespace kith::copier::points_test
