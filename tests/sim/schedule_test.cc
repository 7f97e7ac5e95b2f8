#include "check_schedules.h"
#include "fake_copiers.h"
#include "io/time_zones.h"
#include "people.h"
#include "scenario.h"

namespace kith::sim::schedule_test {

constexpr WallTime kSpring{1'806'195'600'000};  // 2027-03-28 01:00 UTC: Berlin skips 02:00 to 03:00
constexpr WallTime kAutumn{1'824'944'400'000};  // 2027-10-31 01:00 UTC: it repeats that hour
const std::string kBerlin = R"(,"io.kith.timezone":"Europe/Berlin")";

struct Wish {
  bool command = false;
  bool hangs = false;
  std::string cron = "* * * * *";
  std::string labels = {};
  bool with_data = false;  ///< that of the service `quorum`, which has a standby
  uint32_t replicas = 1;

  [[nodiscard]] std::string spec() const {
    const std::string exec =
        std::string(R"(,"io.kith.schedule-exec":")") + (hangs ? "hang\"" : "work\"");
    return R"({"Name":"cron","Labels":{"io.kith.schedule":")" + cron + "\"" + labels +
           (command ? exec : "") + (with_data ? R"(,"io.kith.failover":"majority")" : "") +
           R"(},"TaskTemplate":{"ContainerSpec":{"Image":")" +
           (command ? "server"
            : hangs ? "nginx"
                    : "once") +
           R"(","Mounts":[)" +
           (with_data ? R"({"Type":"volume","Source":"quorum","Target":"/q"})" : "") +
           R"(]}},"Mode":{"Replicated":{"Replicas":)" + std::to_string(replicas) + "}}}";
  }
};

/// Three hosts, on which the service is created 30 s after `origin`. Times count from `origin`.
struct Scheduled {
  Scheduled(uint64_t seed, const Wish& wish, WallTime from = kSpring)
      : world(seed, 3), origin(from) {
    std::printf("seed %d, %s\n", static_cast<int>(seed), wish.command ? "command" : "task");
    if (wish.with_data) (void)add_copiers(world);
    auto watcher = std::make_unique<ScheduleChecker>(world, "cron");
    checker = watcher.get();
    world.watch(std::move(watcher));
    for (size_t host = 0; host < world.size(); ++host) world.host(host).zones = host_time_zone;
    set_clocks(0s);
    world.start_all();
    until(10s);
    if (wish.with_data)
      REQUIRE(world.ask(0, CreateService{people::copied_spec("quorum", 2)}).result);
    until(30s);
    REQUIRE(world.ask(0, CreateService{wish.spec()}).result);
  }
  ~Scheduled() { sound(world); }

  void set_clock(size_t host, Duration time) {
    world.host(host).clocks().wall_offset_ms +=
        origin.ms + time / 1ms - world.host(host).now().wall.ms;
  }
  void set_clocks(Duration time) {
    for (size_t host = 0; host < world.size(); ++host) set_clock(host, time);
    zero = world.now() - time;
  }
  void until(Duration time) { world.run_for(zero + time - world.now()); }
  void restart(size_t host, Duration away) {
    world.host(host).kill_agent();
    world.run_for(away);
    world.start(host);
  }
  void update(const Wish& wish) {
    const uint64_t index = index_of(node().documents(), service_key("cron"));
    REQUIRE(
        world.ask(world.live().front(), UpdateService{service().id, index, wish.spec()}).result);
  }

