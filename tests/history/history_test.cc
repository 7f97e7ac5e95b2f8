#include <doctest/doctest.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/json.h"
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
    Sight out{now + self.clock, {}, workloads, false, now - self.started};
    if (!self.misses.empty()) out.workloads.at(self.misses).runs.clear();
    if (!self.knows_moves)
      for (auto& [name, workload] : out.workloads) workload.moved = {};
    for (size_t i = 0; i < all.size(); ++i) {
      Sight::Host& seen = out.hosts[id_of(i)] = {"h" + std::to_string(i), all[i].epoch};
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
  hosts.workloads["web"].lost_ms = 800;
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
        "h1.");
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
        "kith's agent stopped on h0; web was down for 2 s and came back on h1.");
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
    hosts.workloads["web"].home = id_of(1);
    hosts.workloads["web"].lost_ms = 800;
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
  web.lost_ms = 800;  // of an earlier failover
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
  CHECK(found[0]["summary"] == "h1 went down; web was down for 102 s and came back on h0.");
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

}  // namespace
}  // namespace kith::history
