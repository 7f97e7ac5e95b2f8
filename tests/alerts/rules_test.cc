// The four rules of src/alerts/README.md, under incidents that overlap.

#include "base/rng.h"
#include "projects/starts.h"
#include "state/in_place.h"
#include "world.h"

namespace kith::alerts::rules {
namespace {

using Status = Message::Status;

/// The project blog has its data on h0 and h1. Each message is compared with what is so as it is
/// sent. The hosts see less than that: no risk of the project shows while it or a data host is
/// down.
class Home : public World {
 public:
  enum class Power : uint8_t { kOn, kCut, kShutDown };
  struct State {
    Power power = Power::kOn;
    int64_t since_ms = 0;
  };

  Home() : World(3) {
    perceive = [this](Facts& facts) { add_faults(facts); };
    sent = [this](const Message& message) { check(message); };
  }

  void set(size_t host, Power power) {
    if ((power == Power::kOn) == (states[host].power == Power::kOn)) return;
    power == Power::kOn ? start(host) : cut_power(host);
    states[host] = {power, now_ms()};
  }
  void move(std::chrono::seconds time) {
    moving_ = true;
    run(time);
    moving_ = false;
    run(6s);
  }
  void set_uplinks(bool up) {
    for (Machine& host : hosts) host.uplink = up;
  }
  /// The last word about each key. Of two episodes in one message, the later counts.
  [[nodiscard]] std::set<std::string> firing() {
    std::map<std::string, std::pair<uint32_t, Status>> last;
    for (const Message& one : got["phone"])
      for (const Message::Item& item : one.items)
        if (item.id.episode >= last[item.id.key].first)
          last[item.id.key] = {item.id.episode, item.status};
    std::set<std::string> out;
    for (const auto& [key, word] : last)
      if (word.second == Status::kFiring || word.second == Status::kReminder) out.insert(key);
    return out;
  }
  [[nodiscard]] bool risk_shows() const { return !down && is_on(0) && is_on(1); }
  [[nodiscard]] bool is_on(size_t host) const { return states[host].power == Power::kOn; }

  std::array<State, 3> states;
  bool at_risk = false;
  bool down = false;

