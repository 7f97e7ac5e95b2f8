#include "cli/projects/deployed_project.h"
#include "cli/projects/one_off_spec.h"
#include "run.h"
#include "state/service_spec.h"

namespace kith::daily_test {

TEST_CASE("daily: services are chosen by their keys, with or without what they depend on") {
  using enum DeployedProject::Dependencies;
  const DeployedProject shop{"shop",
                             {{"shop_db-main", "", {}, {}},
                              {"shop_cron", "", {}, {}},
                              {"shop_app", "", {}, {{"shop_db-main", {}}}},
                              {"shop_web", "", {}, {{"shop_app", {}}}}},
                             {}};
  const auto chosen = [&](const std::vector<std::string>& keys, auto dependencies) {
    const auto services = shop.select(keys, dependencies);
    if (!services) return services.error().message;
    std::string out;
    for (const DeployedService& one : *services) out += one.name.substr(5) + " ";
    return out;
  };
  CHECK(chosen({}, kWithout) == "db-main cron app web ");
  CHECK(chosen({"web"}, kWith) == "db-main app web ");
  CHECK(chosen({"shop_web", "db.main"}, kWithout) == "db-main web ");
  CHECK(chosen({"web", "wbe"}, kWith) ==
        "no such service: wbe. Project shop has db-main, cron, app and web deployed");
}

TEST_CASE("daily: one-offs reuse a few names of their own host, and none that is in use") {
  std::set<std::string> here;
  for (uint32_t draw = 0; draw < 1'000; ++draw) here.insert(one_off_suffix("nas", {}, draw));
  CHECK(here.size() == 16);
  std::vector<DeployedService> running;
  for (const std::string& suffix : here)
    running.push_back({one_off_name("app", suffix), "", {}, {}});
  for (uint32_t draw = 0; draw < 32; ++draw) {
    CHECK_FALSE(here.contains(one_off_suffix("nuc", {}, draw)));
    CHECK_FALSE(here.contains(one_off_suffix("nas", running, draw)));
  }
}

TEST_CASE("daily: a one-off keeps the service's data and lease, and gets none of its clients") {
  Json service = Json::parse(R"({"Name": "shop_web", "Mode": {"Replicated": {"Replicas": 0}},
    "Labels": {"traefik.enable": "true", "io.kith.failover": "majority", "kith.stopped": "1",
               "io.kith.volume-copies": "2", "io.kith.container-name": "web"},
    "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 80}]},
    "TaskTemplate": {"Networks": [{"Target": "net", "Aliases": ["web"]}],
      "Placement": {"Constraints": ["node.id==stopped", "node.labels.a==b"]},
      "ContainerSpec": {"Image": "web", "Args": ["serve"], "Env": ["A=1", "AB=2"],
        "Labels": {"traefik.enable": "true"}, "Mounts": [{"Source": "data", "Target": "/d"}]}}})");
  RunChoice choice;
  choice.entrypoint = "sh -c 'echo a'";
  choice.process.environment = {"A=3"};
  Json json = one_off_spec(service, choice, "7").value();
  CHECK(dump(json["Labels"]) == R"({"io.kith.failover":"majority","io.kith.one-off":"shop_web"})");
  Json& container = json["TaskTemplate"]["ContainerSpec"];
  CHECK(dump(container["Command"]) == R"(["sh","-c","echo a"])");
  CHECK(dump(container["Env"]) == R"(["AB=2","A=3"])");
  CHECK(container["Labels"].empty());
  CHECK_FALSE(container.contains("Args"));
  const ServiceSpec spec = parse_service_spec(dump(json)).value();
  CHECK(spec.replicas == 1);
  CHECK(spec.restart.condition == RestartCondition::kNone);
  CHECK(spec.mounts.size() == 1);
  CHECK(spec.ports.empty());
  CHECK(spec.networks.at(0).aliases.empty());
  CHECK(spec.constraints == std::vector<std::string>{"node.labels.a==b"});

  service["Labels"]["io.kith.failover"] = "eager";
  service["Name"] = std::string(63, 'a');
  const auto eager = parse_service_spec(dump(one_off_spec(service, choice, "7").value())).value();
  CHECK(eager.failover == Failover::kPinned);
  CHECK(eager.name == std::string(57, 'a') + "-run-7");
  choice.entrypoint = "sh 'open";
  CHECK_FALSE(one_off_spec(service, choice, "7"));
}

TEST_CASE("daily: bad options are named, and those after the service are the command's") {
  const auto says = [](std::vector<std::string> words, const std::string& text) {
    words.insert(words.begin(), {"--socket", "/nosuch"});
    const test::Said said = test::kith(words);
    CHECK(said.status != 0);
    CHECK_MESSAGE(said.error.find(text) != std::string::npos, said.error);
  };
  says({"run", "--service-ports", "web"}, "run has no option '--service-ports'");
  says({"run", "-p", "80:80", "web"}, "publishes no ports");
  says({"run", "-v", "data:/d", "web"}, "-v data:/d: write two paths");
  says({"run", "-p", "shop", "--rm", "web", "-v", "--help"}, "no agent answers");
  says({"stop", "-p", "shop", "ui", "run"}, "no agent answers");
  says({"stop", "-t", "soon"}, "soon");
  says({"logs", "--index", "2"}, "exactly one service");
}

}  // namespace kith::daily_test
