// swarm_answers.json has the answers of a Swarm on Docker 28, less some fields. Its service `db`
// ran on h1, and then on h2.

#include "cli/import/swarm_plan.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "base/json_path.h"

namespace kith::swarm::plan_test {

const Json& recorded() {
  static const Json kAnswers =
      Json::parse(std::ifstream(std::filesystem::path(KITH_MANUAL).parent_path().parent_path() /
                                "tests/cli/swarm_answers.json"));
  return kAnswers;
}

Json container(const std::string& id, const std::string& name, const std::string& state,
               const std::string& service = "") {
  return {{"id", id}, {"name", name}, {"state", state}, {"service", service}, {"writes", {}}};
}

Json copy_on(const char* host, bool last_used = false) {
  return {{"name", "db"}, {"node", host}, {"state", "data"}, {"last_used", last_used}};
}

Json kith_task(const char* host) {
  return {{"service", "db"},
          {"slot", "db.1"},
          {"node", host},
          {"desired", "running"},
          {"state", "running"}};
}

bool says(const std::vector<std::string>& lines, const std::string& part) {
  return std::ranges::any_of(lines, [&](const auto& one) { return one.find(part) != one.npos; });
}

struct Scene : Facts {
  Scene() {
    const Json& all = recorded();
    info = all["info"];
    nodes = all["nodes"];
    tasks = all["tasks"];
    swarm = {all["services"], all["networks"], all["secrets"], all["configs"]};
    kith_socket = "/run/kith/docker.sock";
    volumes = {copy_on("h1"), copy_on("h2")};
    for (const std::string n : {"1", "2"}) {
      hosts.push_back({{"id", "k" + n},
                       {"name", "h" + n},
                       {"self", n == "1"},
                       {"state", "ready"},
                       {"availability", "active"},
                       {"address", "10.77.0." + n + ":7117"},
                       {"features", Json::array({"swarm-import"})}});
      containers["k" + n] = Json::array();
    }
    containers["k2"].push_back(container(db_task()["Status"]["ContainerStatus"]["ContainerID"],
                                         "db.1." + text_at(db_task(), "ID"), "running"));
  }
  Json& db() { return swarm.services[0]["Spec"]; }
  Json& db_task() { return tasks.back(); }
  Json& db_mount() { return db()["TaskTemplate"]["ContainerSpec"]["Mounts"][0]; }
  [[nodiscard]] Service service(const std::string& name) const {
    const Plan plan = plan_import(*this);
    return *std::ranges::find(plan.services, name, &Service::name);
  }
  [[nodiscard]] bool refuses(const std::string& part) const {
    return says(plan_import(*this).refusals, part);
  }
  /// As the import leaves it.
  void import() {
    db() = held_spec(service("db"), 1);
    for (Json& node : nodes) {
      node["Spec"]["Labels"].update({{kMarkLabel, "active"}, {kDoneLabel, "true"}});
      node["Spec"]["Availability"] = "drain";
    }
    tasks = Json::array();
    kith = swarm;
  }
};

TEST_CASE("swarm import: only a working manager can begin it") {
  CHECK(check_manager(recorded()["info"]));
  CHECK(check_manager(recorded()["worker"]).error().message.ends_with("a manager: 10.77.0.1"));
  CHECK(says({check_manager({{"LocalNodeState", "locked"}}).error().message}, "swarm unlock"));
  CHECK_FALSE(check_manager({{"LocalNodeState", "active"}, {"Error", "no leader"}}));
}

TEST_CASE_FIXTURE(Scene, "swarm import: the plan names what differs, and changes nothing else") {
  const Plan plan = plan_import(*this);
  CHECK(plan.refusals.empty());
  REQUIRE(plan.objects.size() == 3);
  CHECK(plan.objects[0].body["Options"] == Json{{"com.docker.network.driver.mtu", "1400"}});
  CHECK_FALSE(plan.objects[0].body.contains("IPAM"));
  for (const char* part :
       {"another subnet than 10.0.1.0/24", "names the port 30000", "becomes node.hostname==h1",
        "it mounts kith's socket", "stays on Swarm's network app", "once: it has ended"})
    CHECK_MESSAGE(says(plan.notes, part), part);
  Json expected = db();
  expected["TaskTemplate"]["Networks"][0]["Target"] = "app";
  expected["EndpointSpec"]["Ports"][0]["PublishedPort"] = 30000;
  expected["KithHomes"] = Json::array({"k2"});
  CHECK(service("db").spec == expected);
  CHECK(service("proxy").spec["TaskTemplate"]["Networks"][0]["Target"] == "host");
  CHECK(service("job").spec["Labels"].contains("kith.ended"));
  CHECK(service("once").spec["Mode"]["Replicated"]["Replicas"] == 0);
}

TEST_CASE_FIXTURE(Scene, "swarm import: a slot's home is the node of its last task that started") {
  Json next = db_task();
  next.update({{"CreatedAt", "2099-01-01T00:00:00Z"}, {"NodeID", nodes[0]["ID"]}});
  db_task()["Status"]["State"] = "failed";
  db_task()["DesiredState"] = "shutdown";
  for (const char* state : {"ready", "rejected"}) {
    next["Status"]["State"] = state;
    tasks.push_back(next);
  }
  CHECK(service("db").spec["KithHomes"] == Json::array({"k2"}));
  tasks = Json::array();
  CHECK(refuses("h1 and h2 have the volume db"));
  db()["Mode"]["Replicated"]["Replicas"] = 0;
  CHECK_FALSE(refuses("db"));
  CHECK(says(plan_import(*this).notes, "h1 and h2 have the volume db"));
  volumes[0] = copy_on("h1", true);
  CHECK(refuses("that kith remembers may be outdated"));
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: a task that runs counts more than a later one that failed") {
  Json failed = db_task();
  failed.update({{"CreatedAt", "2099-01-01T00:00:00Z"},
                 {"NodeID", nodes[0]["ID"]},
                 {"DesiredState", "shutdown"}});
  failed["Status"]["State"] = "failed";
  tasks.push_back(failed);
  CHECK(service("db").spec["KithHomes"] == Json::array({"k2"}));
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: the way back is refused while another service writes its data") {
  import();
  kith.services[0]["Spec"]["Name"] = "renamed";
  CHECK(says(plan_way_back(*this).refusals, "kith's service renamed also writes to db"));
  kith.services[0]["Spec"]["Mode"]["Replicated"]["Replicas"] = 0;
  CHECK(plan_way_back(*this).refusals.empty());
}

TEST_CASE_FIXTURE(Scene, "swarm import: a node is the host that has its containers") {
  hosts[1].update({{"name", "nas"}, {"address", "192.168.1.2:7117"}});
  db()["TaskTemplate"]["Placement"]["Constraints"] = Json::array({"node.hostname == h2"});
  CHECK(service("db").spec["TaskTemplate"]["Placement"]["Constraints"][0] == "node.hostname==nas");
  hosts[1]["name"] = "h2";
  containers["k2"] = Json::array();
  CHECK(refuses("node h2 has no kith"));
  containers.erase("k2");
  CHECK(refuses("node h2 does not answer"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: what it cannot take over is refused") {
  std::string words;
  SUBCASE("a node that is down") {
    nodes[1]["Status"]["State"] = "down";
    words = "node h2 is down";
  }
  SUBCASE("a paused node, whose tasks could not start again") {
    nodes[1]["Spec"]["Availability"] = "pause";
    words = "node h2 is paused";
  }
  SUBCASE("a host that is drained in kith") {
    hosts[1]["availability"] = "drain";
    words = "node h2 takes no tasks in kith";
  }
  SUBCASE("an older agent") {
    hosts[1]["features"] = Json::array();
    words = "Upgrade it";
  }
  SUBCASE("names that kith has") {
    kith = swarm;
    CHECK(plan_import(*this).refusals.size() == 7);
    words = "kith already has a network";
  }
  SUBCASE("a plugin's secret") {
    swarm.secrets[0]["Spec"]["Driver"]["Name"] = "vault";
    kith.secrets = swarm.secrets;
    CHECK_FALSE(refuses("key"));
    kith.secrets = {};
    words = "secret key cannot be read";
  }
  SUBCASE("a job that runs") {
    tasks[2]["Status"]["State"] = "running";
    words = "the job has not finished";
  }
  SUBCASE("an update") {
    db()["TaskTemplate"]["ContainerSpec"]["Image"] = "lab:2";
    words = "its update has not finished";
  }
  SUBCASE("data that may start on any host") {
    db()["Labels"]["io.kith.failover"] = "eager";
    words = "remove its label io.kith.failover";
  }
  SUBCASE("a gap between slots") {
    db_task()["Slot"] = 3;
    CHECK(service("db").spec["KithHomes"] == Json::array({"k2"}));
    db_mount()["Source"] = "db-{{.Task.Slot}}";
    words = "Scale it to 3";
  }
  SUBCASE("a volume that is named after an ID") {
    db_mount()["Source"] = "db-{{.Service.ID}}";
    words = "kith has other IDs";
  }
  CHECK(refuses(words));
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: a held service keeps its plan when Swarm forgets its tasks") {
  const Service before = service("db");
  db() = held_spec(before, 0);
  nodes[0]["Spec"]["Labels"][kMarkLabel] = "active";
  tasks = Json::array();
  const Service after = service("db");
  CHECK(after.stage == Service::Stage::kHeld);
  CHECK(after.spec["KithHomes"] == before.spec["KithHomes"]);
  CHECK(after.original["Mode"] == before.original["Mode"]);
  CHECK(after.original["Labels"].empty());
  CHECK(after.original["TaskTemplate"]["Placement"]["Constraints"].empty());
  const Json back = returning_spec(plan_import(*this), after, 1);
  CHECK(back["TaskTemplate"]["Placement"]["Constraints"] ==
        Json::array({"node.id!=" + text_at(nodes[0], "ID")}));
}

TEST_CASE_FIXTURE(Scene, "swarm import: another run brings back nothing that was removed in kith") {
  import();
  kith = {};
  CHECK(service("db").spec.is_null());
  CHECK(says(plan_import(*this).notes, "service db: the import has ended"));
  CHECK(plan_import(*this).objects.empty());
}

TEST_CASE_FIXTURE(Scene, "swarm import: a service has stopped only once every host says so") {
  const Plan plan = plan_import(*this);
  const auto on = [&](Side side) { return still_on(plan, *this, plan.services[0], side); };
  CHECK(on(Side::kSwarm) == "h2");
  db_task()["Status"]["State"] = "rejected";  // a manager can write that by itself
  CHECK(on(Side::kSwarm) == "h2");
  containers["k2"][0]["state"] = "exited";
  containers["k2"].push_back(container("1", "db.backup", "running"));
  CHECK(on(Side::kSwarm).empty());
  db_task()["Status"]["State"] = "preparing";
  CHECK(on(Side::kSwarm) == "h2");
  db_task()["Status"]["State"] = "shutdown";
  CHECK(on(Side::kKith).empty());
  containers["k1"].push_back(container("2", "db.1.x", "created", "db"));
  CHECK(on(Side::kKith) == "h1");
  containers.erase("k1");
  for (const Side side : {Side::kSwarm, Side::kKith})
    CHECK(on(side) == "h1, which does not answer");
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back is refused while the data is elsewhere") {
  import();
  CHECK(plan_way_back(*this).refusals.empty());
  CHECK(plan_way_back(*this).objects.size() == 3);
  SUBCASE("by its task") {
    kith_tasks.push_back(kith_task("h1"));
  }
  SUBCASE("by the last use of its volume") {
    volumes[0] = copy_on("h1", true);
  }
  SUBCASE("by the only copy") {
    volumes.erase(1);
  }
  CHECK(says(plan_way_back(*this).refusals, "`kith move db.1 h2`"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back asks kith once Swarm has lost the record") {
  const Json deployed = db();
  import();
  db() = deployed;
  SUBCASE("for its task") {
    kith_tasks.push_back(kith_task("h2"));
    CHECK(plan_way_back(*this).services[0].record.ran);
  }
  SUBCASE("for the last use of its volume") {
    volumes[1] = copy_on("h2", true);
  }
  CHECK(plan_way_back(*this).services[0].record.homes == std::vector{text_at(nodes[1], "ID")});
}

}  // namespace kith::swarm::plan_test
