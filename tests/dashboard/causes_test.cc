#include "dashboard/causes.h"

#include <doctest/doctest.h>

namespace kith::test::causes {
namespace {

using Names = std::vector<std::string>;

struct Trouble {
  Trouble() {
    for (const char* name : {"nas", "nuc", "pi"}) add_host(name);
  }
  NodeView& add_host(const std::string& name) {
    NodeView& view = nodes.emplace_back().view;
    view.id.key[0] = static_cast<uint8_t>(nodes.size());
    view.name = name;
    view.engine.present = view.engine.up = true;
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
  [[nodiscard]] std::vector<Cause> found() const {
    return find_causes({nodes, services, health, tasks, status, assignment, plan});
  }

  std::vector<NodeEntry> nodes;
  std::vector<ServiceEntry> services;
  std::vector<ServiceHealth> health;
  std::vector<TaskRecord> tasks;
  StatusReport status;
  Assignment assignment;
  StoragePlan plan;
};

TEST_CASE("causes: a dead host is one, and hides no other") {
  Trouble t;
  t.nas().liveness = Liveness::kDead;
  t.status.warnings.emplace_back("a sentence that only mentions nas");
  for (const char* name : {"cache", "db"})
    t.waits(name, {ReasonCode::kPrimaryDown, {"db", 1, {}}, "nas", {"nas", "nuc"}});
  t.down("app", ServiceProblem::kCrashLoop).spec.dependencies = {{"db"}};
  t.ran_on_nas("hub").waiting = Waiting::kNoSuitableNode;
  t.ran_on_nas("slow").target = t.nodes[1].view.id;
  const SlotKey wiki{"wiki", 1, {}};
  t.plan.copy_sets.push_back({.members = {wiki}, .candidates = {t.nas().id}});
  t.status.warn("", {ReasonCode::kStandbyDown, wiki, "nas"});
  t.status.warn("", {ReasonCode::kTooFewCopies, wiki, {}, {"2", "3"}});
  t.status.warn("", {ReasonCode::kCopierTrouble, wiki, "nuc", {"the disk is full"}});

  const auto found = t.found();
  REQUIRE(found.size() == 4);
  CHECK(found[0].host == t.nas().id);
  CHECK(found[0].services == Names{"db", "app", "cache", "hub"});
  CHECK(found[0].details.size() == 5);
  CHECK(found[1].services == Names{"slow"});
  CHECK(found[2].details == Names{"a sentence that only mentions nas"});
  CHECK(found[3].problems.at(0).code == ReasonCode::kCopierTrouble);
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
    CHECK(found[0].host.none() == (liveness == Liveness::kAlive));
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
  CHECK(found[1].host == t.nodes[1].view.id);
}

TEST_CASE("causes: services that depend on each other are each named once") {
  Trouble t;
  t.down("a").spec.dependencies = {{"b"}};
  t.down("b").spec.dependencies = {{"a"}};
  const auto found = t.found();
  REQUIRE(found.size() == 1);
  CHECK(found[0].services == Names{"b", "a"});
}

}  // namespace
}  // namespace kith::test::causes
