// swarm_answers.json has the answers of a Swarm on Docker 28, less some fields. Its service `db`
// ran on h1, and then on h2.

#include "cli/import/swarm_plan.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "base/json.h"
#include "cli/import/swarm_marks.h"
#include "state/swarm_import.h"

namespace kith::swarm::plan_test {

const Json& recorded() {
  static const Json kAnswers =
      Json::parse(std::ifstream(std::filesystem::path(KITH_MANUAL).parent_path().parent_path() /
                                "tests/cli/swarm_answers.json"));
  return kAnswers;
}

/// `labels`: those that say whose task it is.
Json container(const std::string& id, const std::string& name, const std::string& state,
               const Json& labels = Json::object()) {
  return {{"Id", id}, {"Names", Json::array({"/" + name})}, {"State", state}, {"Labels", labels}};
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
    docker_socket = "/run/docker.sock";
    kith_socket = "/run/kith/docker.sock";
    volumes = {copy_on("h1"), copy_on("h2")};
    for (const std::string n : {"1", "2"}) {
      add_host(n);
    }
    for (const auto& [host, task] : {std::pair("k1", tasks[1]), std::pair("k2", db_task())})
      containers[host].push_back(container(task_container(task), "task", "running",
                                           {{"com.docker.swarm.service.id", task["ServiceID"]},
                                            {"com.docker.swarm.task.id", task["ID"]}}));
  }
  void add_host(const std::string& n) {
    hosts.push_back({{"id", "k" + n},
                     {"name", "h" + n},
                     {"self", n == "1"},
                     {"state", "ready"},
                     {"availability", "active"},
                     {"address", "10.77.0." + n + ":7117"},
                     {"features", Json::array({kSwarmLabelsFeature})}});
    kith_nodes.push_back({{"ID", "k" + n},
                          {"Spec", {{"Availability", "active"}}},
                          {"Description", {{"Hostname", "h" + n}}},
                          {"Status", {{"Addr", "10.77.0." + n}}}});
    containers["k" + n] = Json::array();
  }
  void constrain(const std::string& constraint) {
    db()["TaskTemplate"]["Placement"]["Constraints"] = Json::array({constraint});
  }
  /// A further task of `db`, later than all others.
  void add_task(uint32_t slot, const char* state, const char* desired) {
    Json task = db_task();
    task.update({{"CreatedAt", "2030-01-01T00:00:00Z"}, {"Slot", slot}, {"DesiredState", desired}});
    task["Status"]["State"] = state;
    tasks.insert(tasks.begin(), task);
  }
  void share(const std::string& path) {
    db_mount().update({{"Type", "bind"}, {"Source", path}});
    for (const char* host : {"k1", "k2"})
      storage[host] = Json::array({{{"name", path}, {"is", "shared"}, {"share_id", 7}}});
  }
  [[nodiscard]] bool notes(const std::string& part) const {
    return says(plan_import(*this).notes, part);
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
       {"another subnet than 10.0.1.0/24", "names the port 30000", "it mounts kith's socket",
        "db: it has data on its host, so it waits", "once: it has ended"})
    CHECK_MESSAGE(says(plan.notes, part), part);
  Json expected = db();
  expected["TaskTemplate"]["Networks"][0]["Target"] = "app";
  expected["EndpointSpec"]["Ports"][0]["PublishedPort"] = 30000;
  expected["KithHomes"] = Json::array({"k2"});
  expected["Labels"][kSwarmIdLabel] = swarm.services[0]["ID"];
  CHECK(Json::diff(service("db").spec, expected).empty());
  CHECK(service("proxy").spec["TaskTemplate"]["Networks"][0]["Target"] == "host");
  CHECK(service("job").spec["Labels"].contains("kith.ended"));
  CHECK(service("once").spec["Labels"][kSwarmEndedLabel] == "1=complete");
  CHECK(service("once").ended);
  CHECK(plan.nodes[1].host_labels() ==
        std::map<std::string, std::string>{{"disk", "ssd"},
                                           {kSwarmIdLabel, nodes[1]["ID"]},
                                           {kSwarmHostnameLabel, "h2"},
                                           {kSwarmRoleLabel, "worker"}});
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
  kith_nodes[1]["Description"]["Hostname"] = "nas";
  constrain("node.hostname == h2");
  CHECK(plan_import(*this).nodes[1].host == "nas");
  CHECK(plan_import(*this).refusals.empty());
  hosts[1]["name"] = "h2";
  containers["k2"] = Json::array();
  CHECK(refuses("node h2 has no kith"));
  hosts[1]["labels"][kSwarmIdLabel] = nodes[1]["ID"];
  CHECK_FALSE(refuses("node h2"));
  containers.erase("k2");
  CHECK(refuses("node h2 does not answer"));
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: a node with only a plain container is found by its address") {
  db_task()["Status"] = {{"State", "running"}};
  containers["k2"] = Json::array();
  CHECK(plan_import(*this).nodes[1].host == "h2");
}

