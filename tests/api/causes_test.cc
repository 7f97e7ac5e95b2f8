#include "api/health/causes.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "api/health/faults.h"
#include "base/json.h"
#include "fake_cluster.h"
#include "report/answers.h"

namespace kith::test::causes {
namespace {

using Names = std::vector<std::string>;

struct Trouble {
  Trouble() {
    status.node_name = "pi";
    for (const char* name : {"nas", "nuc", "pi"}) add_host(name);
  }
  NodeView& add_host(const std::string& name) {
    NodeView& view = nodes.emplace_back().view;
    view.id.key[0] = static_cast<uint8_t>(nodes.size());
    view.name = name;
    view.engine.present = view.engine.up = view.ready = true;
    return view;
  }
  NodeView& nas() { return nodes[0].view; }

  ServiceDoc& down(const std::string& name, ServiceProblem problem = ServiceProblem::kWaiting) {
    ServiceHealth& one = health.emplace_back();
    one.name = name;
    one.state = ServiceState::kDown;
    one.problem = problem;
    one.reason = name + " has its reason.";
    ServiceDoc& doc = services.emplace_back().doc;
    doc.name = name;
    return doc;
  }
  void waits(const std::string& name, const Reason& reason) {
    down(name);
    plan.services[name].slots[1].waits = reason;
    status.warn("service " + name + " ", reason);
  }
  /// Call it in the order of the names.
  SlotTarget& ran_on_nas(const std::string& name) {
    down(name);
    TaskRecord& task = tasks.emplace_back();
    task.slot = {name, 1, {}};
    task.node = nas().id;
    task.state = TaskState::kRunning;
    SlotTarget& slot = assignment.services[name].slots.emplace_back();
    slot.slot = task.slot;
    return slot;
  }
  [[nodiscard]] std::vector<kith::Fault> found() const {
    return find_causes({nodes, services, health, tasks, status, assignment, plan, others});
  }
  [[nodiscard]] Names keys() const {
    Names out;
    for (const kith::Fault& fault : found()) out.push_back(fault.key);
    return out;
  }
  /// A running service of the project blog, with a standby.
  void forecast(const std::string& name, Reason reason) {
    down(name, ServiceProblem::kNone);
    health.back().stack = "blog";
    reason.slot = {name, 1, {}};
    health.back().forecast = {Survival::kNo, {"nuc"}, "nuc", reason.slot, reason, true};
  }

