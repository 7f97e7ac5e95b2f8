#include "placement/explain.h"

#include <map>

#include <doctest/doctest.h>

#include "fixture.h"

using namespace kith;
using namespace kith::test;

namespace {

SlotExplanation explained(const PlacementView& view, const SlotKey& slot) {
  const Ring ring(view);
  auto out = explain(view, ring, assign(view, ring), slot);
  REQUIRE(out.has_value());
  return *out;
}

std::map<std::string, std::string> reasons(const SlotExplanation& explanation) {
  std::map<std::string, std::string> out;
  for (const NodeVerdict& line : explanation.walk) out[line.name] = line.reason;
  return out;
}

}  // namespace

TEST_CASE("explain: every node is listed with its reason") {
  PlacementView view = cluster(11);
  ServiceDoc web = service("web", 1);
  web.spec.constraints = {"node.labels.disk == ssd"};
  web.spec.reservations = {500'000'000, int64_t{512} << 20};
  web.spec.ports = {{"tcp", 80, 8080, true}};
  ServiceDoc old = service("a", 1);
  old.spec.ports = web.spec.ports;
  view.services = {old, web};
  for (NodeView& node : view.nodes) node.labels["disk"] = "ssd";
  view.seats = {seat(old, 1, 1)};
  view.nodes[1].labels.clear();
  view.nodes[2].memory_bytes = int64_t{100} << 20;
  view.nodes[3].nano_cpus = 250'000'000;
  view.nodes[4].liveness = Liveness::kDead;
  view.nodes[5].availability = Availability::kDrain;
  view.nodes[6].availability = Availability::kPause;
  view.nodes[7].ready = false;
  view.nodes[8].runs_tasks = false;
  view.nodes[8].engine.error = "connection refused";
  view.nodes[9].runs_tasks = false;
  view.nodes[9].engine.present = false;
  view.nodes.push_back(node(12));
  view.nodes[11].labels["disk"] = "ssd";
  view.nodes[11].engine.architecture = "aarch64";
  view.services[1].spec.platforms = {{"linux", "amd64"}};
  view.refusals = {{{"web", 1, {}}, node_id(11), 1, "no such image: x"}};

  // n11 is tried again, since whoever else could have refused; its use is its own.
  SlotExplanation out = explained(view, {"web", 1, {}});
  CHECK(out.slot.all_refused);
  CHECK(out.verdict == "web.1 is tried again on n11: every node that could run it refused");
  CHECK(out.error == "every node refused, tried again with back-off: no such image: x");

  view.nodes[10].liveness = Liveness::kLeft;
  out = explained(view, {"web", 1, {}});
  const std::map<std::string, std::string> expected = {
      {"n1", "port 8080/tcp taken by a.1"},
      {"n2", "constraint node.labels.disk == ssd does not match"},
      {"n3", "needs 512 MiB, 100 MiB free"},
      {"n4", "needs 0.50 CPUs, 0.25 CPUs free"},
      {"n5", "dead"},
      {"n6", "drained"},
      {"n7", "paused"},
      {"n8", "not ready"},
      {"n9", "engine is down: connection refused"},
      {"n10", "runs no containers"},
      {"n11", "left"},
      {"n12", "image is not for linux/aarch64"},
  };
  CHECK(reasons(out) == expected);
  CHECK(out.verdict == "web.1 waits: " + out.error);

  view.nodes[7].held_down = true;
  out = explained(view, {"web", 1, {}});
  CHECK(out.slot.target == node_id(8));
  view.nodes[7].memory_bytes = int64_t{1} << 20;
  CHECK(reasons(explained(view, {"web", 1, {}})).at("n8") == "needs 512 MiB, 1 MiB free");
  view.nodes[1].labels["disk"] = "ssd";
  CHECK(reasons(explained(view, {"web", 1, {}})).at("n8") == "held down after flapping");
}

TEST_CASE("explain: the error names the hosts by reason, the most first") {
  PlacementView view = cluster(3);
  view.services = {service("web", 1)};
  view.services[0].spec.constraints = {"node.labels.disk==ssd"};
  view.services[0].spec.reservations.memory_bytes = int64_t{1} << 40;
  view.nodes[2].labels["disk"] = "ssd";
  CHECK(explained(view, {"web", 1, {}}).error ==
        "no suitable node (n1 and n2: constraint node.labels.disk==ssd does not match; "
        "n3: insufficient memory)");
  view.services[0].spec.constraints = {"disk is ssd"};
  CHECK(explained(view, {"web", 1, {}}).error ==
        "no suitable node (n1, n2 and n3: constraint \"disk is ssd\": has neither == nor !=)");
  view.nodes.clear();
  CHECK(explained(view, {"web", 1, {}}).error == "no suitable node (the cluster has none)");
}