TEST_CASE_FIXTURE(Scene, "swarm import: what it cannot take over is refused") {
  std::string words;
  SUBCASE("a node that is down") {
    nodes[1]["Status"]["State"] = "down";
    words = "gone for good, run `docker -H unix:///run/docker.sock node rm --force 57yj";
  }
  SUBCASE("a manager that is down") {
    nodes[1]["Status"]["State"] = "down";
    nodes[1]["Spec"]["Role"] = "manager";
    words = "node demote 57yjzmugwe82jp6vtgrjyg9t1` and then";
  }
  SUBCASE("a damaged mark") {
    for (const char* mark : {"{}", "x", R"({"replicas":-1,"constraints":[],"homes":[]})",
                             R"({"replicas":4000000000})"}) {
      db()["Labels"][kMarkLabel] = mark;
      words = std::string("has the value ") + mark + ", which no import has written";
      CHECK(says(plan_way_back(*this).refusals, words));
    }
  }
  SUBCASE("a node's damaged mark") {
    nodes[1]["Spec"]["Labels"][kMarkLabel] = "yes";
    words = "node h2: its label kith.import has the value yes";
  }
  SUBCASE("too many replicas") {
    db()["Mode"]["Replicated"]["Replicas"] = 4'000'000'000;
    words = "it has 4000000000 replicas";
  }
  SUBCASE("a constraint that means another host under kith") {
    kith_nodes[1]["Status"]["Addr"] = "100.64.0.2";
    constrain("node.ip==10.77.0.2");
    words = "h2 does not meet its constraints under kith";
  }
  SUBCASE("an architecture that Swarm knows by another name") {
    for (Json* all : {&nodes, &kith_nodes})
      for (Json& node : *all) node["Description"]["Platform"]["Architecture"] = "x86_64";
    constrain("node.platform.arch!=amd64");
    words = "does not meet its constraints under kith";
  }
  SUBCASE("a global database that a host outside the swarm would run too") {
    add_host("3");
    db()["Mode"] = {{"Global", Json::object()}};
    constrain("node.role==manager");
    CHECK_FALSE(refuses("h3"));
    constrain("node.role==worker");
    words = "it would also start on h3";
  }
  SUBCASE("a service of kith that the roles would move") {
    Json own = swarm.services[0];
    own["Spec"]["Name"] = "own";
    own["Spec"]["TaskTemplate"]["Placement"]["Constraints"] = Json::array({"node.role==manager"});
    kith.services.push_back(own);
    words = "whether h2 meets its constraint node.role==manager";
  }
  SUBCASE("a service of kith whose volume would get another name") {
    Json own = swarm.services[0];
    own["Spec"]["Name"] = "own";
    own["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] = "{{.Node.ID}}";
    kith.services.push_back(own);
    words = "kith's own service own: its templates";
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
    words = "service scale -d db=3";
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
        Json::array({"node.id!=back-from-kith-0", "node.id!=" + text_at(nodes[0], "ID")}));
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
  containers["k2"][0]["State"] = "exited";
  containers["k2"].push_back(container("1", "db.backup", "running"));
  CHECK(on(Side::kSwarm).empty());
  db_task()["Status"]["State"] = "preparing";
  CHECK(on(Side::kSwarm) == "h2");
  db_task()["Status"]["State"] = "shutdown";
  CHECK(on(Side::kKith).empty());
  containers["k1"].push_back(container("2", "db.1.x", "created", {{"io.kith.service", "db"}}));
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

TEST_CASE_FIXTURE(Scene, "swarm import: networks in the spec's older field are imported") {
  db()["Networks"] = db()["TaskTemplate"]["Networks"];
  db()["TaskTemplate"].erase("Networks");
  CHECK(service("db").spec["TaskTemplate"]["Networks"][0]["Target"] == "app");
  CHECK_FALSE(service("db").spec.contains("Networks"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: each slot ends, waits or runs as Swarm has it") {
  db()["Mode"]["Replicated"]["Replicas"] = 4;
  db()["TaskTemplate"]["RestartPolicy"] = {{"Condition", "on-failure"},
                                           {"Delay", 3'600'000'000'000}};
  add_task(2, "complete", "shutdown");
  add_task(3, "ready", "ready");
  add_task(4, "pending", "running");
  const Service db = service("db");
  CHECK(db.spec["Labels"][kSwarmEndedLabel] == "2=complete,3=1893459600");
  CHECK(db.record.idle == 3);
  CHECK_FALSE(db.ended);
  CHECK(held_replicas(db) == 0);
  CHECK(notes("db: 1 of its tasks are pending"));
  CHECK(held_replicas(service("proxy")) == 1);
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: a task that a drain has stopped stays ended if Swarm says so") {
  tasks[3]["Status"]["State"] = "shutdown";
  CHECK(service("once").ended);
  swarm.services[2]["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"] = "on-failure";
  CHECK_FALSE(service("once").ended);
}

TEST_CASE_FIXTURE(Scene, "swarm import: only a service for managers gets kith's socket") {
  const auto source = [&] {
    return service("proxy").spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"];
  };
  CHECK(source() == kith_socket);
  tasks.erase(1);
  CHECK(source() == kith_socket);
  swarm.services[3]["Spec"]["TaskTemplate"]["Placement"] = Json::object();
  CHECK(source() == "/var/run/docker.sock");
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: a host name keeps its meaning if kith gives it to another") {
  std::swap(hosts[0]["name"], hosts[1]["name"]);
  std::swap(kith_nodes[0]["Description"], kith_nodes[1]["Description"]);
  constrain("node.hostname==h2");
  CHECK_FALSE(refuses("constraint"));
  CHECK(notes("host h2: in a constraint, that name means h1"));
  Json own = swarm.services[0];
  own["Spec"]["Name"] = "own";
  kith.services.push_back(own);
  CHECK(refuses("kith's own service own"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: kith's socket outside /run pins no service on a share") {
  share("/mnt/gluster/db");
  kith_socket = "/srv/kith.sock";
  for (Json& node : nodes) node["Spec"]["Role"] = "manager";
  db()["Mode"]["Replicated"]["Replicas"] = 2;
  db()["TaskTemplate"]["ContainerSpec"]["Mounts"].push_back(
      {{"Type", "bind"}, {"Source", "/var/run/docker.sock"}, {"Target", "/var/run/docker.sock"}});
  const ServiceSpec spec = *parse_service_spec(dump(service("db").spec));
  CHECK(spec.mounts.back().source == kith_socket);
  CHECK(spec.failover == Failover::kEager);
}

TEST_CASE_FIXTURE(Scene, "swarm import: a service on shared storage keeps its failover") {
  share("/mnt/gluster/db");
  CHECK_FALSE(service("db").pinned);
  CHECK(notes("It fails over once kith has a third host"));
  add_host("3");
  CHECK_FALSE(notes("db: it writes"));
  db()["Mode"]["Replicated"]["Replicas"] = 2;
  CHECK(parse_service_spec(dump(service("db").spec))->failover == Failover::kEager);
  storage["k1"][0]["share_id"] = 8;
  CHECK(parse_service_spec(dump(service("db").spec))->failover == Failover::kPinned);
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: anonymous volumes are kept, and their slot goes on with them") {
  const std::string volume(64, 'a');
  const Json mounts = Json::array({{{"Name", volume}, {"Destination", "/cache"}}});
  containers["k1"][0]["Mounts"] = mounts;
  CHECK(service("proxy").spec[kAnonymousField] == Json::array({{{"/cache", volume}}}));
  const Plan plan = plan_import(*this);
  REQUIRE(plan.kept.size() == 1);
  CHECK(plan.kept[0].host_id == "k1");
  CHECK(plan.kept[0].volumes == std::vector{volume});
  containers["k1"].push_back(container("1", plan.kept[0].container, "created"));
  containers["k1"][1]["Mounts"] = mounts;
  CHECK(plan_import(*this).kept.empty());
}

TEST_CASE_FIXTURE(Scene, "swarm import: the plan says that a plain container cannot start again") {
  containers["k1"].push_back(container("1", "house", "exited"));
  containers["k1"][1]["NetworkSettings"]["Networks"]["app"] = Json::object();
  CHECK(notes("container house on h1 stays on Swarm's network app"));
  CHECK(notes("it cannot start again"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back is refused where the data has changed") {
  import();
  Json& in_kith = kith.services[0]["Spec"]["TaskTemplate"]["ContainerSpec"];
  std::string words;
  SUBCASE("another volume") {
    in_kith["Mounts"][0]["Source"] = "db16";
    words = "--mount-add 'type=volume,src=db16,dst=/data' db`";
  }
  SUBCASE("a share") {
    in_kith["Mounts"][0]["Source"] = "nfs";
    in_kith["Mounts"][0]["VolumeOptions"]["DriverConfig"]["Options"] = {{"o", "addr=nas,rw"}};
    words = R"('type=volume,src=nfs,dst=/data,"volume-opt=o=addr=nas,rw"' db`)";
  }
  SUBCASE("no volume") {
    in_kith.erase("Mounts");
    words = "--mount-rm /data db`";
  }
  SUBCASE("another image") {
    in_kith["Image"] = "lab:1@sha256:1234";
    in_kith["Mounts"].push_back({{"Type", "bind"}, {"Source", "/srv/k.sock"}, {"Target", "/s"}});
    CHECK(plan_way_back(*this).refusals.empty());
    in_kith["Image"] = "lab:2";
    words = "--image lab:2 db`";
  }
  CHECK(says(plan_way_back(*this).refusals, words));
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back names the services that stay in kith") {
  import();
  Json own = swarm.services[0];
  own["Spec"]["Name"] = "newsite";
  own["Spec"]["TaskTemplate"]["ContainerSpec"].erase("Mounts");
  kith.services.push_back(own);
  const Plan plan = plan_way_back(*this);
  CHECK(plan.refusals.empty());
  CHECK(says(plan.notes, "network app: kith keeps its own for newsite"));
  CHECK(says(plan.notes, "secret key: kith keeps its own for newsite"));
  CHECK(plan.objects.size() == 1);
  kith.services[0]["Spec"]["Mode"]["Replicated"]["Replicas"] = 2;
  kith_tasks.push_back(kith_task("h2"));
  CHECK(says(plan_way_back(*this).notes, "only 1 of its 2 replicas. Their data is on h2"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: past updates use up no restart attempts") {
  db()["Mode"] = {{"Global", Json::object()}};
  db()["TaskTemplate"]["RestartPolicy"] = {{"MaxAttempts", 1}};
  nodes[0]["Spec"]["Availability"] = "drain";
  Json earlier = tasks[0];
  earlier["Spec"]["ForceUpdate"] = 7;
  earlier["CreatedAt"] = "2020-01-01T00:00:00Z";
  tasks.insert(tasks.begin(), earlier);
  CHECK(service("db").record.ended.empty());
}

TEST_CASE_FIXTURE(Scene, "swarm import: a file of the system pins nothing") {
  db_mount().update({{"Type", "bind"}, {"Source", "/etc/localtime"}});
  CHECK_FALSE(service("db").pinned);
  CHECK(parse_service_spec(dump(service("db").spec))->failover == Failover::kEager);
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back records what has happened in kith") {
  db_mount().erase("Source");
  import();
  const std::string volume(64, 'a');
  Json& moved = containers["k1"].emplace_back(
      container("1", "db", "running", {{"io.kith.service", "db"}, {"io.kith.slot", "1"}}));
  moved["Mounts"] = Json::array({{{"Name", volume}, {"Destination", "/data"}}});
  kith_tasks.push_back(kith_task("h1"));
  kith_tasks.emplace_back(kith_task("h2")).update({{"service", "once"}, {"slot", "once.1"}});
  swarm.secrets[0]["Spec"]["Labels"][kMarkLabel] = "an earlier copy";
  const Plan plan = plan_way_back(*this);
  CHECK(plan.services[0].record.homes == std::vector{text_at(nodes[0], "ID")});
  CHECK(plan.services[0].record.anonymous[0]["/data"] == volume);
  CHECK_FALSE(plan.services[2].ended);
  CHECK(says(plan.notes, "secret key: it was replaced in kith"));
  CHECK(std::ranges::count(plan.objects, "secret", &Object::kind) == 0);
}

TEST_CASE_FIXTURE(Scene,
                  "swarm import: the way back keeps a port on its host if Swarm allows that") {
  const Json before = plan_import(*this).services[3].original["TaskTemplate"]["Placement"];
  import();
  Json& task = kith_tasks.emplace_back(kith_task("h1"));
  task.update({{"service", "proxy"}, {"slot", "proxy.1"}});
  const auto placement = [&] {
    const Plan plan = plan_way_back(*this);
    return returning_spec(plan, plan.services[3], 1)["TaskTemplate"]["Placement"];
  };
  CHECK(placement()["Constraints"].back() == "node.id!=" + text_at(nodes[1], "ID"));
  task["node"] = "h2";
  CHECK(placement()["Constraints"].size() == before["Constraints"].size() + 1);
  CHECK(
      placement()["Constraints"].back().get<std::string>().starts_with("node.id!=back-from-kith"));
  containers["k2"].emplace_back(container(
      "1", "house", "running"))["NetworkSettings"]["Networks"]["app.kith-overlay"] = Json::object();
  CHECK(says(plan_way_back(*this).notes, "kith keeps its own for the container house"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back gives a pending replica no home") {
  db_task()["Status"] = {{"State", "pending"}};
  tasks.erase(0);
  import();
  kith_tasks.emplace_back(kith_task("h2"))["state"] = "pending";
  CHECK(plan_way_back(*this).services[0].record.homes == std::vector<std::string>{""});
}

TEST_CASE_FIXTURE(Scene, "swarm import: a pending replica has no home where another one runs") {
  db()["Mode"]["Replicated"]["Replicas"] = 2;
  add_task(2, "shutdown", "shutdown");
  add_task(2, "pending", "running");
  tasks[0].erase("NodeID");
  tasks[0]["Status"].erase("ContainerStatus");
  CHECK(service("db").record.homes == std::vector<std::string>{text_at(nodes[1], "ID"), ""});
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back needs a node that Swarm gives the task") {
  std::string words;
  SUBCASE("a label that only kith has") {
    constrain("node.labels.gpu==yes");
    import();
    kith_nodes[1]["Spec"]["Labels"]["gpu"] = "yes";
    words = "node update --label-add 'gpu=yes' 57yj";
  }
  SUBCASE("a drained node") {
    import();
    nodes[1]["Spec"]["Labels"][kMarkLabel] = "drain";
    words = "node update --label-add kith.import=active 57yj";
  }
  CHECK(plan_way_back(*this).refusals.empty());
  kith_tasks.push_back(kith_task("h2"));
  CHECK(says(plan_way_back(*this).refusals, words));
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back follows the data once its old node is gone") {
  import();
  nodes.erase(1);
  kith_tasks.push_back(kith_task("h1"));
  const Plan plan = plan_way_back(*this);
  CHECK(plan.refusals.empty());
  CHECK(plan.services[0].record.homes == std::vector{text_at(nodes[0], "ID")});
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back knows a newer image under the same tag") {
  import();
  Json& running =
      containers["k2"].emplace_back(container("1", "db", "running", {{"io.kith.service", "db"}}));
  running["ImageID"] = "sha256:new";
  images["k2"]["sha256:new"] = "new";
  std::string& known = images["k2"][text_at(db()["TaskTemplate"]["ContainerSpec"], "Image")];
  known = "old";
  CHECK(says(plan_way_back(*this).refusals, "--image sha256:new db`"));
  known = "new";
  CHECK(plan_way_back(*this).refusals.empty());
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back waits for a job") {
  import();
  db()["Mode"] = {{"ReplicatedJob", Json::object()}};
  db()["Labels"].erase(kMarkLabel);
  kith_tasks.emplace_back(kith_task("h2"))["desired"] = "complete";
  CHECK(says(plan_way_back(*this).refusals, "the job is running on h2"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: the way back names an ended task that Swarm runs again") {
  const Json original = db();
  Json task = db_task();
  import();
  db() = original;
  db()["Mode"] = {{"Global", Json::object()}};
  db()["TaskTemplate"]["RestartPolicy"] = {{"Condition", "none"}};
  constrain("node.hostname==h2");
  task["DesiredState"] = "shutdown";
  task["Status"]["State"] = "complete";
  for (const int update : {0, 1}) {
    db()["TaskTemplate"]["ForceUpdate"] = update;
    task["Spec"] = db()["TaskTemplate"];
    task["CreatedAt"] = task["UpdatedAt"] = "2030-01-01T00:00:0" + std::to_string(update) + "Z";
    tasks.push_back(task);
  }
  CHECK_FALSE(says(plan_way_back(*this).notes, "once more"));
  tasks[0]["UpdatedAt"] = "2030-01-01T00:00:01.5Z";
  CHECK(says(plan_way_back(*this).notes, "db: Swarm runs it once more on h2"));
}

TEST_CASE_FIXTURE(Scene, "swarm import: only nodes that Swarm could prefer are paused for a slot") {
  Service db = service("db");
  const std::string first = text_at(nodes[1], "ID");
  db.record.homes = {first, "second", first};
  CHECK(rivals_of("second", *this, db, 2).empty());
  add_task(2, "running", "running");
  tasks[0]["NodeID"] = "second";
  CHECK(rivals_of(first, *this, db, 3) == std::set<std::string>{"second"});
}

}  // namespace kith::swarm::plan_test
