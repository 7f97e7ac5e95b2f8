// `kith status`, `doctor`, `explain` and `conflicts` against an agent with scripted answers.

#include "base/json.h"
#include "base/time_text.h"
#include "scripted_agent.h"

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

/// Two hosts and one service, all well.
struct ScriptedAgent : test::ScriptedAgent {
  ScriptedAgent() {
    answers = {{"/kith/v1/status",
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
  }

  Json& service() { return answers["/kith/v1/health"][0]; }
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

TEST_CASE("a command that meets an agent of another version names both, and what to run") {
  ScriptedAgent agent;
  const auto says = [&](const char* version, const std::string& text) {
    agent.answers["/kith/v1/status"]["version"] = version;
    const Said said = agent.run({"alerts", "ls"});
    CHECK(said.status == 1);
    CHECK(said.error.c_str() == Contains(text.c_str()));
  };
  const std::string both = "this command is kith " KITH_VERSION ", but this host's agent is kith ";
  says(KITH_VERSION, "another build of kith " KITH_VERSION ", which lacks /kith/v1/alerts");
  says("0.100.0", both + "0.100.0. Run the agent's own program");
  says("0.2.0", both + "0.2.0. To upgrade the agent, run `kith install`");
  CHECK(shows(agent.run({"status"}), both + "0.2.0"));
  CHECK(shows(agent.run({"doctor"}), both + "0.2.0"));
  agent.answers.clear();
  CHECK(agent.run({"alerts", "ls"}).error.c_str() == Contains("may be Docker itself"));
}

constexpr size_t kScreen = 25;

size_t times(const Said& said, const std::string& text) {
  size_t count = 0;
  for (size_t at = 0; (at = said.out.find(text, at)) != std::string::npos; ++at) ++count;
  return count;
}

/// The projects pa to pl have failed over from bee, which is dead. Each has an address and
/// snapshots.
ScriptedAgent after_a_failover() {
  ScriptedAgent agent;
  auto& answers = agent.answers;
  answers["/kith/v1/nodes"][1]["state"] = "dead";
  answers["/kith/v1/health"] = Json::array();
  answers["/kith/v1/unattended"] = {{"alert_receivers", 0}, {"snapshot_state", "active"}};
  Json fault = {
      {"key", "host/bee"}, {"code", "host_down"}, {"title", "bee is down"}, {"host", "bee"}};
  fault["symptoms"].push_back({{"text", "Check the power of bee."}});
  for (char letter = 'a'; letter <= 'l'; ++letter) {
    const std::string name = {'p', letter};
    const std::string service = name + "_app";
    const std::string warning = "data of " + service + ".1: its standby bee is down";
    const std::string address = "10.0.0." + std::to_string(letter);
    answers["/kith/v1/status"]["warnings"].push_back(warning);
    answers["/kith/v1/status"]["floating"].push_back({{"address", address}, {"holders", {"ant"}}});
    answers["/kith/v1/unattended"]["snapshots"].push_back({{"project", name}});
    answers["/kith/v1/health"].push_back(
        {{"name", service},
         {"stack", name},
         {"state", "up"},
         {"protected", true},
         {"survival", "no"},
         {"survival_reason",
          "If ant fails, " + service + ".1 stops, because its voters are down."}});
    answers["/kith/v1/projects"].push_back(
        {{"name", name},
         {"services", {service}},
         {"protection", "at_risk"},
         {"primary", "ant"},
         {"address", address},
         {"directory", "/srv/" + name},
         {"objections",
          Json::array({{{"code", "standby_down"}, {"text", "its standby bee is down"}}})}});
    fault["projects"].push_back(name);
    fault["symptoms"].push_back({{"text", warning}, {"service", service}, {"project", name}});
  }
  answers["/kith/v1/faults"].push_back(fault);
  return agent;
}

TEST_CASE("reports: one dead host is one message, and --verbose and JSON have every consequence") {
  ScriptedAgent agent = after_a_failover();
  const Said status = agent.run({"status"});
  const Said doctor = agent.run({"doctor"});
  INFO(status.out, doctor.out);
  CHECK(status.out.starts_with(
      "WARNING: bee is down. This affects 12 projects. Check the power of bee.\n"));
  CHECK(doctor.out.starts_with("FAULT  host     bee is down. This affects 12 projects\n"));
  CHECK(shows(doctor, "`kith node rm bee`"));
  CHECK(status.status == 0);
  CHECK(doctor.status == 1);
  for (const Said& said : {status, doctor}) {
    CHECK(times(said, "\n") <= kScreen);
    CHECK(times(said, "WARNING") + times(said, "FAULT") == 1);
    CHECK(times(said, "up        at risk      ant       -         bee is down. Address 10.") == 12);
    CHECK(times(said, "_app.1") + times(said, "voters") == 0);
  }
  for (const char* command : {"status", "doctor"}) {
    const Said verbose = agent.run({command, "--verbose"});
    CHECK(times(verbose, ".1: its standby bee is down") == 12);
    CHECK(times(verbose, "its voters are down") == 12);
  }
  CHECK(times(agent.run({"doctor", "--format", "json"}), "\"good\": false") == 25);
}

TEST_CASE("reports: a dead host hides no project's command, and no other fault") {
  ScriptedAgent agent = after_a_failover();
  Json& faults = agent.answers["/kith/v1/faults"];
  Json& warnings = agent.answers["/kith/v1/status"]["warnings"];
  std::string expected;
  SUBCASE("a service that waits for a command") {
    expected = "`kith move pa_app.1 ant`";
    const std::string wait = " waits for bee. " + expected + " starts it";
    agent.service().update(
        {{"state", "down"}, {"problem", "waiting"}, {"reason", "pa_app.1" + wait}});
    warnings.push_back("service pa_app" + wait);
    faults[0]["services"].push_back("pa_app");
    faults[0]["symptoms"].push_back({{"text", "pa_app" + wait}, {"service", "pa_app"}});
  }
  SUBCASE("a consequence with a command") {
    expected = "data of pa_app.1: see `kith volume ls`";
    warnings.push_back(expected);
    faults[0]["symptoms"].push_back({{"text", expected}, {"service", "pa_app"}});
  }
  SUBCASE("a consequence that concerns this host") {
    expected = "this host is cut off";
    warnings.push_back(expected);
    faults[0]["symptoms"].push_back({{"text", "ant: " + expected}});
  }
  SUBCASE("a service that fails for its own reason") {
    expected = "non-zero exit (3)";
    agent.service().update({{"state", "down"}, {"problem", "crash_loop"}, {"reason", expected}});
  }
  for (const char* command : {"status", "doctor"}) {
    const Said said = agent.run({command});
    CHECK_MESSAGE(times(said, expected) == 1, said.out);
  }
}

TEST_CASE("reports: an objection with a fault of its own stays beside the dead host") {
  ScriptedAgent agent = after_a_failover();
  agent.answers["/kith/v1/projects"][0]["objections"].push_back({{"text", "port 80 is taken"}});
  Json fault = {{"key", "port_taken/pa"}};
  fault["symptoms"].push_back({{"text", "pa is at risk. port 80 is taken"}});
  agent.answers["/kith/v1/faults"].push_back(fault);
  CHECK(shows(agent.run({"status"}), "bee is down. port 80 is taken"));
  CHECK(shows(agent.run({"doctor"}), "FAULT  failover pa is at risk: port 80 is taken"));
}

TEST_CASE("reports: an agent that does not group its faults has each one listed") {
  ScriptedAgent agent = after_a_failover();
  agent.answers.erase("/kith/v1/faults");
  agent.answers.erase("/kith/v1/projects");
  CHECK(times(agent.run({"status"}), "WARNING: data of") == 12);
  CHECK(times(agent.run({"doctor"}), "FAULT") == 25);
}

TEST_CASE("status: a project without data shows whether it survives, and needs no protection") {
  ScriptedAgent agent;
  Json& projects = agent.answers["/kith/v1/projects"];
  projects[0] = {
      {"name", "site"}, {"services", {"web"}}, {"protection", "off"}, {"stateless", true}};
  CHECK(shows(agent.run({"status"}), "Survives the loss of a host"));
  CHECK_FALSE(shows(agent.run({"status"}), "PROTECTION"));
  agent.service()["survival"] = "no";
  CHECK(shows(agent.run({"status"}), "Would not survive the loss of a host"));
  agent.service()["survival"] = "unknown";
  CHECK_FALSE(shows(agent.run({"status"}), "the loss of a host"));
  projects[1] = {{"name", "shop"}, {"protection", "off"}};
  const Said both = agent.run({"status"});
  CHECK_MESSAGE(
      (shows(both, "PROTECTION") && shows(both, " stateless ") && times(both, " off ") == 1),
      both.out);
}

TEST_CASE("status: an operation shows its step until it ends, even without services") {
  ScriptedAgent agent;
  Json& project = agent.answers["/kith/v1/projects"][0];
  project = {{"name", "blog"}, {"operation", nullptr}};
  CHECK(shows(agent.run({"status"}), "  blog "));
  for (const std::string state : {"running", "undoing", "finished", "undone", "failed"}) {
    project["operation"] = {{"state", state}, {"summary", "restore on nas: downloading"}};
    CHECK(shows(agent.run({"status"}), "restore on nas: downloading") == state.ends_with("ing"));
  }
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

TEST_CASE("conflicts: a pin shows only as another image, and other internal fields not at all") {
  ScriptedAgent agent;
  const auto service = [](const char* key, int64_t resolved) {
    const Json pin = {{"Name", "app:1"}, {"Key", key}, {"Resolved", resolved}};
    const Json task = {{"ContainerSpec", {{"Image", "app:1"}}}};
    return Json{{"spec", {{"TaskTemplate", task}, {"KithImage", pin}}}};
  };
  const auto listed_for = [&](const Json& current, const Json& lost) {
    const Json conflict = {{"id", "c1"}, {"key", "k/1"}, {"lost", lost}, {"current", current}};
    agent.answers["/kith/v1/conflicts"] = Json::array({conflict});
    agent.answers["/kith/v1/conflicts/c1"] = conflict;
    return agent.run({"conflicts"});
  };
  const Json current = service("aaaaaaaaaaaaaaaa", 2);
  CHECK(shows(listed_for(current, service("aaaaaaaaaaaaaaaa", 1)), "only in secret or internal"));
  CHECK(shows(listed_for({{"enrolled", 2}}, {{"enrolled", 1}}), "only in secret or internal"));
  const Said other = listed_for(current, service("bbbbbbbbbbbbbbbb", 1));
  CHECK(shows(other, "image app:1: aaaaaaaaaaaaaaaa -> bbbbbbbbbbbbbbbb"));
  CHECK_FALSE(shows(other, "KithImage"));
}

}  // namespace
}  // namespace kith