TEST_CASE("explain: the choice of a host names what has decided it") {
  PlacementView view = cluster(3);
  view.services = {service("web", 1)};
  ServiceSpec& spec = view.services[0].spec;
  const auto choice = [&] { return explained(view, {"web", 1, {}}).choice; };
  CHECK(choice() == "");
  SUBCASE("a constraint") {
    spec.constraints = {"node.hostname==n2"};
    CHECK(choice() == "it cannot use n1 and n3: constraint node.hostname==n2 does not match");
  }
  SUBCASE("a reservation") {
    spec.reservations.memory_bytes = int64_t{1} << 20;
    view.nodes[0].memory_bytes = 1;
    CHECK(choice() == "it cannot use n1: insufficient memory");
  }
  SUBCASE("its task") {
    view.seats = {seat(view.services[0], 1, 1)};
    CHECK(choice() == "it runs there already");
  }
  SUBCASE("its mode") {
    spec.mode = ServiceMode::kGlobal;
    CHECK(explained(view, {"web", 0, node_id(1)}).choice == "it runs on every host that suits it");
  }
}

TEST_CASE("explain: a kind that a node has too few of is named, with what is asked and free") {
  PlacementView view = cluster(3);
  ServiceDoc web = service("web", 1);
  web.spec.reservations.generic = {{"gpu", 2}, {"ssd", 1}};
  ServiceDoc old = service("a", 1);
  old.spec.reservations.generic = {{"gpu", 3}};
  view.services = {old, web};
  view.seats = {seat(old, 1, 1)};
  view.nodes[0].generic = {{"gpu", 4}, {"ssd", 1}};
  view.nodes[1].generic = {{"gpu", 2}};
  SlotExplanation out = explained(view, {"web", 1, {}});
  CHECK(reasons(out) == std::map<std::string, std::string>{{"n1", "needs 2 gpu, 1 free"},
                                                           {"n2", "needs 1 ssd, 0 free"},
                                                           {"n3", "needs 2 gpu, 0 free"}});
  CHECK(out.error == "no suitable node (n1 and n3: insufficient gpu; n2: insufficient ssd)");
  view.nodes[1].generic["ssd"] = 1;
  out = explained(view, {"web", 1, {}});
  CHECK(out.slot.target == node_id(2));
  // What it takes itself does not stand in its way.
  view.seats.push_back(seat(web, 1, 2));
  CHECK(explained(view, {"web", 1, {}}).slot.target == node_id(2));
}

TEST_CASE("explain: bounds are named") {
  PlacementView view = cluster(2);
  const ServiceDoc web = service("web", 4);
  view.services = {web};
  view.seats = {seat(web, 1, 1), seat(web, 2, 1)};
  const SlotExplanation out = explained(view, {"web", 3, {}});
  CHECK(reasons(out).at("n1") == "even spreading allows 2 of this service's replicas per host");
  CHECK(reasons(out).at("n2").empty());
  CHECK(out.verdict == "web.3 goes to n2, the first suitable host");
}

TEST_CASE("explain: a host that has nothing is not full") {
  PlacementView view = cluster(3);
  view.services = {service("web", 1)};
  for (const auto& [node, reason] : reasons(explained(view, {"web", 1, {}}))) CHECK(reason.empty());
}

TEST_CASE("explain: a load bound is named") {
  PlacementView view = cluster(2);
  ServiceDoc a = service("a", 4);
  a.spec.constraints = {"node.hostname == n1"};
  view.services = {a, service("b", 1)};
  view.seats = {};
  for (uint32_t i = 1; i <= 4; ++i) view.seats.push_back(seat(a, i, 1));
  const Assignment all = assign(view);
  CHECK(target(all, "b", 1) == node_id(2));
  CHECK(reasons(explained(view, {"b", 1, {}})).at("n1") ==
        "its share of the cluster's tasks (2) is used up");
}

TEST_CASE("explain: seats come highest rank first, and hold the slot") {
  PlacementView view = cluster(3);
  const ServiceDoc web = service("web", 1);
  view.services = {web};
  view.seats = {seat(web, 1, 1), seat(web, 1, 3)};
  view.seats[0].term = 9;
  const SlotExplanation out = explained(view, {"web", 1, {}});
  REQUIRE(out.seats.size() == 2);
  CHECK(out.seats[0].node == node_id(1));
  CHECK(out.verdict == "web.1 stays on n1, where it already has a task");
  size_t seated = 0;
  for (const NodeVerdict& line : out.walk) seated += line.seated;
  CHECK(seated == 2);
  view.nodes[0].availability = Availability::kDrain;
  view.nodes[2].availability = Availability::kDrain;
  CHECK(explained(view, {"web", 1, {}}).verdict ==
        "web.1 moves to n2, because its current host is drained or no longer suits it");
}