  const Node& node() const { return world.host(world.live().front()).node(); }
  const ServiceDoc& service() const { return *node().catalog().services().at("cron"); }
  size_t last_host() const { return checker->runs().at(checker->runs().size() - 1).host; }
  std::string outcome() const {
    const auto runs = service_runs(service(), action_records(node().documents(), kScheduleActions));
    return runs.latest() == nullptr ? "" : std::string(to_string(runs.latest()->last->outcome));
  }
  /// The due minutes of all runs so far.
  std::string ran() const {
    std::string out;
    for (const auto& run : checker->runs())
      out += (out.empty() ? "" : " ") + std::to_string((run.due.ms - origin.ms) / 60'000);
    return out;
  }

  World world;
  WallTime origin;
  Instant zero;
  const ScheduleChecker* checker = nullptr;
};

TEST_CASE("schedules: one run per due time, whenever its agent is killed") {
  for (const bool command : {false, true}) {
    Scheduled s(1, {command});
    s.until(90s);
    CHECK(s.outcome() == "succeeded");
    const uint64_t version = index_of(s.node().documents(), service_key("cron"));
    std::string expected = "1";
    int minute = 1;
    // Around the claim, the start and the end.
    for (const Duration away : {Duration(200ms), Duration(20s)})
      for (const int after_ms : {-100, 2, 30, 1000, 2010, 2025, 2050, 2150, 2300, 3000, 6100}) {
        s.until(++minute * 1min + after_ms * 1ms);
        s.restart(s.last_host(), away);
        expected += " " + std::to_string(minute);
      }
    s.until(minute * 1min + 55s);
    CHECK(s.ran() == expected);
    CHECK(index_of(s.node().documents(), service_key("cron")) == version);
    CHECK(s.node().conflicts().empty());
  }
}

TEST_CASE("schedules: a power cut interrupts a run, and after the outage one is made up") {
  for (const bool command : {false, true}) {
    Scheduled s(2, {command, true, "*/2 * * * *"});
    s.until(130s);
    for (size_t host = 0; host < 3; ++host) s.world.host(host).crash();
    s.until(10min + 10s);
    for (size_t host = 0; host < 3; ++host) s.world.host(host).boot();
    s.world.start_all();
    s.until(11min + 50s);
    CHECK(s.ran() == "2 10");
    CHECK(s.outcome() == std::string(command ? "interrupted" : "failed"));
  }
}

TEST_CASE("schedules: steps of all clocks repeat no run and block none") {
  Scheduled s(3, {.cron = "*/5 * * * *"});
  s.until(11min);
  s.set_clocks(3min);
  s.until(16min);
  CHECK(s.ran() == "5 10 15");
  s.set_clocks(100'001min);
  s.until(100'004min);
  s.set_clocks(17min);
  s.until(21min);
  CHECK(s.ran() == "5 10 15 100000 20");
}

TEST_CASE("schedules: another host stands in for one with a wrong clock, or without the zone") {
  Scheduled s(4, {.labels = kBerlin});
  s.until(90s);
  const size_t first = s.last_host();
  s.set_clock(first, 5h);
  s.until(3min + 40s);
  CHECK(s.last_host() != first);
  CHECK(status_says(s.world, first, "ahead of the other hosts'"));
  s.set_clock(first, 3min + 40s);
  s.until(4min + 30s);
  CHECK(s.last_host() == first);
  s.world.host(first).zones = {};
  s.restart(first, 1s);
  s.until(5min + 40s);
  CHECK(s.last_host() != first);
  CHECK(status_says(s.world, first, "Europe/Berlin"));
  CHECK(s.ran() == "1 2 3 4 5");
}

TEST_CASE("schedules: skipped local times run once at the jump, and a repeated one runs once") {
  Scheduled spring(5, {.cron = "1,2 2,3 * * *", .labels = kBerlin}, {kSpring.ms - 2 * 60'000});
  spring.until(6min);
  CHECK(spring.ran() == "2 3 4");

  Scheduled autumn(6, {.cron = "1 2 * * *", .labels = kBerlin}, {kAutumn.ms - 60 * 60'000});
  autumn.until(2min);
  autumn.set_clocks(57min);
  autumn.until(60min + 30s);
  autumn.restart(autumn.last_host(), 1s);
  autumn.until(63min);
  autumn.set_clocks(25h - 2min);
  autumn.until(25h + 2min);
  CHECK(autumn.ran() == "1 1501");
}

TEST_CASE(
    "schedules: a run that hangs holds up the next until its deadline, also without its agent") {
  for (const bool command : {false, true}) {
    Scheduled s(7, {command, true, "* * * * *", R"(,"io.kith.schedule-timeout":"150s")", false,
                    command ? 3U : 1U});
    s.until(100s);
    // After a longer time, a replica is replaced, and its command ends with it.
    s.restart(s.last_host(), command ? 200ms : 60'000ms);
    s.until(205s);
    CHECK(s.ran() == "1");
    s.until(235s);
    CHECK(s.outcome() == "timed_out");
    CHECK(s.ran() == "1 3");
  }
}

TEST_CASE("schedules: the watchdog ends a run whose agent stays down, before the next one begins") {
  for (const bool command : {false, true})
    for (const Duration skew : {Duration(0s), Duration(20s)}) {
      Scheduled s(9, {command, true, "* * * * *", R"(,"io.kith.schedule-timeout":"70s")", false,
                      command ? 3U : 1U});
      s.until(70s);
      const size_t first = s.last_host();
      s.world.host(first).kill_agent();
      for (const size_t other : s.world.live()) s.set_clock(other, 70s + skew);
      s.until(140s);
      CHECK(s.ran() == "1");
      s.until(200s);
      CHECK(s.checker->runs().size() == 2);
      CHECK(s.last_host() != first);
    }
}

TEST_CASE("schedules: an update lets a run finish, a stop ends it, and a start makes up nothing") {
  Scheduled s(8, {.hangs = true});
  s.until(70s);
  s.update({});
  s.until(100s);
  CHECK(s.world.running_count("cron") == 1);
  s.update({.replicas = 0});
  s.until(200s);
  CHECK(s.outcome() == "interrupted");
  s.update({});
  s.until(270s);
  CHECK(s.ran() == "1 4");
  CHECK(s.outcome() == "succeeded");
  REQUIRE(s.world.remove(0, "cron").result);
  s.until(280s);
  CHECK(action_records(s.node().documents(), kScheduleActions).empty());
}

TEST_CASE("schedules: a missed run stays due after updates, unless they change its times") {
  for (const bool same : {true, false}) {
    Scheduled s(10, {.cron = "1 * * * *"});
    for (size_t host = 0; host < 3; ++host) s.world.host(host).engine().stop_engine();
    s.until(90s);
    const std::string cron = same ? "1 * * * *" : "1,30 * * * *";
    s.update({.hangs = true, .cron = cron});
    s.update({.cron = cron});
    for (size_t host = 0; host < 3; ++host) s.world.host(host).engine().start_engine();
    s.until(150s);
    CHECK(s.ran() == std::string(same ? "1" : ""));
  }
}

TEST_CASE("schedules: runs follow their data through a failover in the middle of one") {
  for (const bool command : {false, true}) {
    Scheduled s(9, {.command = command, .with_data = true});
    const auto primary = [&] { return s.world.running()[{"quorum", 1, {}}].at(0); };
    within(s.world, 2min, "the second run", [&] { return s.ran() == "1 2"; });
    const size_t first = primary();
    CHECK(s.last_host() == first);
    s.world.host(first).crash();
    s.until(3min + 30s);
    CHECK(s.last_host() == primary());
    s.world.host(first).boot();
    s.world.start(first);
    s.until(3min + 55s);
    CHECK(s.outcome() == "succeeded");
    s.until(4min + 30s);
    CHECK(s.ran() == "1 2 3 4");
  }
}

}  // namespace kith::sim::schedule_test
