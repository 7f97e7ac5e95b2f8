#include "projects/overview.h"

#include <doctest/doctest.h>

#include "../api/fake_cluster.h"

namespace kith::overview_test {

struct Home {
  Home() {
    add("host-nas_containers", "host-nas");
    add("shop_db", "shop");
    add("shop_web", "shop");
    add("lone", "");
  }
  void add(const std::string& name, const std::string& stack) {
    services.emplace_back().name = name;
    services.back().stack = stack;
  }
  [[nodiscard]] std::string verdict() const {
    return std::string(monitor_verdict(nodes, services, hosts, projects));
  }

  std::vector<NodeEntry> nodes = {test::make_node(1, "nas"), test::make_node(2, "nuc")};
  std::vector<ServiceHealth> services;
  std::vector<ProtectedHost> hosts = {
      {.name = "host-nas",
       .service = "host-nas_containers",
       .projects = {{.name = "wiki", .state = "up"}, {.name = "films", .behind = "a device"}}}};
  std::vector<ProjectStatus> projects = {
      {.name = "shop"},
      {.name = "host-nas",
       .state = ProjectState::kProtected,
       .members = {{.name = "wiki", .state = ProjectState::kProtected},
                   {.name = "films", .behind = "a device"}}}};
};

TEST_CASE_FIXTURE(Home, "overview: each project has one state, and a stack that of its worst") {
  services[1].state = ServiceState::kDegraded;
  services[2].state = ServiceState::kStopped;
  const std::map<std::string, std::string_view> expected = {
      {"films", "unknown"}, {"shop", "degraded"}, {"wiki", "up"}};
  CHECK((project_states(services, hosts) == expected));
}

TEST_CASE_FIXTURE(Home, "overview: the check passes for what the owner has chosen") {
  services[2].state = ServiceState::kStopped;
  services[3].forecast.survival = Survival::kNo;
  projects[0].state = ProjectState::kManual;
  nodes[1].view.liveness = Liveness::kLeft;
  CHECK(verdict() == "ok");
}

TEST_CASE("overview: the check fails for anything that is down, degraded or unprotected") {
  const auto after = [](void (*change)(Home&)) {
    Home home;
    change(home);
    return home.verdict();
  };
  CHECK(after([](Home& h) { h.nodes[1].view.liveness = Liveness::kDead; }) == "down");
  CHECK(after([](Home& h) { h.nodes[1].view.engine.up = false; }) == "down");
  CHECK(after([](Home& h) { h.services[3].state = ServiceState::kDown; }) == "down");
  CHECK(after([](Home& h) { h.hosts[0].projects[0].state = "down"; }) == "down");
  CHECK(after([](Home& h) { h.services[1].state = ServiceState::kDegraded; }) == "degraded");
  CHECK(after([](Home& h) { h.projects[0].state = ProjectState::kSyncing; }) == "unprotected");
  CHECK(after([](Home& h) { h.projects[1].members[0].state = ProjectState::kAtRisk; }) ==
        "unprotected");
  CHECK(after([](Home& h) {
          h.projects[1].members[1].objections = {{"project_behind", ""}};
        }) == "unprotected");
  CHECK(after([](Home& h) {
          h.services[3].forecast.promised = true;
          h.services[3].forecast.survival = Survival::kUnsure;
        }) == "unprotected");
}

}  // namespace kith::overview_test