TEST_CASE("explain: a pinned slot says what it waits for") {
  PlacementView view = cluster(2);
  ServiceDoc db = service("db", 1);
  db.spec.failover = Failover::kPinned;
  db.homes[1] = node_id(2);
  view.services = {db};
  CHECK(explained(view, {"db", 1, {}}).verdict == "db.1 goes to n2, to which it is pinned");
  view.nodes[1].liveness = Liveness::kDead;
  SlotExplanation out = explained(view, {"db", 1, {}});
  CHECK(out.error == "waits for its home n2, which is down");
  CHECK(reasons(out).at("n1") == "the task is pinned to another host");
  view.services[0].homes[1] = node_id(50);
  CHECK(explained(view, {"db", 1, {}}).error ==
        "waits for its home " + node_id(50).docker_id() +
            ": no longer in the cluster; `kith move --no-copy db.1 n1` moves it to another host, "
            "without "
            "the data on its home");
  view.services[0].spec.storage.kept_names[node_id(50)] = "nas";
  CHECK(explained(view, {"db", 1, {}}).error.starts_with("waits for its home nas: no longer in"));
}

TEST_CASE("explain: a slot whose home is up but cannot run it gets the commands that help") {
  PlacementView view = cluster(3);
  view.services = {service("db", 1)};
  view.services[0].spec.failover = Failover::kPinned;
  view.services[0].homes[1] = node_id(2);
  view.nodes[1].availability = view.nodes[2].availability = Availability::kDrain;
  CHECK(explained(view, {"db", 1, {}}).verdict ==
        "db.1 waits for its home n2, which is drained; move it and its data with `kith move db.1 "
        "n1`, or run `docker node update --availability active n2`");
  view.nodes[1].availability = Availability::kActive;
  view.services[0].spec.constraints = {"node.labels.db==true"};
  CHECK(explained(view, {"db", 1, {}}).verdict ==
        "db.1 waits for its home n2: constraint node.labels.db==true does not match; add the node "
        "label db=true with `docker node update --label-add db=true n2`");
  view.nodes[1].liveness = Liveness::kDead;
  CHECK(explained(view, {"db", 1, {}}).verdict == "db.1 waits for its home n2, which is down");
}

TEST_CASE("explain: labels that no node has are named, with the commands that add them") {
  PlacementView view = cluster(3);
  view.services = {service("web", 1)};
  view.services[0].spec.constraints = {"node.labels.disk==fast ssd", "node.labels.zone==a",
                                       "node.hostname!=n3"};
  view.nodes[0].labels["zone"] = "a";
  const auto error = [&] { return explained(view, {"web", 1, {}}).error; };
  CHECK(
      error().ends_with("). Add the node labels disk='fast ssd' and zone=a with `docker node "
                        "update --label-add disk='fast ssd' n1` or `docker node update --label-add "
                        "disk='fast ssd' --label-add zone=a n2`"));
  view.nodes[1].labels["zone"] = "b";  // no command overwrites a label
  CHECK(error().ends_with(" n1`"));
  view.nodes[2].labels = {{"zone", "a"}, {"disk", "fast ssd"}};
  view.nodes[2].availability = Availability::kDrain;
  view.services[0].spec.constraints.pop_back();
  CHECK(error().ends_with(")"));
}

TEST_CASE("explain: a global slot speaks of its own node only") {
  PlacementView view = cluster(3);
  view.services = {service("agent", 1)};
  view.services[0].spec.mode = ServiceMode::kGlobal;
  view.services[0].spec.reservations.memory_bytes = int64_t{1} << 30;
  view.nodes[1].memory_bytes = 0;
  CHECK(explained(view, {"agent", 0, node_id(2)}).error ==
        "no suitable node (n2: insufficient memory)");
  CHECK(explained(view, {"agent", 0, node_id(1)}).verdict ==
        "agent." + node_id(1).docker_id() +
            " goes to n1, because a global service runs on every node");
}

TEST_CASE("explain: a slot nobody asked for is not found") {
  PlacementView view = cluster(1);
  view.services = {service("web", 1)};
  const Ring ring(view);
  const auto out = explain(view, ring, assign(view, ring), {"web", 2, {}});
  REQUIRE_FALSE(out.has_value());
  CHECK(out.error().code == ErrorCode::kNotFound);
}

TEST_CASE("explain: one explainer for many slots agrees with a fresh one for each") {
  PlacementView view = cluster(3);
  view.services = {service("db", 2), service("web", 7)};
  view.services[1].spec.max_replicas_per_node = 2;
  put_in_order(view);
  const Ring ring(view);
  const Assignment assignment = assign(view, ring);
  SlotExplainer explainer(view, ring, assignment);
  REQUIRE(assignment.services.size() == 2);
  for (const auto& entry : assignment.services)
    for (const SlotTarget& target : entry.second.slots)
      CHECK(reasons(*explainer.explain(target.slot)) == reasons(explained(view, target.slot)));
}