 private:
  void add_faults(Facts& facts) const {
    facts.faults = faults;
    for (size_t i = 0; i < states.size(); ++i) {
      const std::string& name = hosts[i].host.name;
      Fault fault{"host/" + name, kHostDown, name + " is down", {}, name};
      if (i < 2) fault.projects = {"blog"};
      if (states[i].power == Power::kShutDown) fault.planned = 10min;
      if (is_on(i)) {
        const int64_t up_ms = now_ms() - states[i].since_ms;
        if (up_ms > 50'000) continue;
        fault.code = up_ms < 15'000 ? "host_not_ready" : "standby_incomplete";
        fault.title = name + " is starting";
        if (up_ms >= 15'000) fault.urgency = Urgency::kPassing;
      }
      facts.faults.push_back(fault);
    }
    if (at_risk && risk_shows())
      facts.faults.push_back(
          {.key = "risk", .code = "risk", .title = "blog is at risk", .projects = {"blog"}});
    if (down || moving_)
      facts.faults.push_back({.key = "service",
                              .code = "waiting",
                              .title = "blog is down",
                              .projects = {"blog"},
                              .outage = true,
                              .planned = down ? 0min : 2min});
  }

  void check(const Message& message) const {
    CAPTURE(message.text);
    for (const Message::Item& item : message.items) {
      const bool resolved = item.status == Status::kResolved;
      if (item.again) continue;
      if (item.id.key == "risk") CHECK((resolved ? !at_risk && risk_shows() : at_risk));
      if (item.id.key == "service") CHECK(resolved != (down || moving_));
      if (item.incident.code != kHostDown) continue;
      const State& host = states[item.incident.host.back() - '0'];
      CHECK(resolved == (host.power == Power::kOn));
      // A sender that was off meanwhile cannot know that the host has been up in between.
      if (!resolved && states[message.sender.back() - '0'].since_ms < item.began().ms)
        CHECK(item.began().ms >= host.since_ms);
    }
  }

  bool moving_ = false;
};
using Power = Home::Power;

TEST_CASE_FIXTURE(Home, "alert rules: a host is down since it went down, not since a blip") {
  SUBCASE("a restart") {
    set(1, Power::kCut);
    run(6s);
    set(1, Power::kOn);
    run(100s);
  }
  SUBCASE("its copy was catching up") {
    set(1, Power::kShutDown);
    run(1min);
    set(1, Power::kOn);
    run(30s);
  }
  SUBCASE("its alert was open for another reason") {
    faults = {{"host/h1", "standby_lags", "h1 lags", {}, "h1"}};
    run(10min);
    faults.clear();
  }
  set(1, Power::kCut);
  run(5min);
  REQUIRE(titles().ends_with("h1 is down"));
  const int64_t late_ms = got["phone"].back().items.front().began().ms - states[1].since_ms;
  CHECK((late_ms >= 0 && late_ms <= 5000));
}

TEST_CASE("alert rules: a risk is not resolved by a power cut, however they are timed") {
  for (auto later = 0s; later < 70s; later += 4s) {
    CAPTURE(later.count());
    Home home;
    home.at_risk = true;
    home.run(5min);
    home.at_risk = later == 0s;
    home.run(later);
    home.set(0, Power::kCut);
    home.run(20min);
    home.at_risk = false;
    home.set(0, Power::kOn);
    home.run(5min);
    CHECK(home.keys()["risk"] == 2);
  }
}

TEST_CASE_FIXTURE(Home, "alert rules: a fault that is repaired while a host is down is resolved") {
  faults = {fault_named("web")};
  set(0, Power::kCut);
  run(5min);
  faults.clear();
  run(2min);
  CHECK(titles() == "h0 is down|Resolved: web is broken");
}

TEST_CASE("alert rules: a fault is not resolved while what it harms is only starting, or hangs") {
  World world(3);
  Fault fault = fault_named("blog");
  std::vector<ServiceEntry> services(1);
  std::vector<TaskRecord> tasks;
  std::vector<Fault> meanwhile;
  SUBCASE("a service") {
    fault.services = {services[0].doc.name = "blog"};
    tasks.emplace_back().desired = TaskState::kRunning;
    tasks[0].state = TaskState::kRunning;
    add_starts(services, tasks, meanwhile);
    CHECK(meanwhile.empty());
    tasks[0].health = Health::kStarting;
  }
  SUBCASE("a project") {
    fault.projects = {"blog"};
    services[0].doc.spec.unit = std::make_shared<HostUnit>(
        HostUnit{.name = "host-h0", .projects = {{"blog", {.starting = true}}}});
  }
  SUBCASE("a path hangs") {
    fault.projects = {"blog"};
    meanwhile = {fault};
    meanwhile[0].key = meanwhile[0].code = meanwhile[0].title = "path_silent";
  }
  add_starts(services, tasks, meanwhile);
  world.faults = {fault};
  world.run(5min);
  world.faults = meanwhile;
  world.run(5min);
  CHECK(world.keys()["blog"] == 1);
  CHECK(world.titles().find("starting") == std::string::npos);
  world.faults.clear();
  world.run(5min);
  CHECK(world.keys()["blog"] == 2);
}

TEST_CASE("alert rules: a host's own fault that a restart repairs waits for no other outage") {
  World world(3);
  world.hosts[2].faults = {fault_named("config")};
  world.faults = {fault_named("web")};
  world.faults[0].services = {"web"};
  world.faults[0].outage = true;
  world.run(5min);
  world.hosts[2].faults.clear();
  world.start(2);
  world.run(10min);
  CHECK(world.titles().ends_with("|Resolved: config is broken"));
}

TEST_CASE("alert rules: a host that is back before its alert is sent is not called down") {
  for (auto away = 110s; away < 170s; away += 3s) {
    CAPTURE(away.count());
    Home home;
    home.set(0, Power::kCut);
    home.run(5s);
    home.hosts[1].events = {{"failover/1", kFailover, "blog failed over", "", "h0"}};
    home.run(away);
    home.set(0, Power::kOn);
    home.run(10min);
    CHECK(home.keys()["failover/1"] == 1);
    CHECK(home.firing().empty());
  }
}

TEST_CASE("alert rules: a host's return ends with an all-clear, whatever passes meanwhile") {
  for (auto later = 40s; later < 100s; later += 5s) {
    CAPTURE(later.count());
    Home home;
    home.set(0, Power::kCut);
    home.run(5min);
    home.set(0, Power::kOn);
    home.run(later);
    home.faults = {fault_named("web")};
    home.run(45s);
    home.faults.clear();
    home.run(10min);
    CHECK(home.titles() == "h0 is down|h0 is back");
  }
}

TEST_CASE_FIXTURE(Home, "alert rules: planned work that does not end is a fault") {
  set(0, Power::kShutDown);
  run(9min);
  CHECK(titles() == "");
  run(2min);
  CHECK(titles() == "h0 is down");
  move(3min);
  CHECK(titles() == "h0 is down|blog is down");
}

TEST_CASE_FIXTURE(Home, "alert rules: a reboot does not excuse the power cut after it") {
  set(0, Power::kShutDown);
  run(1min);
  set(0, Power::kOn);
  run(20s);
  set(0, Power::kCut);
  run(150s);
  CHECK(titles() == "h0 is down");
}

TEST_CASE_FIXTURE(Home, "alert rules: a reboot excuses only the first minutes after it") {
  set(0, Power::kShutDown);
  run(30s);
  set(0, Power::kOn);
  run(55s);
  faults = {{"host/h0", "docker_down", "Docker is down on h0", {}, "h0"}};
  run(4min);
  CHECK(titles() == "Docker is down on h0");
}

TEST_CASE("alert rules: an alert that was kept back does not hide a state that does not pass") {
  World world(3);
  for (World::Machine& host : world.hosts) host.uplink = false;
  world.cut_power(0);
  world.run(5min);
  world.start(0);
  world.faults = {{.key = "host/h0",
                   .code = "standby_incomplete",
                   .title = "h0 has no copy",
                   .host = "h0",
                   .urgency = Urgency::kPassing}};
  world.run(1min);
  for (World::Machine& host : world.hosts) host.uplink = true;
  world.run(6h);
  CHECK(world.titles() == "h0 has no copy");
}

TEST_CASE("alert rules: reboots and moves send nothing, however many") {
  for (uint64_t seed = 0; seed < 10; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    Home home;
    if (seed % 2 == 0) home.receivers[0].delay = 30s;
    for (int step = 0; step < 10; ++step) {
      const size_t host = rng.below(3);
      home.move(1s * rng.below(100));
      home.set(host, Power::kShutDown);
      home.run(1s * (6 + rng.below(500)));
      home.set(host, Power::kOn);
      home.run(1s * (6 + rng.below(100)));
    }
    CHECK(home.titles() == "");
  }
}

TEST_CASE("alert rules: under overlapping incidents each message is true, and each alert ends") {
  for (uint64_t seed = 0; seed < 40; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    Home home;
    if (seed % 2 == 0) home.receivers[0].delay = 30s;
    for (int step = 0; step < 30; ++step) {
      const size_t host = rng.below(3);
      const uint64_t what = rng.below(10);
      if (what < 5 && !home.is_on(host))
        home.set(host, Power::kOn);
      else if (what < 4 && home.is_on((host + 1) % 3) && home.is_on((host + 2) % 3))
        home.set(host, what == 0 ? Power::kShutDown : Power::kCut);
      if (what == 5 || what == 6) home.at_risk = !home.at_risk;
      if (what == 7) home.down = !home.down;
      if (what == 8) home.move(1s * rng.below(100));
      if (what == 9) home.set_uplinks(!home.hosts[0].uplink);
      home.run(1s * (6 + rng.below(rng.below(2) == 0 ? 40 : 240)));
    }
    // No rule keeps back the alert about a fault that lasts.
    home.set_uplinks(true);
    home.run(20min);
    const std::set<std::string> firing = home.firing();
    for (size_t host = 0; host < 3; ++host)
      CHECK((home.is_on(host) || firing.contains("host/h" + std::to_string(host))));
    CHECK((!home.down || firing.contains("service")));
    CHECK((!home.at_risk || !home.risk_shows() || firing.contains("risk")));

    home.at_risk = home.down = false;
    for (size_t host = 0; host < 3; ++host) home.set(host, Power::kOn);
    for (auto waited = 0min; waited < 2 * Tracker::kMaxSettle && !home.firing().empty(); ++waited)
      home.run(1min);
    CHECK(home.firing().empty());
    CHECK((home.got["phone"].empty() || !home.got["phone"].back().others_open));
  }
}

}  // namespace
}  // namespace kith::alerts::rules
