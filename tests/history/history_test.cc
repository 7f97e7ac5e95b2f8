#include <doctest/doctest.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/json.h"
#include "history/entries.h"
#include "history/incidents.h"
#include "history/recorder.h"

namespace kith::history {
namespace {

constexpr int64_t kStart = 1'790'000'000'000;

NodeId id_of(size_t host) {
  const size_t digits = NodeId{}.hex().size();
  return NodeId::from_hex(std::string(digits, static_cast<char>('1' + host))).value();
}

/// Hosts h0, h1, ... with their recorders. Those that reach each other share their pages.
struct Hosts {
  struct Host {
    Recorder recorder;
    uint64_t epoch = 1;
    int side = 0;
    bool on = true;
    std::optional<Cause> says = {};
    int64_t clock = 0;
    int64_t started = kStart;
    std::map<std::string, std::pair<int, ActionRecord>> pages = {};
    std::map<size_t, int64_t> lost = {};  ///< since when it has not reached each
    bool knows_moves = true;
    std::string misses = {};  ///< a workload that only the others still see running
    std::vector<Sight::Loss> losses = {};
    bool drained = false;
  };
  std::vector<Host> all;
  std::map<std::string, Sight::Workload> workloads;
  int64_t now = kStart;
  int writes = 0;

  explicit Hosts(size_t count) {
    for (size_t i = 0; i < count; ++i) all.push_back({Recorder(id_of(i), Start::kUnknown)});
    start("web", 0);
    run(5);
  }

  void start(const std::string& name, size_t host) {
    workloads[name].runs = {{id_of(host), std::to_string(now)}};
  }
  /// That host promotes its copy of the workload.
  Sight::Loss& promote(const std::string& name, size_t host, size_t from, WriteLoss loss) {
    Sight::Workload& workload = workloads[name];
    workload.home = id_of(host);
    workload.data = static_cast<uint64_t>(now);
    return all[host].losses.emplace_back(
        Sight::Loss{.workload = name, .id = *workload.data, .from = id_of(from), .amount = loss});
  }
  /// The data of `web` has a history of its own.
  Sight::Workload& give_data() {
    workloads["web"].home = id_of(0);
    workloads["web"].data = 7;
    run(1);
    return workloads["web"];
  }
  void set_clocks(int64_t forward_ms) {
    for (Host& host : all) host.clock += forward_ms;
  }
  void restart(size_t host, Start start = Start::kUnknown) {
    all[host].recorder = Recorder(id_of(host), start);
    all[host].started = now;
    ++all[host].epoch;
    all[host].on = true;
    all[host].says.reset();
    all[host].lost.clear();
  }
  void power_off(size_t host) {
    all[host].on = false;
    for (auto& [name, workload] : workloads) workload.runs.erase(id_of(host));
  }

  Sight sight_of(Host& self) {
    Sight out{now + self.clock, {}, workloads, false, now - self.started, self.losses};
    if (!self.misses.empty()) out.workloads.at(self.misses).runs.clear();
    if (!self.knows_moves)
      for (auto& [name, workload] : out.workloads) workload.moved = {};
    for (size_t i = 0; i < all.size(); ++i) {
      Sight::Host& seen = out.hosts[id_of(i)] = {"h" + std::to_string(i), all[i].epoch};
      seen.drained = all[i].drained;
      if (all[i].on && all[i].side == self.side) {
        self.lost.erase(i);
        seen.down = all[i].says;
        seen.up = !seen.down;
        for (const auto& [key, page] : all[i].pages)
          if (page.first > self.pages[key].first) self.pages[key] = page;
        continue;
      }
      const int64_t since = self.lost.try_emplace(i, now).first->second;
      seen.silent = since + self.clock;
      if (now >= since + 2000) seen.down = all[i].says.value_or(Cause::kHostDown);
      for (auto& [name, workload] : out.workloads) workload.runs.erase(id_of(i));
    }
    return out;
  }

  [[nodiscard]] static std::vector<ActionRecord> records_of(const Host& host) {
    std::vector<ActionRecord> out;
    for (const auto& [key, page] : host.pages) out.push_back(page.second);
    return out;
  }

  void run(int seconds) {
    for (; seconds > 0; --seconds, now += 1000)
      for (Host& host : all) {
        if (!host.on) continue;
        const Sight sight = sight_of(host);
        host.recorder.read(records_of(host));
        host.recorder.look(sight);
        for (const ActionRecord& page : host.recorder.unwritten(sight.now))
          host.pages[action_key(page.name, page.host)] = {++writes, page};
      }
  }