  std::vector<NodeEntry> nodes;
  std::vector<ServiceEntry> services;
  std::vector<ServiceHealth> health;
  std::vector<TaskRecord> tasks;
  StatusReport status;
  Assignment assignment;
  StoragePlan plan;
  std::vector<Symptom> others;
};

TEST_CASE("causes: a dead host is one, and hides no other") {
  Trouble t;
  t.nas().liveness = Liveness::kDead;
  t.status.warnings.emplace_back("a sentence that only mentions nas");
  for (const char* name : {"cache", "db"})
    t.waits(name, {ReasonCode::kPrimaryDown, {"db", 1, {}}, "nas", {"nas", "nuc", ""}});
  t.down("app", ServiceProblem::kCrashLoop).spec.dependencies = {{"db"}};
  t.ran_on_nas("hub").waiting = Waiting::kNoSuitableNode;
  t.ran_on_nas("slow").target = t.nodes[1].view.id;
  const SlotKey wiki{"wiki", 1, {}};
  t.plan.copy_sets.push_back({.members = {wiki}, .candidates = {t.nas().id}});
  t.status.warn("", {ReasonCode::kStandbyDown, wiki, "nas"});
  t.status.warn("", {ReasonCode::kTooFewCopies, wiki, {}, {"2", "3", ""}});
  t.status.warn("", {ReasonCode::kCopierTrouble, wiki, "nuc", {"the disk is full"}});

  const auto found = t.found();
  REQUIRE(found.size() == 4);
  CHECK(found[0].host == "nas");
  CHECK(found[0].services == Names{"db", "app", "cache", "hub"});
  CHECK(found[0].symptoms.size() == 6);
  CHECK(found[1].services == Names{"slow"});
  CHECK(found[2].title == "pi: a sentence that only mentions nas");
  CHECK(found[3].code == "copier_trouble");
}

TEST_CASE("causes: the members of a copy set wait as one, and for their primary if it is dead") {
  Trouble t;
  for (const char* name : {"db", "web"}) t.ran_on_nas(name).target = t.nodes[1].view.id;
  t.plan.copy_sets.push_back({.members = {{"db", 1, {}}, {"web", 1, {}}}, .primary = t.nas().id});
  for (const Liveness liveness : {Liveness::kAlive, Liveness::kDead}) {
    t.nas().liveness = liveness;
    const auto found = t.found();
    REQUIRE(found.size() == 1);
    CHECK(found[0].services == Names{"db", "web"});
    CHECK(found[0].host.empty() == (liveness == Liveness::kAlive));
  }
}

TEST_CASE("causes: a missing disk is one, and not the fault of its host's dead identity") {
  Trouble t;
  t.nas().liveness = Liveness::kDead;
  t.add_host("nas");
  const StorageItem media{StorageItem::Kind::kPath, "/mnt/media"};
  for (const char* name : {"films", "music"})
    t.waits(name, {ReasonCode::kDiskNotMounted, {name, 1, {}}, "nas", {}, media});
  const auto found = t.found();
  REQUIRE(found.size() == 2);
  CHECK(found[0].services.empty());
  CHECK(found[1].services == Names{"films", "music"});
}

TEST_CASE("causes: a dead host whose name a new one has is to be removed, not repaired") {
  Trouble t;
  t.nas().liveness = Liveness::kDead;
  const std::string removal = "`kith node rm " + t.nas().id.docker_id() + "`";
  CHECK(t.found().at(0).symptoms.at(0).text.starts_with("Check the power"));
  t.add_host("nas");
  CHECK(t.found().at(0).symptoms.at(0).text.find(removal) != std::string::npos);
}

TEST_CASE("causes: a shutdown is planned, unless a service or a project is down by it") {
  Trouble t;
  t.nas().liveness = Liveness::kDead;
  CHECK(t.found().at(0).planned == Duration{});
  t.nodes[0].info.emplace().shuts_down = true;
  t.status.warn("", {ReasonCode::kStandbyDown, {"db", 1, {}}, "nas"});
  CHECK(t.found().at(0).title == "nas was shut down");
  CHECK(t.found().at(0).planned > Duration{});
  SUBCASE("a service") {
    t.ran_on_nas("web").target = t.nas().id;
  }
  SUBCASE("a project") {
    t.others = {{.code = "container_down", .subject = "blog", .text = "down", .host = "nas"}};
  }
  REQUIRE(t.keys() == Names{"host/nas"});
  CHECK(t.found()[0].outage);
  CHECK(t.found()[0].planned == Duration{});
}

TEST_CASE("causes: services that wait for their move are planned work") {
  Trouble t;
  t.ran_on_nas("db").target = t.nodes[1].view.id;
  t.plan.copy_sets.push_back({.members = {{"db", 1, {}}}, .primary = t.nas().id});
  CHECK(t.found().at(0).planned == Duration{});
  t.plan.copy_sets[0].transfer.emplace(TransferDoc{});
  CHECK(t.found().at(0).planned > Duration{});
  SUBCASE("but not for a promotion") {
    t.plan.copy_sets[0].transfer->mode = TransferDoc::Mode::kPromote;
  }
  SUBCASE("or while the move only copies") {
    t.plan.copy_sets[0].phase = CopySet::Phase::kCopying;
  }
  CHECK(t.found().at(0).planned == Duration{});
}

TEST_CASE("causes: the failing containers of a project are one fault") {
  Trouble t;
  for (const char* subject : {"blog", "blog/2"})
    t.others.push_back(
        {.code = "container_failing", .subject = subject, .text = "fails", .project = "blog"});
  REQUIRE(t.keys() == Names{"container_failing/blog"});
  CHECK(t.found()[0].symptoms.size() == 2);
}

TEST_CASE("causes: a shutdown that leaves a floating address without a host is a fault") {
  Trouble t;
  t.nas().liveness = Liveness::kDead;
  t.nodes[0].info.emplace().shuts_down = true;
  t.others = {{.code = "address_not_held", .subject = "10.0.0.50", .text = "held by no host"}};
  REQUIRE(t.keys() == Names{"host/nas"});
  CHECK(t.found()[0].planned == Duration{});
}

TEST_CASE("causes: what a copier reports for several projects is one") {
  Trouble t;
  const auto reports = [&](const char* project, const char* host) {
    t.others.push_back({"copier_trouble", project, "no space", {}, host, {}, project});
  };
  reports("blog", "nas");
  const Names first = t.keys();
  reports("wiki", "nas");
  CHECK(t.keys() == first);
  CHECK(t.found().at(0).projects == Names{"blog", "wiki"});
  reports("pihole", "nuc");
  CHECK(t.keys().size() == 2);
}

TEST_CASE("causes: a stopped Docker is one, a witness is none, and a host that left if missed") {
  Trouble t;
  t.nodes[2].view.engine.present = t.nodes[2].view.engine.up = false;
  t.nodes[1].view.liveness = Liveness::kLeft;
  CHECK(t.found().empty());
  t.status.warn("", {ReasonCode::kStandbyDown, {"db", 1, {}}, "nuc"});
  t.nas().engine.up = false;
  t.ran_on_nas("web").target = t.nas().id;
  const auto found = t.found();
  REQUIRE(found.size() == 2);
  CHECK(found[0].services == Names{"web"});
  CHECK(found[1].host == "nuc");
}

TEST_CASE("causes: services that depend on each other are each named once") {
  Trouble t;
  t.down("a").spec.dependencies = {{"b"}};
  t.down("b").spec.dependencies = {{"a"}};
  const auto found = t.found();
  REQUIRE(found.size() == 1);
  CHECK(found[0].services == Names{"b", "a"});
}

TEST_CASE("causes: a power cut keeps one key until the host's copy has caught up") {
  Trouble t;
  const SlotKey db{"db", 1, {}};
  t.forecast("db", {ReasonCode::kVotersDown, {}, {}, {""}});
  const auto step = [&](const std::string& code, Urgency urgency) {
    CAPTURE(code);
    REQUIRE(t.keys() == Names{"host/nas"});
    const kith::Fault fault = t.found().front();
    CHECK(fault.code == code);
    CHECK(fault.urgency == urgency);
    CHECK(fault.projects == Names{"blog"});
    CHECK_FALSE(fault.local);
    t.status = {};
  };
  t.nas().liveness = Liveness::kDead;
  t.status.warn_here("path_broken", "nas", "no packet passes", "nas");
  t.status.warn("", {ReasonCode::kStandbyDown, db, "nas"});
  t.status.warn("address_not_held", "10.0.0.5", "no host holds it yet");
  step("host_down", Urgency::kLasting);
  t.nas().liveness = Liveness::kLeft;
  t.plan.copy_sets.push_back({.members = {db}});
  t.status.warn("", {ReasonCode::kTooFewCopies, db, {}, {"1", "2", ""}});
  step("host_left", Urgency::kLasting);
  t.nas().liveness = Liveness::kAlive;
  t.nas().ready = false;
  t.status.warn("", {ReasonCode::kStandbyIncomplete, db, "nas", {""}});
  step("host_not_ready", Urgency::kLasting);
  t.nas().ready = true;
  t.plan.copy_sets[0].candidates = {t.nas().id};
  t.status.warn("", {ReasonCode::kTooFewCopies, db, {}, {"1", "2", ""}});
  step("too_few_copies", Urgency::kLasting);
  t.status.warn("", {ReasonCode::kStandbyIncomplete, db, "nas", {""}});
  step("standby_incomplete", Urgency::kPassing);
  t.status.warn("", {ReasonCode::kStandbyIncomplete, db, "nas", {""}});
  t.status.warn("", {ReasonCode::kStandbyLags, db, "nas", {" by 3 min"}});
  step("standby_lags", Urgency::kLasting);
  t.health[0].forecast.reason = {ReasonCode::kVoterRestarted, db, "nas"};
  step("voter_restarted", Urgency::kPassing);
  t.health[0].forecast.survival = Survival::kYes;
  CHECK(t.keys().empty());
}

TEST_CASE("causes: a lost voter is a fault, even if it has left in order or was removed") {
  Trouble t;
  for (const char* name : {"db", "web"}) t.forecast(name, {ReasonCode::kVotersDown, {}, {}, {""}});
  REQUIRE(t.keys() == Names{"at_risk/blog"});
  CHECK(t.found()[0].symptoms.size() == 1);
  t.nas().liveness = Liveness::kLeft;
  REQUIRE(t.keys() == Names{"host/nas"});
  CHECK(t.found()[0].absorbed == Names{"at_risk/blog"});
  for (ServiceHealth& one : t.health) one.forecast.promised = false;
  CHECK(t.keys().empty());
  t.status.warn_here("cut_off", {}, "this host reaches neither nas nor the router", "nas");
  CHECK(t.keys() == Names{"host/nas@pi"});
}

TEST_CASE("causes: the host that was lost last has cost the majority") {
  Trouble t;
  t.nodes[0].view.liveness = t.nodes[1].view.liveness = Liveness::kDead;
  t.status.warn("", {ReasonCode::kNoQuorum, {"db", 1, {}}, {}, {"", "", ""}});
  for (const size_t last : {0U, 1U}) {
    t.nodes[last].since = WallTime{t.nodes[1 - last].since.ms + 1000};
    const auto found = t.found();
    REQUIRE(found.size() == 2);
    CHECK(std::ranges::count(found[last].symptoms, "no_quorum", &Symptom::code) == 1);
  }
}

TEST_CASE("causes: keys hold no figures, and name the host only if no other can know") {
  for (const std::string self : {"nas", "nuc"}) {
    Trouble t;
    t.status.node_name = self;
    t.status.warn_here("disk_full", {}, self == "nas" ? "3 MB free" : "1 MB free");
    t.status.warn("copies_kept", {}, self == "nas" ? "1 copy" : "2 copies");
    t.others = {{.code = "snapshot_failed", .subject = "blog", .text = "failed", .host = "pi"}};
    REQUIRE(t.keys() == Names{"disk_full@" + self, "copies_kept", "snapshot_failed/blog"});
    CHECK(t.found()[0].local);
    CHECK_FALSE(t.found()[1].local);
    t.nodes[2].view.liveness = Liveness::kDead;
    CHECK(t.found()[0].absorbed == Names{"snapshot_failed/blog"});
  }
}

TEST_CASE("causes: a forecast that quotes a refusal keeps it out of the text") {
  Trouble t;
  t.forecast("db", {ReasonCode::kUnplaceable, {}, {}, {"refused: hunter2"}});
  const Symptom symptom = t.found().at(0).symptoms.at(0);
  CHECK(symptom.text.find("hunter2") == std::string::npos);
  CHECK(symptom.output.find("hunter2") != std::string::npos);
}

TEST_CASE("faults: crash loops and rollbacks are urgent, and their errors are not public") {
  Loop loop;
  FakeCluster cluster(loop);
  cluster.create_service(
      R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"web"}},"Mode":{"Replicated":{"Replicas":1}}})",
      [](const auto&) {});
  cluster.step();
  TaskRecord& task = cluster.raw_tasks().at(0);
  task.state = TaskState::kStarting;
  task.failures = 3;
  task.error = "hunter2";
  ServiceEntry& web = cluster.service("web");
  web.doc.rolled_back = true;
  web.doc.rollout.step = 1;
  RolloutDoc rollout;
  rollout.cause.error = "hunter2";
  web.rollout = std::make_shared<RolloutDoc>(rollout);
  for (const Audience audience : {Audience::kAdmin, Audience::kPublic}) {
    const auto faults = current_faults(cluster, audience, task.since);
    for (const std::string key : {"service/web", "rolled_back/web"}) {
      const auto fault = std::ranges::find(faults, key, &kith::Fault::key);
      REQUIRE(fault != faults.end());
      CHECK(fault->urgency == Urgency::kAtOnce);
      CHECK((dump(answer_json(answer_of(*fault))).find("hunter2") == std::string::npos) ==
            (audience == Audience::kPublic));
    }
  }
}

}  // namespace
}  // namespace kith::test::causes
