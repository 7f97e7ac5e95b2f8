// The commands for a protected host, against an agent of 0.4.0 and a current one.

#include "api/storage/volume_list.h"
#include "base/json.h"
#include "cli/projects/copy_meter.h"
#include "projects/hosts/protected_host.h"
#include "scripted_agent.h"

namespace kith::host_commands_test {

using test::Said;

constexpr const char* kLeft = "mail was left on nas, which has its newest data";

Json member(const std::string& name, bool left) {
  const Json objection = {{"code", "project_left"}, {"text", kLeft}};
  return {{"name", name},
          {"unit", "host-nas"},
          {"protection", left ? "down" : "protected"},
          {"fate", left ? "left" : "protected"},
          {"data_on", left ? "nas" : "nuc"},
          {"containers", Json::array({name})},
          {"objections", left ? Json::array({objection}) : Json::array()}};
}

struct LeftAgent : test::ScriptedAgent {
  LeftAgent() {
    const Json host = {{"name", "host-nas"},
                       {"projects", Json::array({"mail", "wiki"})},
                       {"primary", "nuc"},
                       {"seen_from", "nuc"},
                       {"serving", true}};
    answers = {{"/kith/v1/projects", Json::array({member("mail", true), member("wiki", false)})},
               {"/kith/v1/hosts", Json::array({host})},
               {"/kith/v1/status", {{"node", "nuc"}, {"version", KITH_VERSION}}},
               {"/kith/v1/nodes", Json::array()},
               {"/kith/v1/health", Json::array()}};
  }
};

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

TEST_CASE_FIXTURE(LeftAgent, "left project: status warns, doctor fails, and eject refuses") {
  CHECK(has(run({"status"}).out, std::string("WARNING: ") + kLeft));
  const Said doctor = run({"doctor"});
  CHECK(doctor.status == 1);
  CHECK(has(doctor.out, std::string("FAULT  project  ") + kLeft));
  const Said eject = run({"eject", "--all", "--yes"});
  CHECK(eject.status == 1);
  CHECK(has(eject.error, kLeft));
}

TEST_CASE_FIXTURE(LeftAgent, "left project: a start on its copy says what is lost, and waits") {
  answers["/kith/v1/hosts/on-copy"] = {
      {"unit", "host-nas"}, {"projects", Json::array({"mail"})},
      {"node", "nuc"},      {"data_on", "nas"},
      {"age_ms", 720'000},  {"empty", Json::array({"/srv/attachments"})}};
  later_answers["/kith/v1/projects"] = Json::array({member("mail", false)});
  const Said said = run({"start", "--on-copy", "-p", "mail", "--yes"});
  CHECK(said.status == 0);
  for (const char* part :
       {"on the copy on nuc, which is 12 min old", "/srv/attachments. That starts empty",
        "The newer data on nas is no longer used", "mail runs on nuc."})
    CHECK_MESSAGE(has(said.out, part), said.out);
  CHECK(has(run({"start", "--on-copy", "mail"}).error, "Name it with `-p mail`"));
}

TEST_CASE_FIXTURE(LeftAgent, "start alone: a standby copy without a date is no primary copy") {
  const Json copy = {{"slot", "host-nas_containers"}, {"role", "standby"}, {"age_ms", nullptr}};
  answers["/services"] = Json::array();
  answers["/kith/v1/projects/alone"] = {{"ready", true}, {"copies", Json::array({copy})}};
  answers["/kith/v1/projects"] = Json::array({member("wiki", false)});
  const Said said = run({"start", "--alone", "-p", "wiki", "--yes"});
  CHECK_MESSAGE(has(said.out, "standby copy, whose age is not known"), (said.out + said.error));
}

TEST_CASE_FIXTURE(LeftAgent, "left project: protect warns of it, and fails only for that one") {
  const Json house = {{"name", "house"}, {"containers", {"house-app-1"}}, {"bytes", 4000}};
  answers["/kith/v1/hosts/protect"] = {{"name", "host-nas"},
                                       {"primary", "nuc"},
                                       {"standby", "nas"},
                                       {"projects", Json::array({member("wiki", false)})},
                                       {"behind", Json::array({house})}};
  answers["/kith/v1/hosts"][0].update({{"protection", "down"},
                                       {"summary", kLeft},
                                       {"objections", member("mail", true)["objections"]}});
  const Said all = run({"protect", "--all", "--yes"});
  CHECK_MESSAGE(all.status == 0, all.error);
  CHECK(has(all.out, "nuc: 1 project is protected"));
  CHECK_MESSAGE(has(all.out, "4.0 kB    nothing, because it is not protected"), all.out);
  CHECK(has(all.error, std::string("warning: ") + kLeft));
  const Said own = run({"protect", "--in-place", "-p", "mail", "--yes"});
  CHECK(own.status == 1);
  CHECK(has(own.error, kLeft));
  CHECK_FALSE(has(own.out, "is protected"));
}

TEST_CASE_FIXTURE(LeftAgent, "sync: protect shows the choices, and an earlier agent takes none") {
  Json& plan = answers["/kith/v1/hosts/protect"] = {
      {"name", "host-nas"},
      {"primary", "nuc"},
      {"standby", "nas"},
      {"projects", Json::array({member("mail", false), member("wiki", false)})}};
  answers["/kith/v1/status"]["version"] = "0.6.0";
  const Said refused = run({"protect", "--all", "--no-sync", "--dry-run"});
  CHECK(refused.status == 1);
  CHECK_MESSAGE(has(refused.error, "0.6.0"), refused.error);
  plan.update({{"sync", "false"}, {"project_sync", {{"wiki", true}}}});
  const Said said = run({"protect", "--sync", "-p", "wiki", "--dry-run"});
  CHECK_MESSAGE(said.status == 0, said.error);
  CHECK_MESSAGE(has(said.out, "an SD card: wiki.\n"), said.out);
  CHECK(has(said.out, "can lose the last commits: mail.\n"));
  const auto posted = [&](const char* flag, const char* key) {
    CHECK(run({"protect", "--all", flag, "--dry-run"}).status == 0);
    return Json::parse(last_body)[key];
  };
  CHECK(posted("--sync", "sync") == "true");
  CHECK(posted("--no-sync", "sync") == "false");
  CHECK(posted("--auto-sync", "sync") == "auto");
  CHECK(posted("--stay", "sync") == "");
  CHECK(posted("--stay", "stay") == true);
  CHECK(posted("--no-stay", "stay") == false);
  CHECK(posted("--sync", "stay").is_null());
  CHECK(has(run({"protect", "--all", "--no-sync", "-p", "wiki", "--dry-run"}).error, "Leave out"));
  CHECK(run({"protect", "--all", "--sync", "--no-sync", "--dry-run"}).status != 0);
  for (const char* other : {"--sync=maybe", "--auto-sync", "--off"})
    CHECK(run({"protect", "--sync", other}).status == 2);
}

TEST_CASE_FIXTURE(LeftAgent, "history: it ends with the total, and no selection is ignored") {
  answers["/kith/v1/history"] = Json::array({{{"began_ms", 1}, {"ended_ms", 2}}});
  answers["/kith/v1/status"]["version"] = "0.6.0";
  CHECK(run({"history"}).status == 0);
  CHECK(has(run({"history", "wiki"}).error, "0.6.0"));
  answers["/kith/v1/downtime"] = {{"down_ms", 7'260'000}, {"planned_ms", 9000}, {"incidents", 2}};
  CHECK(run({"history", "-p", "wiki"})
            .out.ends_with("Total downtime of wiki in the last year: 2 h 1 min in 2 incidents, "
                           "with 9 s planned.\n"));
  CHECK(has(run({"history", "--since", "lately"}).error, "--since lately: write how long ago"));
}

TEST_CASE_FIXTURE(LeftAgent, "sync: the history says no commit, and only if the agent does") {
  Json outage = {{"name", "wiki"}, {"down_ms", 9000}, {"loss", "at_most"}, {"lost_ms", 4000}};
  const auto shown = [&] {
    const Json incident = {{"began_ms", 1}, {"ended_ms", 2}, {"outages", Json::array({outage})}};
    answers["/kith/v1/history"] = Json::array({incident});
    return run({"history"}).out;
  };
  CHECK(has(shown(), "up to 4 s\n"));
  outage["no_commit"] = true;
  CHECK(has(shown(), "no commit\n"));
}

/// A current agent, whose protected host has twelve projects and snapshots.
struct HostAgent : test::ScriptedAgent {
  ProtectedHost host{.name = "host-nas",
                     .service = "host-nas_containers",
                     .home = "nas",
                     .runs_on = "nas",
                     .standbys = {"nuc"},
                     .state = "up",
                     .outlook = "automatic, from nas to nuc"};

  HostAgent() {
    for (const std::string name : {"blog", "dns", "films", "house", "mail", "music", "notes",
                                   "photos", "proxy", "series", "vault", "wiki"})
      host.projects.push_back(
          {.name = name,
           .state = "up",
           .protection = "protected",
           .host = "nas",
           .lag_ms = 800,
           .containers = {{name + "-app-1", "c" + name, "app", name + ":1", "running"}}});
    const Json service = {{"name", host.service}, {"stack", host.name}, {"state", "up"}};
    const Json snapshot = {{"project", host.name}};
    answers = {
        {"/kith/v1/projects", Json::array({member("wiki", false)})},
        {"/kith/v1/status", {{"node", "nuc"}, {"version", KITH_VERSION}, {"health_multiplier", 0}}},
        {"/kith/v1/unattended", {{"snapshot_state", "on"}, {"snapshots", Json::array({snapshot})}}},
        {"/kith/v1/health", Json::array({service})}};
    for (const char* route : {"nodes", "faults", "tasks", "containers"})
      answers[std::string("/kith/v1/") + route] = Json::array();
  }

  Said ask(std::vector<std::string> words) {
    answers["/kith/v1/hosts/projects"] = Json::array({to_json(host)});
    return run(std::move(words));
  }

  void fail_over() {
    host.runs_on = "nuc";
    host.standbys.clear();
    host.lost_host = "nas";
    host.story = "nas went down at 06:18. Its 12 projects run on nuc";
    host.outlook = "at risk";
    host.risks = {{"too_few_copies", "it has 1 of 2 copies"}};
    answers["/kith/v1/status"]["warnings"] = Json::array(
        {"data of protected host nas: it has 1 of 2 copies", "1 copy of a volume was set aside"});
    answers["/kith/v1/faults"].push_back({{"code", "host_down"},
                                          {"host", "nas"},
                                          {"title", "nas is down"},
                                          {"projects", Json::array({"host-nas", "mail"})}});
  }
};

TEST_CASE_FIXTURE(HostAgent, "protected host: status has at most 25 lines, and says all once") {
  std::vector<std::string> once;
  SUBCASE("healthy") {
    once = {"12 of nas, with 12 containers, on nas. Standby: nuc", "automatic, from nas to nuc"};
  }
  SUBCASE("syncing") {
    for (ProtectedProject& one : host.projects) one.findings = {{"first_copy", "it copies", true}};
    host.projects[7].backlog = "2 GB remain to be copied, which take about 3 min";
    host.projects[7].findings = {{"standby_lags", "the copy lags"}};
    once = {"WARNING: photos is at risk",
            "the copy lags. 2 GB remain to be copied, which take about 3 min"};
  }
  SUBCASE("failed over") {
    fail_over();
    once = {"WARNING: " + host.story + "\n", "1 of 2 copies"};
  }
  SUBCASE("left at home") {
    fail_over();
    for (ProtectedProject& one : host.projects) {
      one.state = one.protection = "down";
      one.findings = {{"project_left", one.name + " was left"}};
    }
    once = {"mail was left", "and 4 more are down"};
  }
  answers["/kith/v1/projects"][0]["drill"] = nullptr;
  once.emplace_back("Last drill: never. `kith drill` tries a failover\n");
  const std::string out = ask({"status"}).out;
  CAPTURE(out);
  CHECK(std::ranges::count(out, '\n') <= 25);
  for (const std::string& part : once) CHECK((has(out, part) && out.find(part) == out.rfind(part)));
  for (const std::string& said : {out, ask({"doctor"}).out})
    for (const char* word : {"host-nas", "Services:", "1 service", "As above"})
      CHECK_MESSAGE(!has(said, word), said);
  CHECK(has(ask({"status", "--format", "json"}).out, "host-nas_containers"));
}

TEST_CASE_FIXTURE(HostAgent, "drill: status has the last one of each host and protected stack") {
  const auto drill = [](const char* result, const char* summary) {
    const int64_t ended = read_now().wall.ms - 60 * 3'600'000;
    return Json{{"result", result}, {"summary", summary}, {"ended_ms", ended}};
  };
  Json& projects = answers["/kith/v1/projects"];
  const auto add = [&](const char* name, const char* protection, const Json& last) {
    projects.push_back({{"name", name}, {"protection", protection}, {"drill", last}});
  };
  projects.push_back(member("mail", false));
  projects[0]["drill"] = projects[1]["drill"] = drill("passed", "Passed: down for 3.2 s");
  add("scratch", "off", nullptr);
  CHECK(has(ask({"status"}).out, "\nLast drill: 3 days ago. Passed: down for 3.2 s\nHosts:"));
  add("shop", "protected", drill("failed", "Failed: port 80 is closed"));
  for (const char* name : {"a", "b", "c"}) add(name, "protected", nullptr);
  CHECK(has(ask({"status"}).out,
            "Last drill: for shop, 3 days ago. Failed: port 80 is closed\n"
            "Last drill: passed for protected host nas. --verbose shows when\n"
            "Last drill: never for a, b and c. "));
  CHECK(has(ask({"status", "--verbose"}).out, "for protected host nas, 3 days ago. Passed"));
}

TEST_CASE_FIXTURE(HostAgent, "sync: status has the lag and its cause once, and warns of nothing") {
  const std::string zfs = "Asynchronous on nas: its data is on ZFS, which has no tracepoints";
  host.projects[0].sync = {.synchronous = true};
  host.projects[1].sync = {.cause = "starting", .text = "Asynchronous for a moment"};
  host.projects[2].sync = host.projects[3].sync = {.cause = "unsupported", .text = zfs};
  const Json held = {{"synchronous", true}};
  answers["/kith/v1/projects"].push_back(
      {{"name", "shop"}, {"protection", "protected"}, {"sync", held}});
  answers["/kith/v1/status"]["project_sync"] =
      Json::array({{{"project", "db.1"}, {"slot", "db.1"}, {"sync", held}},
                   {{"project", "shop"}, {"slot", "shop_db.1"}, {"sync", held}}});
  const Said said = ask({"status"});
  INFO(said.out);
  const auto row = [&](const std::string& name) {
    const size_t at = said.out.find("\n  " + name + " ");
    return at == std::string::npos ? "" : said.out.substr(at, said.out.find('\n', at + 1) - at);
  };
  CHECK(said.status == 0);
  CHECK_FALSE(has(said.out, "WARNING"));
  CHECK(row("blog").ends_with(" synchronous"));
  CHECK(row("dns").ends_with(" 1 s"));
  CHECK(has(row("films"), " 1 s "));
  CHECK(row("films").ends_with(zfs));
  CHECK(row("house").ends_with("Asynchronous like films"));
  CHECK(row("shop").ends_with(" Synchronous"));
  CHECK(row("db.1").ends_with(" synchronous"));
  CHECK(row("shop_db.1") == "");
}

TEST_CASE_FIXTURE(HostAgent, "protected host: doctor fails for an outage, and not for a move") {
  answers["/kith/v1/health"][0]["state"] = "down";
  answers["/kith/v1/unattended"]["alert_receivers"] = 0;
  host.story = "The 12 projects of nas are on their way";
  host.state = "moving";
  CHECK(ask({"doctor"}).status == 0);
  CHECK(has(ask({"status"}).out, "Note: " + host.story));
  host.state = "down";
  CHECK(ask({"doctor"}).status == 1);
  CHECK(has(ask({"status"}).out, "WARNING: " + host.story));
}

TEST_CASE_FIXTURE(HostAgent, "protected host: ps and logs take the owner's names, or suggest one") {
  host.projects[0].containers[0].state = "exited";
  host.projects[1].containers[0] = {"dns-app-1"};
  CHECK(has(ask({"ps"}).out, "wiki-app-1"));
  CHECK(has(ask({"ps"}).out, "Unknown"));
  CHECK_FALSE(has(ask({"ps"}).out, "blog-app-1"));
  CHECK(has(ask({"ps", "-a", "-p", "blog"}).out, "blog-app-1"));
  CHECK_FALSE(has(ask({"ps", "-p", "blog"}).out, "wiki"));
  answers["/kith/v1/hosts/logs"] = "hello";
  for (const auto& words : std::vector<std::vector<std::string>>{
           {"logs", "wiki"}, {"logs", "wiki-app-1"}, {"logs", "-p", "wiki", "app"}}) {
    CHECK(ask(words).out == "wiki-app-1 | \"hello\"\n");
    CHECK(has(last_target, "node=nas&container=cwiki&"));
  }
  CHECK(has(ask({"logs", "dns"}).error, "is on nas, which is down"));
  CHECK(has(ask({"logs", "wikki"}).error, "Did you mean wiki?"));
  CHECK(has(ask({"logs", "-p", "wiki", "apq"}).error, "Did you mean app?"));
  CHECK(has(ask({"explain", "valut"}).error, "Did you mean vault?"));
  CHECK(has(ask({"explain", "vault"}).out, "vault "));
}

TEST_CASE_FIXTURE(HostAgent, "protected host: a move names what is not protected") {
  answers["/kith/v1/hosts"] = Json::array({{{"name", host.name}, {"primary", "nas"}}});
  host.projects[3].behind = "It uses a device";
  host.excluded = {"/srv/films"};
  const std::string said = ask({"move", "--all", "nuc"}).out;
  CHECK_MESSAGE(has(said, "house stays on nas, because it is not protected"), said);
  CHECK(has(said, "find what nuc has there: /srv/films"));
  host.runs_on = "nuc";
  CHECK_FALSE(has(ask({"move", "--all", "nas"}).out, "is not protected"));
}

TEST_CASE_FIXTURE(HostAgent, "protected host: commands take the host's name, and show no other") {
  const Json other = {{"name", "host-nuc"}, {"projects", Json::array({"shop"})}};
  answers["/kith/v1/hosts"] = Json::array({{{"name", host.name}, {"primary", "nas"}}, other});
  answers["/kith/v1/operations"] = Json::array();
  host.projects[3].behind = "It uses a device";
  CHECK(has(ask({"move", "--all", "nuc"}).error, "Add one of -p nas and -p nuc"));
  for (const char* name : {"nas", "host-nas"}) {
    CAPTURE(name);
    CHECK(has(ask({"move", "--all", "-p", name, "nuc"}).out, "house stays on nas"));
    CHECK(has(ask({"explain", name}).out, "11 containers"));
    CHECK(ask({"operation", "follow", "-p", name}).out ==
          "No operation on protected host nas is under way.\n");
  }
  // A project of another host has that name too.
  answers["/kith/v1/hosts"][1]["projects"].push_back("nas");
  CHECK(has(ask({"move", "--all", "-p", "nas", "nuc"}).error, "-p host-nas and -p host-nuc"));
}

TEST_CASE_FIXTURE(HostAgent, "protected host: a standby's failure names it in the owner's words") {
  answers["/kith/v1/faults"].push_back({{"code", "host_down"},
                                        {"host", "nuc"},
                                        {"title", "nuc is down"},
                                        {"projects", Json::array({"host-nas", "host-tools"})}});
  CHECK(has(ask({"status"}).out, "nuc is down. This affects protected host nas and host-tools"));
}

TEST_CASE_FIXTURE(HostAgent, "protected host: volumes are listed by project, without records") {
  const std::vector<std::string> services = {host.service};
  answers["/kith/v1/volumes"] = to_json(
      VolumeList{{{.name = "/run/kith/in-place/definitions/host-nas.wiki", .services = services},
                  {.name = "/srv/a", .services = services, .projects = {"wiki"}},
                  {.name = "/srv/b@1", .role = "kept", .projects = {"blog"}},
                  {.name = "cache", .orphan = true, .kept_reason = "former standby copy"}}});
  const std::string out = ask({"volume", "ls"}).out;
  CAPTURE(out);
  CHECK(out.find("blog      /srv/b@1") < out.find("wiki      /srv/a"));
  CHECK(out.find("wiki      /srv/a") < out.find("cache"));
  CHECK(has(out, "kept data\n"));
  CHECK(has(out, "kept data: former standby copy"));
  CHECK_FALSE(has(out, "orphan"));
  CHECK_FALSE(has(out, "host-nas"));
}

TEST_CASE("first copy: the progress never goes back") {
  CopyMeter meter;
  const auto after = [&](int64_t read, int64_t total) {
    meter.note(read, total);
    return std::to_string(meter.done()) + " of " + std::to_string(meter.total());
  };
  CHECK(after(90, 150) == "90 of 150");
  CHECK(after(10, 50) == "110 of 150");   // one project has ended
  CHECK(after(20, 140) == "120 of 240");  // another has begun
  CHECK(after(0, 140) == "120 of 240");   // they have reconnected
  CHECK(after(140, 140) == "240 of 240");
}

TEST_CASE("logs: the runs that have ended are read first, the oldest first") {
  test::ScriptedAgent agent;
  Json& tasks = agent.answers["/kith/v1/tasks"] = Json::array();
  for (const std::string run : {"3", "2", "1"}) {
    tasks.push_back({{"id", run},
                     {"service", "web"},
                     {"slot", "web.1"},
                     {"container", run},
                     {"created", run},
                     {"state", run == "3" ? "running" : "failed"}});
    agent.answers["/tasks/" + run + "/logs"] = "com.docker.swarm.task.id=" + run + " run" + run;
  }
  agent.answers["/services/web"] = {{"Spec", {{"Name", "web"}}}};
  agent.answers["/services/web/logs"] = agent.answers["/tasks/3/logs"];
  CHECK(agent.run({"logs", "--no-log-prefix", "web"}).out == "run1\"\nrun2\"\nrun3\"\n");
  agent.answers["/services/web/logs"] = agent.answers["/tasks/1/logs"];
  CHECK(agent.run({"logs", "--no-log-prefix", "web"}).out == "run1\"\nrun2\"\n");
}

}  // namespace kith::host_commands_test
