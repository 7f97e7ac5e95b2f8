#include "alerts/mute.h"

#include "world.h"

namespace kith::alerts::mute_test {

constexpr int64_t kNow = 1'800'000'000'000;
constexpr int64_t kHour = 3'600'000;

Fault fault_of(const std::string& project, Urgency urgency = Urgency::kLasting) {
  Fault out = fault_named(project, urgency);
  out.symptoms = {{.code = out.code, .subject = project, .text = out.title, .project = project}};
  out.projects = {project};
  return out;
}

struct Store {
  void set(uint8_t host, const std::string& name, int64_t from, int64_t length) {
    const ActionRecord record =
        mute_record({kOfHost, name, {from}, {from + length}}, {{host}}, records, {from}).value();
    std::erase_if(records, [&](const ActionRecord& one) {
      return one.name == record.name && one.host == record.host;
    });
    records.push_back(record);
  }
  [[nodiscard]] size_t at(int64_t now) const { return mutes_in_force(records, {now}).size(); }

  std::vector<ActionRecord> records;
};

TEST_CASE("mutes: a time is refused with an example, unless it is from 1s to 30d") {
  CHECK(parse_mute_time("1h30m").value() == 90min);
  CHECK(parse_mute_time("1d12h").value() == 36h);
  CHECK(parse_mute_time("30d").value() == kLongestMute);
  for (const char* bad : {"", "2", "0s", "0d", "-1h", "2 h", "soon", "d", "1.5h", "31d", "30d1s",
                          "2h1d", "65535d1000000h", "99999d", "1000000h1000000h1000000h"}) {
    CAPTURE(bad);
    const auto parsed = parse_mute_time(bad);
    REQUIRE_FALSE(parsed);
    CHECK(parsed.error().message.ends_with("such as 45m, 2h or 3d"));
  }
}

TEST_CASE_FIXTURE(Store, "mutes: the last command counts, whatever its host's clock says") {
  set(1, "nas", kNow, 2 * kHour);
  CHECK(at(kNow + 2 * kHour - 1) == 1);
  CHECK(at(kNow + 2 * kHour) == 0);
  set(2, "nas", kNow - 5 * kHour, 0);
  CHECK(at(kNow) == 0);
  CHECK(spent_mutes(records, {kNow + kHour}).empty());
  CHECK(spent_mutes(records, {kNow + 3 * kHour}).size() == 2);
  set(1, "nas", kNow, kHour);
  CHECK(at(kNow) == 1);

  Store apart = *this;
  apart.set(3, "nas", kNow, 9 * kHour);
  set(2, "nas", kNow + 1000, 0);
  records.push_back(apart.records.back());
  CHECK(at(kNow) == 0);
}

TEST_CASE_FIXTURE(Store, "mutes: no wrong clock or damaged record mutes for long") {
  set(1, "nas", kNow + 9000 * kHour, kHour);
  set(1, "nuc", kNow, 9000 * kHour);
  records.push_back({"alerts/mute/host/pi", {}, R"({"number":1,"from":0})"});
  CHECK(at(kNow) == 0);
  for (size_t i = 0; i < kMaxMutes; ++i) set(1, std::to_string(i), kNow, kHour);
  CHECK_FALSE(mute_record({kOfHost, "more", {kNow}, {kNow + 1}}, {}, records, {kNow}));
  set(2, "0", kNow, 2 * kHour);
  CHECK(at(kNow) == kMaxMutes);
}

TEST_CASE("mutes: a project's mute covers no fault that concerns anything else") {
  const Muted muted{.hosts = {"pi"}, .projects = {"wiki"}, .services = {"wiki_db"}};
  CHECK(muted.covers(fault_of("wiki")));
  CHECK_FALSE(muted.covers(fault_of("blog")));
  CHECK_FALSE(muted.covers(fault_named("unattributed")));
  Fault shared = fault_of("wiki");
  shared.services = {"wiki_db", "proxy"};
  CHECK_FALSE(muted.covers(shared));
  Fault of_host = fault_of("wiki");
  of_host.symptoms.push_back({.code = kHostDown, .subject = "nas", .text = {}, .host = "nas"});
  of_host.host = "nas";
  CHECK_FALSE(muted.covers(of_host));
  Fault on_pi = fault_of("blog");
  on_pi.symptoms[0].host = "pi";
  CHECK(muted.covers(on_pi));
}

TEST_CASE("mutes: only a fault that outlasts its mute is sent, also after restarts") {
  World world(3);
  world.muted = {.projects = {"wiki", "shop"}, .services = {"shop_db"}};
  world.faults = {fault_of("wiki"), fault_of("shop", Urgency::kAtOnce), fault_of("blog")};
  world.events = {{"rollback/1", kRolledBack, "shop_db was rolled back", "", "", "shop_db"}};
  world.run(10min);
  for (size_t host = 0; host < 3; ++host) world.start(host);
  world.run(10min);
  world.faults.erase(world.faults.begin() + 1);
  world.run(10min);
  CHECK(world.titles() == "blog is broken");
  world.muted = {};
  world.run(20s);
  CHECK(world.titles() == "blog is broken|wiki is broken");
  world.run(10min);
  CHECK(world.keys() == std::map<std::string, int>{{"blog", 1}, {"wiki", 1}});
}

TEST_CASE("mutes: a fault that was sent gets its recovery, or a reminder after the mute") {
  World world(3);
  world.faults = {fault_of("blog"), fault_of("wiki")};
  world.run(5min);
  world.muted = {.projects = {"blog", "wiki"}};
  world.run(25h);
  world.faults.pop_back();
  world.run(5min);
  CHECK(world.titles() == "blog is broken|Resolved: wiki is broken");
  world.muted = {};
  world.run(10min);
  CHECK(world.titles() == "blog is broken|Resolved: wiki is broken|Reminder: blog is broken");
}

TEST_CASE("mutes: an alert that waits for its turn is kept back, and so is its end") {
  World world(3);
  world.faults = {fault_of("wiki")};
  world.run_until([&] { return world.delivery(0).waiting != 0; });
  world.muted = {.projects = {"wiki"}};
  world.run(5min);
  world.faults.clear();
  world.run(5min);
  world.muted = {};
  world.run(5min);
  CHECK(world.titles() == "");
}

TEST_CASE("mutes: a muted host that is unplugged and returns causes no message") {
  for (uint8_t hosts = 2; hosts <= 3; ++hosts) {
    World world(hosts);
    world.muted = {.hosts = {"h0"}};
    world.hosts[0].side = 1;
    world.hosts[0].uplink = false;
    world.run(10min);
    world.hosts[0].side = 0;
    world.hosts[0].uplink = true;
    world.run(10min);
    world.muted = {};
    world.run(10min);
    CHECK(world.titles() == "");
  }
}

TEST_CASE("mutes: a failover from a muted host waits for the end, and delays no other alert") {
  World world(3);
  world.muted = {.hosts = {"h0"}};
  world.cut_power(0);
  world.hosts[1].events = {{"failover/1", kFailover, "blog failed over", "", "h0"}};
  world.run(10min);
  world.faults = {fault_of("wiki", Urgency::kAtOnce)};
  world.run(30s);
  CHECK(world.titles() == "wiki is broken");
  world.muted = {};
  world.run(5min);
  CHECK(world.titles() == "wiki is broken|h0 is down");
  CHECK(world.keys().contains("failover/1"));
}

}  // namespace kith::alerts::mute_test