  /// It must be the same on all hosts that are on.
  [[nodiscard]] Json history() const {
    std::set<std::string> answers;
    for (const Host& host : all)
      if (host.on) answers.insert(history_json(incidents_of(accounts_in(records_of(host))), now));
    REQUIRE(answers.size() == 1);
    return Json::parse(*answers.begin());
  }
  [[nodiscard]] Json only() const {
    const Json found = history();
    REQUIRE_MESSAGE(found.size() == 1, found.dump());
    return found[0];
  }
};

TEST_CASE("history: a failover is one incident, and then nothing is written") {
  Hosts hosts(5);
  hosts.all[2].clock = 40'000;
  hosts.run(300);
  CHECK(hosts.writes == 0);
  const int64_t cut = hosts.now;
  hosts.power_off(0);
  hosts.run(14);
  CHECK(hosts.only()["summary"] == "h0 went down; web is still down.");
  hosts.start("web", 1);
  hosts.promote("web", 1, 0, WriteLoss::at_most(800));
  hosts.workloads["web"].started = hosts.now - 1500;
  hosts.run(60);
  CHECK(hosts.only()["ended_ms"].is_null());
  hosts.restart(0);
  hosts.run(30);
  const Json incident = hosts.only();
  CHECK(incident["began_ms"] == cut);
  CHECK(incident["ended_ms"] == cut + 74'000);
  CHECK(incident["cause"] == "host_down");
  CHECK(incident["planned"] == false);
  CHECK(incident["outages"][0]["down_ms"] == 12'500);
  CHECK(incident["summary"] ==
        "h0 went down; web was down for 13 s and came back on h1, and up to 1 s of writes may be "
        "lost.");
  const int writes = hosts.writes;
  hosts.run(300);
  CHECK(hosts.writes == writes);
}

TEST_CASE("history: a loss that is told again after a boot stays with its own outage") {
  Hosts hosts(3);
  hosts.give_data();
  hosts.power_off(0);
  hosts.run(4);
  hosts.promote("web", 1, 0, WriteLoss::at_most(800)).at = hosts.now;
  hosts.run(1);
  hosts.start("web", 1);
  hosts.restart(0);
  hosts.run(4);
  hosts.all[1].says = Cause::kReboot;
  hosts.workloads["web"].runs.clear();
  hosts.run(2);
  hosts.power_off(1);
  hosts.run(20);
  hosts.restart(1);
  hosts.run(15);
  hosts.start("web", 1);
  hosts.run(30);
  const Json all = hosts.history();
  REQUIRE_MESSAGE(all.size() == 2, all.dump());
  CHECK(all[0]["outages"][0]["loss"] == "none");
  CHECK(all[1]["outages"][0]["loss"] == "at_most");
}

TEST_CASE("history: a second absence does not replace one whose end nobody has recorded") {
  Hosts hosts(3);
  hosts.give_data();
  hosts.power_off(0);
  hosts.run(4);
  hosts.promote("web", 1, 0, WriteLoss::at_most(800)).at = hosts.now;
  hosts.run(1);
  hosts.start("web", 1);
  hosts.run(5);
  // Meanwhile the first host was back, has run it, and has failed again.
  hosts.workloads["web"].runs.clear();
  hosts.workloads["web"].home = id_of(0);
  hosts.all[1].losses.clear();
  hosts.restart(1);
  hosts.restart(2);
  hosts.run(30);
  const Json all = hosts.history();
  REQUIRE_MESSAGE(all.size() == 2, all.dump());
  CHECK(all[0]["outages"][0]["down_ms"].is_null());
  CHECK(all[1]["outages"][0]["down_ms"].is_number());
  CHECK(all[1]["outages"][0]["loss"] == "at_most");
}

TEST_CASE("history: an open incident goes on after all agents restart, without any one witness") {
  for (const size_t lost : {1U, 2U}) {
    Hosts hosts(3);
    hosts.power_off(0);
    hosts.run(20);
    hosts.restart(1);
    hosts.restart(2);
    hosts.run(20);
    hosts.power_off(lost);
    hosts.restart(0);
    hosts.start("web", 0);
    hosts.run(30);
    const Json found = hosts.history();
    REQUIRE_MESSAGE(found.size() == 2, found.dump());
    CHECK(found[0]["host"] == "h" + std::to_string(lost));
    CHECK(found[1]["ended_ms"].is_number());
    CHECK(found[1]["outages"][0]["down_ms"] == 40'000);
  }
}

TEST_CASE("history: a partition has one entry for each host that was cut off") {
  for (const auto& [count, cut] : {std::pair(2U, 1U), {3U, 1U}, {4U, 2U}, {5U, 2U}}) {
    CAPTURE(count);
    Hosts hosts(count);
    for (size_t i = 0; i < cut; ++i) hosts.all[i].side = 1;
    hosts.run(10);
    hosts.workloads["web"].runs[id_of(count - 1)] = "the standby's";
    hosts.run(20);
    hosts.workloads["web"].runs.erase(id_of(0));
    for (size_t i = 0; i < cut; ++i) hosts.all[i].side = 0;
    hosts.run(30);
    std::multiset<std::string> found;
    for (const Json& incident : hosts.history()) {
      found.insert(incident["host"].get<std::string>());
      CHECK(incident["cause"] == "partition");
      CHECK(incident["ended_ms"].is_number());
    }
    CHECK(found ==
          (cut == 1 ? std::multiset<std::string>{"h0"} : std::multiset<std::string>{"h0", "h1"}));
  }
}

TEST_CASE("history: the last host that is up records the others") {
  Hosts hosts(3);
  hosts.power_off(0);
  hosts.power_off(1);
  hosts.run(30);
  hosts.restart(0);
  hosts.restart(1);
  hosts.run(30);
  CHECK(hosts.history().size() == 2);
}

TEST_CASE("history: an outage lasts from the containers' signal until their address has moved") {
  Hosts hosts(3);
  hosts.workloads.clear();
  hosts.start("host-h0/blog", 0);
  hosts.run(5);
  Sight::Workload& blog = hosts.workloads["host-h0/blog"];
  const int64_t signalled = hosts.now + 1000;
  blog = {.moved = {MoveCause::kUnfit, "h0"}, .answers_for = 1000};
  hosts.run(3);
  hosts.power_off(0);
  hosts.start("host-h0/blog", 1);
  blog.started = hosts.now;
  blog.unreachable = true;
  hosts.run(4);
  const int64_t reachable = hosts.now;
  blog.unreachable = false;
  hosts.run(30);
  const Json outages = hosts.history().back()["outages"];
  REQUIRE(outages.size() == 1);
  CHECK(outages[0]["began_ms"] == signalled);
  CHECK(outages[0]["down_ms"] == reachable - signalled);
}

TEST_CASE("history: an outage begins when the data has failed, if that leads to a stop") {
  for (const auto& [failed_for, counted] : {std::pair(30, 30'000), {700, 0}}) {
    Hosts hosts(3);
    Sight::Workload& web = hosts.workloads["web"];
    web.failed = {{id_of(0), hosts.now}, {id_of(2), hosts.now - 5000}};
    hosts.run(failed_for);
    CHECK(hosts.history().empty());
    const int64_t stopped = hosts.now;
    web.runs.clear();
    web.moved = {MoveCause::kUnfit, "h0"};
    hosts.run(4);
    hosts.start("web", 1);
    hosts.run(30);
    CHECK(hosts.only()["began_ms"] == stopped - counted);
    CHECK(hosts.only()["outages"][0]["down_ms"] == counted + 4000);
  }
}

TEST_CASE("history: containers that have lost only their agent serve until they are frozen") {
  Hosts hosts(3);
  const int64_t hung = hosts.now;
  hosts.power_off(0);
  hosts.run(8);
  hosts.start("web", 1);
  hosts.workloads["web"].outlived_agent = true;
  hosts.run(30);
  CHECK(hosts.only()["began_ms"] == hung);
  CHECK(hosts.only()["outages"][0]["began_ms"] == hung + 3000);
  CHECK(hosts.only()["outages"][0]["down_ms"] == 5000);
}

TEST_CASE("history: a host that first reads of a move in another one's record lists it once") {
  for (const auto& [cause, failed_for] :
       {std::pair(MoveCause::kRequested, 0), {MoveCause::kUnfit, 30'000}}) {
    Hosts hosts(3);
    hosts.all[2].knows_moves = false;
    const int64_t stopped = hosts.now;
    hosts.workloads["web"] = {.moved = {cause, "h0"}, .failed = {{id_of(0), stopped - 30'000}}};
    hosts.run(12);
    hosts.all[2].knows_moves = true;
    hosts.run(1);
    hosts.start("web", 1);
    hosts.run(60);
    REQUIRE(hosts.only()["outages"].size() == 1);
    CHECK(hosts.only()["outages"][0]["began_ms"] == stopped - failed_for);
  }
}

TEST_CASE("history: a start ends an outage unless it fails its first health check") {
  for (const bool fails : {false, true}) {
    CAPTURE(fails);
    Hosts hosts(5);
    Sight::Workload& web = hosts.workloads["web"];
    web = {.moved = {MoveCause::kRequested, "h0"}};
    hosts.run(5);
    hosts.start("web", 1);
    web.on_trial = true;
    web.moved = {};
    hosts.run(200);
    CHECK(hosts.only()["outages"][0]["down_ms"] == 5000);
    web = {.troubled = fails};
    if (!fails) hosts.power_off(1);
    hosts.run(20);
    CHECK(hosts.history()[0]["outages"][0]["down_ms"].is_null());
    web.troubled = false;
    hosts.start("web", fails ? 1 : 2);
    hosts.run(30);
    const Json found = hosts.history();
    REQUIRE(found.size() == (fails ? 1 : 2));
    CHECK(found[0]["outages"][0]["down_ms"] == (fails ? 225'000 : 20'000));
  }
}

TEST_CASE("history: a host without Docker is the first to see that a container has ended") {
  Hosts hosts(3);
  hosts.all[0].says = Cause::kDockerDown;
  hosts.run(5);
  const int64_t ended = hosts.now;
  hosts.all[0].misses = "web";
  hosts.run(30);
  CHECK(hosts.only()["summary"] == "Docker stopped on h0; web is still down.");
  hosts.workloads["web"].runs.clear();
  hosts.run(2);
  hosts.all[0].misses.clear();
  hosts.start("web", 1);
  hosts.run(30);
  CHECK(hosts.only()["outages"][0]["began_ms"] == ended);
  CHECK(hosts.only()["outages"][0]["down_ms"] == 32'000);
}

TEST_CASE("history: a move and a reboot are planned") {
  Hosts hosts(3);
  hosts.start("host-h0/blog", 0);
  hosts.run(5);
  for (auto& [name, workload] : hosts.workloads) workload.runs.clear();
  hosts.run(2);
  for (auto& [name, workload] : hosts.workloads) workload.moved = {MoveCause::kRequested, "h0"};
  hosts.run(2);
  hosts.start("web", 1);
  hosts.run(3);
  hosts.start("host-h0/blog", 1);
  hosts.run(60);
  CHECK(hosts.only()["planned"] == true);
  CHECK(hosts.only()["summary"] ==
        "Containers were moved away from h0; blog and web were down for up to 7 s and came back on "
        "h1, and no writes were lost.");
  hosts.all[0].says = Cause::kReboot;
  hosts.run(2);
  hosts.power_off(0);
  hosts.run(30);
  hosts.restart(0);
  hosts.run(20);
  REQUIRE(hosts.history().size() == 2);
  CHECK(hosts.history()[0]["cause"] == "reboot");
  CHECK(hosts.history()[0]["planned"] == true);
}

TEST_CASE("history: containers that outlive their agent were not down") {
  Hosts hosts(3);
  hosts.all[0].on = false;
  hosts.run(60);
  hosts.restart(0);
  hosts.run(30);
  CHECK(hosts.only()["cause"] == "agent_down");
  CHECK(hosts.only()["outages"].empty());
}

TEST_CASE("history: a host that is back says whether it had booted") {
  for (const auto& [start, cut_off, cause] : {std::tuple(Start::kNewBoot, false, "host_down"),
                                              {Start::kSameBoot, false, "agent_down"},
                                              {Start::kSameBoot, true, "partition"}}) {
    Hosts hosts(5);
    hosts.all[4].side = 1;
    hosts.run(cut_off ? 30 : 0);
    hosts.power_off(4);
    hosts.run(30);
    hosts.all[4].side = 0;
    hosts.restart(4, start);
    hosts.run(30);
    CHECK(hosts.only()["cause"] == cause);
  }
}

TEST_CASE("history: the handover of an agent that stops is a part of that incident") {
  Hosts hosts(3);
  hosts.workloads["web"].runs.clear();
  hosts.workloads["web"].moved = {MoveCause::kUnfit, "h0"};
  hosts.run(2);
  hosts.start("web", 1);
  hosts.run(1);
  hosts.all[0].on = false;
  hosts.run(20);
  hosts.restart(0, Start::kSameBoot);
  hosts.run(30);
  CHECK(hosts.only()["summary"] ==
        "kith's agent stopped on h0; web was down for 2 s and came back on h1, and no writes were "
        "lost.");
}

TEST_CASE("history: a loss is not put into an outage that ended while its host was off") {
  Hosts hosts(3);
  hosts.give_data();
  hosts.all[0].says = Cause::kReboot;
  hosts.workloads["web"].runs.clear();
  hosts.run(2);
  hosts.power_off(0);
  hosts.start("web", 1);
  hosts.run(30);
  hosts.workloads["web"].runs.clear();
  hosts.restart(0, Start::kNewBoot);
  hosts.all[0].side = 1;
  hosts.run(1);
  hosts.all[0].side = 0;
  hosts.run(20);
  const int64_t failure = hosts.now;
  hosts.power_off(1);
  hosts.run(10);
  hosts.promote("web", 0, 1, WriteLoss::at_most(22'000));
  hosts.run(30);
  std::vector<int64_t> began;
  for (const Json& entry : hosts.history())
    for (const Json& outage : entry["outages"])
      if (outage["loss"] == "at_most") began.push_back(outage["began_ms"].get<int64_t>());
  REQUIRE_MESSAGE(began.size() == 1, hosts.history().dump());
  CHECK(began[0] >= failure);
}

TEST_CASE("history: a witness that has adopted a move puts no later one in its place") {
  Hosts hosts(3);
  hosts.start("blog", 0);
  hosts.run(1);
  const int64_t first = hosts.now;
  for (auto& [name, workload] : hosts.workloads) workload = {.stopping = Cause::kMove};
  hosts.run(8);
  hosts.workloads["web"] = {};
  hosts.start("web", 0);
  hosts.run(60);
  hosts.restart(2);
  hosts.run(60);
  const int64_t second = hosts.now;
  hosts.workloads["web"] = {.stopping = Cause::kMove};
  hosts.run(2);
  hosts.workloads["web"] = {};
  hosts.start("web", 2);
  hosts.run(30);
  std::set<int64_t> began;
  for (const Json& entry : hosts.history())
    for (const Json& outage : entry["outages"])
      if (outage["name"] == "web") began.insert(outage["began_ms"].get<int64_t>());
  CHECK_MESSAGE(began == (std::set{first, second}), hosts.history().dump());
}

TEST_CASE("history: writes that a host gives up just before a reboot belong to its partition") {
  Hosts hosts(3);
  hosts.start("web", 1);
  hosts.run(5);
  hosts.all[0].side = 1;
  hosts.run(20);
  hosts.all[0].side = 0;
  hosts.run(2);
  hosts.all[0].losses.push_back({.workload = "web", .id = 9, .from = id_of(0), .at = hosts.now});
  hosts.run(5);
  hosts.all[0].says = Cause::kReboot;
  hosts.run(2);
  hosts.power_off(0);
  hosts.run(40);
  hosts.workloads["web"].runs.clear();
  hosts.restart(0, Start::kNewBoot);
  hosts.run(20);
  hosts.start("web", 1);
  hosts.run(20);
  const Json found = hosts.history();
  REQUIRE_MESSAGE(found.size() == 2, found.dump());
  CHECK(found[0]["outages"].empty());
  CHECK(found[1]["cause"] == "partition");
  REQUIRE(found[1]["outages"].size() == 1);
  CHECK(found[1]["outages"][0]["loss"] == "unknown");
  CHECK(found[1]["outages"][0]["down_ms"] == 0);
}

TEST_CASE("history: each power cut of all hosts is one incident") {
  Hosts hosts(3);
  for (const size_t cuts : {1U, 2U}) {
    for (size_t i = 0; i < 3; ++i) hosts.power_off(i);
    hosts.run(60);
    const int64_t back = hosts.now;
    for (const size_t i : {2U, 0U, 1U}) {
      hosts.restart(i, Start::kNewBoot);
      hosts.run(15);
    }
    const Json found = hosts.history();
    REQUIRE_MESSAGE(found.size() == cuts, found.dump());
    CHECK(found[0]["began_ms"] == back);
    CHECK(found[0]["cause"] == "all_down");
    CHECK(found[0]["summary"].get<std::string>().starts_with("h0, h1 and h2 started again"));
  }
}

TEST_CASE(
    "history: what a host takes over after a power cut of all hosts has its outage and loss") {
  for (const int waits : {30, 400}) {
    CAPTURE(waits);
    Hosts hosts(3);
    hosts.workloads["web"].home = id_of(0);
    for (size_t i = 0; i < 3; ++i) hosts.power_off(i);
    hosts.run(60);
    for (const size_t i : {1U, 2U}) hosts.restart(i, Start::kNewBoot);
    hosts.run(waits);
    const auto of_h0 = [&] {
      const Json found = hosts.history();
      REQUIRE_MESSAGE(found.size() == 2, found.dump());
      return found[found[0]["host"] == "h0" ? 0 : 1];
    };
    if (waits == 400) CHECK(of_h0()["summary"] == "h0 went down; web is still down.");
    hosts.start("web", 1);
    hosts.promote("web", 1, 0, WriteLoss::at_most(800));
    hosts.run(300);
    const Json incident = of_h0();
    CHECK(incident["outages"][0]["at_least"] == true);
    CHECK(incident["summary"] ==
          std::string("h0 went down; web was down for ") + (waits == 30 ? "30 s" : "7 min") +
              " or longer and came back on h1, and up to 1 s of writes may be lost.");
  }
}

TEST_CASE("history: such a takeover counts also if the host is back before the work is up") {
  Hosts hosts(3);
  hosts.workloads["web"].home = id_of(0);
  for (size_t i = 0; i < 3; ++i) hosts.power_off(i);
  for (const size_t i : {1U, 2U}) hosts.restart(i, Start::kNewBoot);
  hosts.run(30);
  hosts.workloads["web"].home = id_of(1);
  hosts.run(5);
  hosts.restart(0, Start::kNewBoot);
  hosts.run(25);
  hosts.start("web", 1);
  hosts.run(60);
  CHECK(hosts.history().dump().find("h0 went down; web was down for 60 s or longer") !=
        std::string::npos);
}

TEST_CASE("history: a host that only boots later than the others has no incident of its own") {
  Hosts hosts(3);
  hosts.workloads["web"].home = id_of(0);
  for (size_t i = 0; i < 3; ++i) hosts.power_off(i);
  for (const size_t i : {1U, 2U}) hosts.restart(i, Start::kNewBoot);
  hosts.run(25);
  hosts.restart(0, Start::kNewBoot);
  hosts.run(5);
  hosts.start("web", 0);
  hosts.run(300);
  CHECK(hosts.only()["cause"] == "all_down");
}

TEST_CASE("history: what stops for lack of a majority belongs to the host that went down last") {
  Hosts hosts(3);
  Sight::Workload& web = hosts.workloads["web"];
  web.leased = true;
  hosts.give_data();
  hosts.power_off(2);
  hosts.run(100);
  hosts.power_off(1);
  hosts.run(3);
  const auto runs = std::exchange(web.runs, {});
  hosts.run(100);
  hosts.restart(1);
  hosts.run(2);
  web.runs = runs;
  hosts.run(30);
  const Json found = hosts.history();
  REQUIRE_MESSAGE(found.size() == 2, found.dump());
  CHECK(found[0]["summary"] ==
        "h1 went down; web was down for 102 s and came back on h0, and no writes were lost.");
  CHECK(found[1]["summary"] == "h2 went down.");
}

TEST_CASE("history: the reboot of a host whose Docker is down is no power cut of all hosts") {
  Hosts hosts(3);
  hosts.all[2].says = Cause::kDockerDown;
  hosts.run(30);
  hosts.all[2].says = Cause::kReboot;
  hosts.run(2);
  hosts.power_off(2);
  hosts.run(30);
  hosts.restart(2, Start::kNewBoot);
  hosts.run(30);
  CHECK(hosts.only()["cause"] == "docker_down");
}

TEST_CASE("history: a host that boots with an old time is no power cut of all hosts") {
  Hosts hosts(2);
  hosts.power_off(1);
  hosts.run(100);
  hosts.all[1].clock = -200'000;
  hosts.restart(1, Start::kNewBoot);
  hosts.run(30);
  CHECK(hosts.only()["cause"] == "host_down");
}

TEST_CASE("history: a full page keeps the end of an incident that another page has open") {
  const Account open{id_of(0), 1, "h0", 1, Cause::kHostDown, kStart};
  std::vector<Account> accounts;
  for (uint32_t i = 1; i <= 2000; ++i)
    accounts.push_back({id_of(0), i, "h0", 1, Cause::kHostDown, kStart + i, kStart + i + 1});
  const std::vector<ActionRecord> pages = {
      {"history/0", id_of(1), page_json({open}, kStart)},
      {"history/0", id_of(2), page_json(accounts, kStart, {&open, 1})}};
  CHECK(incidents_of(accounts_in(pages)).back().ended() == kStart + 2);
}

TEST_CASE("history: what a host saw while it was cut off explains no later start") {
  Hosts hosts(3);
  hosts.all[0].side = 1;
  hosts.run(20);
  hosts.power_off(0);
  hosts.all[0].side = 0;
  hosts.restart(0, Start::kNewBoot);
  hosts.run(60);
  for (size_t i = 0; i < 3; ++i) hosts.restart(i, Start::kNewBoot);
  hosts.run(30);
  CHECK(hosts.history()[0]["summary"].get<std::string>().starts_with("h0, h1 and h2 started"));
}

TEST_CASE("history: a host that boots before its network is no power cut of all hosts") {
  Hosts hosts(3);
  hosts.power_off(2);
  hosts.run(60);
  hosts.all[2].side = 1;
  hosts.restart(2, Start::kNewBoot);
  hosts.run(60);
  hosts.all[2].side = 0;
  hosts.run(30);
  CHECK(hosts.only()["cause"] == "host_down");
}

TEST_CASE("history: only data that has all earlier writes proves that nothing was lost") {
  Hosts hosts(3);
  Sight::Workload& web = hosts.give_data();
  hosts.power_off(0);
  hosts.run(10);
  CHECK(hosts.only()["outages"][0]["loss"] == "unknown");
  std::string loss = "none";
  SUBCASE("it is back on its own data") hosts.restart(0);
  SUBCASE("a promotion has kept all writes") web.home = id_of(1), web.data = 8, web.continues = 7;
  SUBCASE("it has kept those of other data") {
    web.home = id_of(1), web.data = 9, web.continues = 8;
    loss = "unknown";
  }
  SUBCASE("no host says what a promotion has cost")
  web.home = id_of(1), web.data = 8, loss = "unknown";
  hosts.run(2);
  hosts.start("web", web.home == id_of(0) ? 0 : 1);
  hosts.run(30);
  const Json outage = hosts.only()["outages"][0];
  CHECK(outage["loss"] == loss);
  CHECK(outage["loss_text"] == loss);
  CHECK(outage["lost_ms"].is_null());
}

TEST_CASE("history: a loss outlasts restarts, and a handover before the outage ends") {
  Hosts hosts(5);
  Sight::Workload& web = hosts.give_data();
  hosts.power_off(0);
  hosts.run(10);
  hosts.promote("web", 4, 0, WriteLoss::at_most(4000));
  hosts.run(2);
  for (size_t i = 0; i < 5; ++i) hosts.restart(i);
  hosts.run(20);
  web.home = id_of(0);
  web.continues = std::exchange(web.data, 8).value();
  hosts.start("web", 0);
  hosts.run(300);
  CHECK(hosts.only()["outages"][0]["lost_ms"] == 4000);
}

TEST_CASE("history: no commit is lost only if that holds for each loss of the entry") {
  Hosts hosts(3);
  hosts.give_data();
  hosts.power_off(0);
  hosts.run(10);
  hosts.promote("web", 1, 0, WriteLoss::at_most(4000, true));
  bool own = true;
  std::string clause = "no commit was lost.";
  SUBCASE("it is the only one") {}
  SUBCASE("another workload was asynchronous") {
    hosts.all[1].losses.push_back({"host-h0/wiki", 1, id_of(0), WriteLoss::at_most(900)});
    clause = "up to 4 s of writes may be lost.";
  }
  SUBCASE("a second takeover was asynchronous") {
    hosts.run(2);
    hosts.all[2].losses.push_back({"web", 77, id_of(0), WriteLoss::at_most(900)});
    own = false, clause = "up to 4 s of writes may be lost.";
  }
  hosts.start("web", 1);
  hosts.run(30);
  for (const size_t i : {1U, 2U}) hosts.restart(i);
  hosts.run(30);
  const Json entry = hosts.only();
  CHECK_MESSAGE(entry["summary"].get<std::string>().ends_with(clause), entry["summary"]);
  Json outage;
  for (const Json& one : entry["outages"])
    if (one["name"] == "web") outage = one;
  CHECK(outage["loss"] == "at_most");
  CHECK(outage["lost_ms"] == 4000);
  CHECK(outage["no_commit"] == own);
  CHECK(outage["loss_text"] == (own ? "no commit" : "up to 4 s"));
}

TEST_CASE("history: a workload that is stopped has its loss in the entry of that failover") {
  Hosts hosts(3);
  hosts.power_off(0);
  hosts.run(10);
  hosts.all[1].losses.push_back({"host-h0/old", 1, id_of(0), WriteLoss::at_most(4000)});
  hosts.start("web", 1);
  hosts.run(30);
  CHECK(hosts.only()["outages"][0]["name"] == "old");
  CHECK(hosts.only()["outages"][0]["down_ms"] == 0);
  CHECK(hosts.only()["summary"] ==
        "h0 went down; web was down for 10 s and came back on h1, and up to 4 s of writes may be "
        "lost.");
}

TEST_CASE("history: a new workload does not inherit the loss of a removed one of its name") {
  for (const bool restarts : {false, true}) {
    CAPTURE(restarts);
    Hosts hosts(3);
    hosts.power_off(0);
    hosts.run(10);
    hosts.promote("web", 1, 0, WriteLoss::at_most(4000)).at = hosts.now;
    hosts.start("web", 1);
    hosts.restart(0, Start::kNewBoot);
    hosts.run(30);
    const Json failover = hosts.only();
    const auto losses = std::exchange(hosts.all[1].losses, {});
    hosts.workloads.clear();
    hosts.run(restarts ? 700 : 100);
    if (restarts) hosts.restart(1);
    hosts.run(5);
    hosts.start("web", 1);
    hosts.all[1].losses = losses;
    hosts.run(30);
    CHECK(hosts.only() == failover);
  }
}

TEST_CASE("history: a bound without a lease holds only if the silent host was down") {
  for (const bool cut_off : {false, true}) {
    Hosts hosts(3);
    hosts.give_data();
    hosts.all[0].side = 1;
    hosts.run(cut_off ? 20 : 0);
    hosts.power_off(0);
    hosts.run(10);
    hosts.promote("web", 1, 0, WriteLoss::at_most(800)).presumed = true;
    hosts.start("web", 1);
    hosts.run(20);
    CHECK(hosts.only()["outages"][0]["lost_ms"] == 800);
    hosts.all[0].side = 0;
    hosts.restart(0, Start::kNewBoot);
    hosts.run(30);
    CHECK(hosts.only()["outages"][0]["loss"] == (cut_off ? "unknown" : "at_most"));
  }
}

TEST_CASE("history: a start without a majority stays in the history when the others are back") {
  Hosts hosts(3);
  hosts.give_data();
  hosts.all[1].side = 1;
  hosts.run(20);
  hosts.promote("web", 1, 0, {}).started_by = StartedBy::kAlone;
  hosts.workloads["web"].runs[id_of(1)] = "alone";
  hosts.run(20);
  hosts.all[1].side = 0;
  hosts.run(30);
  CHECK(hosts.history().dump().find("it is unknown whether writes were lost; a user started web "
                                    "without a majority") != std::string::npos);
}

TEST_CASE("history: a second outage in one incident leaves the first as it was") {
  Hosts hosts(3);
  hosts.workloads["web"].leased = true;
  hosts.all[0].says = Cause::kDockerDown;
  for (const int down : {5, 9}) {
    hosts.workloads["web"].runs.clear();
    hosts.run(down);
    hosts.workloads["web"].runs = {{id_of(0), "again"}, {id_of(1), "again"}};
    hosts.run(1);
    hosts.workloads["web"].runs.erase(id_of(1));
    hosts.run(40);
  }
  const Json found = hosts.history();
  REQUIRE_MESSAGE(found.size() == 2, found.dump());
  CHECK(found[0]["outages"][0]["down_ms"] == 9000);
  CHECK(found[1]["outages"][0]["down_ms"] == 5000);
}

TEST_CASE("history: a drill is one entry with both of its outages") {
  Hosts hosts(3);
  Sight::Workload& web = hosts.workloads["web"];
  for (const size_t to : {1U, 0U}) {
    web = {.stopping = Cause::kMove, .action = Action::kDrill, .operation = 5};
    hosts.run(to == 1 ? 3 : 4);
    web = {};
    hosts.start("web", to);
    hosts.run(45);
  }
  CHECK(hosts.only()["cause"] == "move");
  CHECK(hosts.only()["action"] == "drill");
  CHECK(hosts.only()["outages"].size() == 2);
  CHECK(hosts.only()["summary"] ==
        "A drill took containers away from h0 and back; web was down for up to 4 s, and no writes "
        "were lost.");
}

TEST_CASE("history: a move that is undone and a drain without another host are outages") {
  for (const bool drain : {false, true}) {
    Hosts hosts(3);
    Sight::Workload& web = hosts.workloads["web"] = {};
    hosts.all[0].drained = drain;
    if (!drain) web = {.stopping = Cause::kMove, .action = Action::kMove};
    hosts.run(45);
    web = {};
    hosts.start("web", 0);
    hosts.run(30);
    CHECK(hosts.only()["undone"] == !drain);
    CHECK(hosts.only()["summary"] ==
          std::string(drain ? "A drain stopped containers on h0"
                            : "A user's move stopped containers on h0 and was undone") +
              "; web was down for 45 s and came back on h0, and no writes were lost.");
  }
}

TEST_CASE("history: a host that fails in the middle of its handover is one entry") {
  Hosts hosts(3);
  Sight::Workload& web = hosts.give_data();
  web.runs.clear();
  web.stopping = Cause::kMove;
  hosts.run(2);
  hosts.power_off(0);
  hosts.run(8);
  hosts.promote("web", 1, 0, WriteLoss::at_most(9000));
  hosts.start("web", 1);
  hosts.run(30);
  CHECK(hosts.only()["planned"] == false);
  CHECK(hosts.only()["outages"][0]["down_ms"] == 10'000);
  CHECK(hosts.only()["outages"][0]["lost_ms"] == 9000);
}

TEST_CASE("history: a shutdown is one entry, also if only some witnesses saw its handover first") {
  const Account handover{.host = id_of(0),
                         .name = "h0",
                         .epoch = 1,
                         .cause = Cause::kMove,
                         .began = kStart,
                         .back = kStart,
                         .outages = {{"web", {.began = kStart, .down_ms = 2000, .ran_on = "h1"}}},
                         .witness = id_of(1)};
  Account first{.host = id_of(0),
                .name = "h0",
                .epoch = 1,
                .cause = Cause::kReboot,
                .began = kStart + 100,
                .witness = id_of(2)};
  Account second = first;
  second.episode = 2;
  second.witness = id_of(1);
  const auto entries = [&] {
    return Json::parse(history_json(incidents_of({handover, first, second}), kStart + 90'000));
  };
  REQUIRE(entries().size() == 1);
  CHECK(entries()[0]["outages"].size() == 1);
  CHECK(entries()[0]["ended_ms"].is_null());
  second.epoch = 2;  // it has booted in between
  CHECK(entries().size() == 2);
}

TEST_CASE("history: a failover just after a restart of the agent is an entry of its own") {
  const Account restart{.host = id_of(0),
                        .name = "h0",
                        .epoch = 1,
                        .cause = Cause::kAgentDown,
                        .began = kStart,
                        .back = kStart + 3000,
                        .outages = {{"web", {.began = kStart, .down_ms = 0, .ran_on = "h0"}}},
                        .witness = id_of(2)};
  // Its witness was booting during the restart.
  const Account failover{
      .host = id_of(0),
      .name = "h0",
      .epoch = 2,
      .cause = Cause::kPartition,
      .began = kStart + 5000,
      .back = kStart + 45'000,
      .outages = {{"web", {.began = kStart + 5000, .down_ms = 17'000, .ran_on = "h1"}}},
      .witness = id_of(1)};
  const Json entries =
      Json::parse(history_json(incidents_of({restart, failover}), kStart + 90'000));
  REQUIRE(entries.size() == 2);
  CHECK(entries[0]["cause"] == "partition");
  CHECK(entries[0]["outages"][0]["down_ms"] == 17'000);
  CHECK(entries[1]["cause"] == "agent_down");
}

TEST_CASE("history: two hosts that fail one after the other are not the sides of a partition") {
  const auto failure = [](size_t host, int64_t began) {
    return Account{.host = id_of(host),
                   .name = "h" + std::to_string(host),
                   .began = began,
                   .back = began + 20'000,
                   .witness = id_of(1 - host),
                   .reach = 2};
  };
  CHECK(incidents_of({failure(0, kStart), failure(1, kStart + 25'000)}).size() == 2);
  CHECK(incidents_of({failure(0, kStart), failure(1, kStart + 1000)}).size() == 1);
}

TEST_CASE("history: a move that gives up writes without an outage is an entry") {
  for (const size_t asked : {0U, 1U}) {
    Hosts hosts(3);
    hosts.all[asked].losses.push_back(
        {.workload = "web", .id = 1, .from = id_of(0), .at = hosts.now, .operation = 5});
    hosts.start("web", 1);
    hosts.run(30);
    CHECK(hosts.only()["summary"] ==
          "A user's move left data behind on h0, and it is unknown whether writes were lost.");
  }
}

TEST_CASE("history: a restore lists a service that keeps crashing once, from the restore on") {
  Hosts hosts(3);
  Sight::Workload& web = hosts.workloads["web"] = {};
  hosts.run(20);
  const int64_t restored = hosts.now;
  web = {.stopping = Cause::kMove, .action = Action::kRestore, .operation = 5};
  hosts.run(2);
  hosts.all[0].losses.push_back({.workload = "web",
                                 .id = 1,
                                 .from = id_of(0),
                                 .amount = WriteLoss::at_most(8000),
                                 .started_by = StartedBy::kRestore,
                                 .at = hosts.now,
                                 .operation = 5});
  for (const int down : {15, 20, 200, 20}) {
    hosts.run(down);
    hosts.start("web", 0);
    hosts.run(2);
    web.runs.clear();
  }
  hosts.run(30);
  const Json entry = hosts.only();
  CHECK(entry["began_ms"] >= restored);
  CHECK(entry["ended_ms"].is_number());
  REQUIRE(entry["outages"].size() == 1);
  CHECK(entry["outages"][0]["lost_ms"] == 8000);
}

TEST_CASE("history: a jump of the clocks changes dates, and no length") {
  constexpr int64_t kDays = int64_t{40} * 24 * 3600 * 1000;
  for (const int64_t jump : {kDays, -kDays})
    for (const bool restarts : {false, true}) {
      CAPTURE(jump);
      Hosts hosts(3);
      const int64_t cut = hosts.now;
      hosts.power_off(0);
      hosts.run(20);
      hosts.set_clocks(jump);
      hosts.run(20);
      if (restarts) hosts.restart(1), hosts.restart(2);
      hosts.run(20);
      hosts.restart(0, Start::kNewBoot);
      hosts.run(15);
      hosts.start("web", 0);
      hosts.run(30);
      CHECK(hosts.only()["began_ms"] == cut + jump);
      CHECK(hosts.only()["ended_ms"] == cut + jump + 75'000);
      CHECK(hosts.only()["outages"][0]["down_ms"] == 75'000);
    }
}

TEST_CASE("history: a host that boots with the time at which it went down shortens no outage") {
  Hosts hosts(2);
  hosts.power_off(0);
  hosts.run(600);
  hosts.all[0].clock = -595'000;
  hosts.restart(0, Start::kNewBoot);
  hosts.run(15);
  hosts.start("web", 0);
  hosts.run(30);
  CHECK(hosts.only()["outages"][0]["down_ms"] == 615'000);
}

TEST_CASE("history: a page of 0.6.0 keeps its bound, and has no proof that nothing was lost") {
  const std::vector<ActionRecord> pages = {
      {"history/0", id_of(1),
       R"({"incidents":[{"host":")" + id_of(0).hex() +
           R"(","episode":1,"name":"h0","cause":3,"began":5000,"back":9000,"outages":[)"
           R"(["a",0,7000,"h1",800,true,false],["b",0,7000,"h1",null,true,false]]}]})"}};
  const Json entry = Json::parse(history_json(incidents_of(accounts_in(pages)), 10'000))[0];
  CHECK(entry["outages"][0]["lost_ms"] == 800);
  CHECK(entry["outages"][0]["loss"] == "at_most");
  CHECK(entry["outages"][1]["loss"] == "unknown");
  CHECK(entry["summary"] ==
        "h0 went down; a and b were down for up to 7 s and came back on h1, and up to 1 s of "
        "writes may be lost; it is unknown whether writes of b were lost.");
}

TEST_CASE("history: a page keeps the newest outages within its limit, for a year") {
  std::vector<Account> accounts;
  for (uint32_t i = 1; i <= 2000; ++i) {
    accounts.push_back({id_of(0), i, "h0", 1, Cause::kHostDown, kStart + i, kStart + i + 1});
    if (i <= 1000) accounts.back().outages["web"] = {kStart + i, 1, "h1"};
  }
  const std::vector<ActionRecord> page = {{"history/0", id_of(1), page_json(accounts, kStart)}};
  CHECK(page[0].body.size() <= kMaxActionBody);
  const std::vector<Account> kept = incidents_of(accounts_in(page));
  REQUIRE(kept.size() > 100);
  CHECK(std::ranges::count(kept, 1000U, &Account::episode) == 1);
  CHECK(std::ranges::count(kept, 1U, &Account::episode) == 0);
  CHECK(Json::parse(history_json(kept, kStart + kKeptMs)).size() == kept.size());
  CHECK(history_json(kept, kStart + kKeptMs + 10'000) == "[]");
  std::set<std::string> pages;
  for (int64_t day = 0; day < 3000; ++day) pages.insert(Account{.began = day * 86'400'000}.page());
  CHECK(pages.size() == kPages);
}

TEST_CASE("history: what is unreadable in a page is skipped") {
  const std::string good =
      R"({"host":")" + id_of(0).hex() +
      R"(","episode":1,"began":5,"cause":99,"outages":[7,["a"],[1,2,3,4,5,6]]})";
  const std::vector<ActionRecord> pages = {
      {"history/0", id_of(1), "["},
      {"history/1", id_of(1), R"({"incidents":[3,{},)" + good + "]}"}};
  CHECK(Json::parse(history_json(incidents_of(accounts_in(pages)), 10)).size() == 1);
}

TEST_CASE("history: a selection has its own outages, and overlapping ones count once") {
  const auto outage = [](int64_t after, std::optional<int64_t> down_ms) {
    return Outage{.began = kStart + after, .down_ms = down_ms, .ran_on = "h1"};
  };
  const auto account = [](uint32_t episode, Cause cause, int64_t after,
                          std::map<std::string, Outage> outages) {
    return Account{.host = id_of(0),
                   .episode = episode,
                   .name = "h0",
                   .epoch = episode,
                   .cause = cause,
                   .began = kStart + after,
                   .back = kStart + after + 60'000,
                   .outages = std::move(outages),
                   .witness = id_of(1)};
  };
  const auto incidents = incidents_of(
      {account(1, Cause::kHostDown, 0,
               {{"shop_db", outage(0, 10'000)},
                {"shop_gone", outage(5000, 15'000)},
                {"shop_old_db", outage(0, 50'000)},
                {"host-nas/wiki", outage(0, 7000)}}),
       account(2, Cause::kReboot, 1'000'000, {{"shop_db", outage(1'000'000, 3000)}}),
       account(3, Cause::kHostDown, 2'000'000, {{"host-nas/blog", outage(2'000'000, {})}})});
  const int64_t now = kStart + 2'100'000;
  Selection chosen{.name = "shop", .stacks = {{"shop_db", "shop"}, {"shop_old_db", "shop_old"}}};
  const auto total = [&] { return Json::parse(downtime_json(incidents, now, chosen)); };
  const auto entries = [&] { return Json::parse(history_json(incidents, now, chosen)); };
  REQUIRE(entries().size() == 2);
  CHECK(entries()[1]["outages"].size() == 2);
  CHECK(total()["down_ms"] == 23'000);
  CHECK(total()["planned_ms"] == 3000);
  CHECK(total()["incidents"] == 2);
  chosen.since = kStart + 12'000;
  CHECK(total()["down_ms"] == 11'000);
  chosen.since = kStart + 500'000;
  CHECK(entries().size() == 1);

  chosen = {.name = "wiki"};
  CHECK(total()["down_ms"] == 7000);
  CHECK(total()["lasts"] == false);
  chosen = {.name = "nas", .unit = "host-nas"};
  CHECK(total()["down_ms"] == 107'000);
  CHECK(total()["lasts"] == true);
  for (const char* name : {"", "h0"}) {
    chosen = {.name = name, .unit = "host-h0"};
    CHECK(total()["down_ms"] == 153'000);
  }
  CHECK_FALSE(mentions(incidents, {.name = "sho"}));
}

}  // namespace
}  // namespace kith::history
