// `kith status`, `doctor`, `explain` and `conflicts` against an agent with scripted answers.

#include <future>
#include <map>
#include <thread>
#include <utility>

#include "../io/fixture.h"
#include "api/json.h"
#include "api/time_text.h"
#include "io/http_server.h"
#include "run.h"

namespace kith {
namespace {

using doctest::Contains;
using test::Said;

constexpr const char* kHostile = "a\x1b[2J\xc2\x9b\nFORGED";

Json node(const std::string& name) {
  return {{"id", name},
          {"name", name},
          {"self", name == "ant"},
          {"state", "ready"},
          {"engine", "28.0.0"},
          {"availability", "active"},
          {"version", KITH_VERSION}};
}

Json host(const std::string& name, int64_t skew_ms, uint64_t free_bytes) {
  const Json disk = {{"use", "docker"},
                     {"path", "/var/lib/docker"},
                     {"size_bytes", 100'000'000'000},
                     {"available_bytes", free_bytes}};
  return {
      {"node", name}, {"time_ms", read_now().wall.ms + skew_ms}, {"disks", Json::array({disk})}};
}

/// Two hosts and one service, all well. `answers` holds the body for each path.
struct ScriptedAgent {
  std::map<std::string, Json> answers = {
      {"/kith/v1/status",
       {{"cluster", "home"},
        {"node", "ant"},
        {"version", KITH_VERSION},
        {"docs_root", "9876543210"},
        {"health_multiplier", 0},
        {"counters", {{"datagrams_sent", 7}}},
        {"warnings", Json::array()}}},
      {"/kith/v1/nodes", Json::array({node("ant"), node("bee")})},
      {"/kith/v1/nodes/ant/host", host("ant", 0, 50'000'000'000)},
      {"/kith/v1/nodes/bee/host", host("bee", 0, 50'000'000'000)},
      {"/kith/v1/health", Json::array({{{"id", "1"},
                                        {"name", "web"},
                                        {"state", "up"},
                                        {"running", 1},
                                        {"desired", 1},
                                        {"survival", "yes"}}})}};

  Json& service() { return answers["/kith/v1/health"][0]; }

  Said run(std::vector<std::string> words) {
    const test::TempDir dir;
    std::promise<Loop*> started;
    std::thread thread([&] {
      Loop loop;
      HttpServer server(loop, [&](const ExchangePtr& exchange) {
        const auto at = answers.find(exchange->request().path);
        if (at == answers.end()) return exchange->send_error(404, "page not found");
        exchange->send_json(200, dump(at->second));
      });
      const auto listener =
          test::listen(loop, StreamAddress::local(dir.path("a")),
                       [&](ByteStream stream) { server.serve(std::move(stream)); });
      started.set_value(&loop);
      loop.run();
    });
    Loop* loop = started.get_future().get();
    words.insert(words.begin(), {"--socket", dir.path("a")});
    Said said = test::kith(std::move(words));
    loop->post([loop] { loop->stop(); });
    thread.join();
    return said;
  }
};

bool shows(const Said& said, const std::string& text) {
  return said.out.find(text) != std::string::npos;
}

TEST_CASE("status: services come first, and internals only with --verbose") {
  ScriptedAgent agent;
  CHECK(agent.run({"status"}).out ==
        "Services:   1 up\n"
        "Failover:   every running service would survive the loss of a host\n"
        "Hosts:      2 ready\n"
        "Cluster:    home, as seen from ant (kith " KITH_VERSION ")\n");
  const Said verbose = agent.run({"status", "--verbose"});
  CHECK(shows(verbose, "9876543210"));
  CHECK(shows(verbose, "datagrams_sent: 7"));
  const Json json = Json::parse(agent.run({"status", "--format", "json"}).out);
  CHECK(json.at("docs_root") == "9876543210");
  CHECK(json.at("service_health").at(0).at("state") == "up");
}

TEST_CASE(
    "status: a service that is down keeps the exit status 0, and --no-trunc its whole reason") {
  ScriptedAgent agent;
  agent.service().update(
      {{"state", "down"}, {"running", 0}, {"reason", std::string(400, 'x') + "END"}});
  const Said said = agent.run({"status"});
  CHECK(said.status == 0);
  CHECK(said.out.starts_with("Services:   1 down\n"));
  CHECK_FALSE(shows(said, "END"));
  CHECK(shows(agent.run({"status", "--no-trunc"}), "END"));
}

TEST_CASE("status: with an agent of 0.1.0, replica counts tell what is down") {
  ScriptedAgent agent;
  agent.answers.erase("/kith/v1/health");
  agent.answers["/kith/v1/services"] =
      Json::array({{{"name", "web"}, {"mode", "replicated"}, {"running", 1}, {"desired", 2}}});
  const Said said = agent.run({"status"});
  CHECK(said.out.starts_with("Services:   1 degraded\n"));
  CHECK_FALSE(shows(said, "Failover"));
}

TEST_CASE("status: missing alerts and snapshots are no fault, but a failed run is") {
  ScriptedAgent agent;
  Json& state = agent.answers["/kith/v1/unattended"];
  state = {{"alert_receivers", 0}, {"snapshot_state", "off"}};
  CHECK(shows(agent.run({"status"}), "Snapshots:  not set up"));
  CHECK(shows(agent.run({"status"}), "Alerts:     not set up"));
  CHECK(agent.run({"doctor"}).status == 0);

  const auto in_minutes = [](int64_t minutes) {
    return rfc3339({read_now().wall.ms + minutes * 60'000});
  };
  state["snapshot_state"] = "active";
  state["snapshots"].push_back(
      {{"project", kHostile}, {"id", "1a2b3c4d"}, {"last_success", in_minutes(-170)}});
  state["schedules"].push_back({{"service", "dump"}, {"next", in_minutes(290)}});
  state["problems"].push_back({{"text", "dump failed"}, {"output", "first\nno \x1b[2J room\n"}});
  const Said status = agent.run({"status"});
  CHECK(status.status == 0);
  for (const std::string part :
       {"3 h ago", "1a2b3c4d", "never", "in 5 h", "WARNING: dump failed (no "})
    CHECK_MESSAGE(shows(status, part), part);
  CHECK_FALSE(shows(status, "\x1b"));
  CHECK_FALSE(shows(status, "\nFORGED"));
  const Said doctor = agent.run({"doctor"});
  CHECK(doctor.status == 1);
  CHECK(shows(doctor, "FAULT  warning  dump failed"));
}

TEST_CASE("doctor: each finding is named, and only a fault fails it") {
  ScriptedAgent agent;
  CHECK(agent.run({"doctor"}).status == 0);
  std::string expected;
  SUBCASE("a crash loop") {
    agent.service().update({{"state", "down"}, {"problem", "crash_loop"}});
    expected = "FAULT  service  web is in a crash loop";
  }
  SUBCASE("a service that waits") {
    agent.service().update({{"state", "down"},
                            {"problem", "waiting"},
                            {"running", 0},
                            {"reason", "web.1 waits for bee."}});
    expected = "FAULT  service  web is down (0/1): web.1 waits for bee. See `kith explain web`";
  }
  SUBCASE("a full disk") {
    agent.answers["/kith/v1/nodes/bee/host"] = host("bee", 0, 1000);
    expected = "FAULT  disk     Docker's disk on bee is full";
  }
  SUBCASE("a nearly full disk") {
    agent.answers["/kith/v1/nodes/bee/host"] = host("bee", 0, 5'000'000'000);
    expected = "note   disk     Docker's disk on bee is nearly full";
  }
  SUBCASE("a clock that is behind") {
    agent.answers["/kith/v1/nodes/bee/host"] = host("bee", -570'000, 50'000'000'000);
    expected = "FAULT  clock    the clock of bee is 10 min behind that of ant";
  }
  SUBCASE("mixed versions") {
    agent.answers["/kith/v1/nodes"][1]["version"] = "0.1.0";
    agent.answers.erase("/kith/v1/nodes/bee/host");
    expected = "note   version  the hosts run different versions of kith (0.1.0 on bee; ";
  }
  const Said said = agent.run({"doctor"});
  CHECK(said.out.c_str() == Contains(expected.c_str()));
  CHECK(said.status == (expected.starts_with("FAULT") ? 1 : 0));
}

TEST_CASE("reports: escape codes and newlines in errors, labels and paths show as text") {
  ScriptedAgent agent;
  agent.service().update({{"state", "degraded"},
                          {"reason", kHostile},
                          {"survival", "no"},
                          {"survival_reason", kHostile}});
  agent.answers["/kith/v1/status"]["warnings"] = Json::array({kHostile});
  agent.answers["/services/web"] = {{"ID", "1"}};
  agent.answers["/kith/v1/tasks"] = Json::array({{{"slot", "web.1"}, {"error", kHostile}}});
  agent.answers["/kith/v1/explain/web.1"] = {
      {"slot", "web.1"},
      {"verdict", kHostile},
      {"walk", Json::array({{{"node", "ant"}, {"reason", kHostile}}})}};
  const Json conflict = {
      {"id", "c1"}, {"key", "roster/1"}, {"lost", {{"labels", {{kHostile, kHostile}}}}}};
  agent.answers["/kith/v1/conflicts"] = Json::array({conflict});
  agent.answers["/kith/v1/conflicts/c1"] = conflict;
  for (const auto& words :
       std::vector<std::vector<std::string>>{{"status"},
                                             {"status", "--no-trunc"},
                                             {"doctor"},
                                             {"explain", "web"},
                                             {"explain", "web.1"},
                                             {"conflicts"},
                                             {"conflicts", "--no-trunc"},
                                             {"service", "ps", "--no-trunc", "web"}}) {
    const Said said = agent.run(words);
    INFO(words.front(), ": ", said.out, said.error);
    CHECK(shows(said, "FORGED"));
    for (const char* raw : {"\x1b", "\xc2\x9b", "\nFORGED"}) CHECK_FALSE(shows(said, raw));
  }
}

}  // namespace
}  // namespace kith
