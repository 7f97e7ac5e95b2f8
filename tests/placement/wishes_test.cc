#include "placement/wishes.h"

#include <doctest/doctest.h>

#include "placement/explain.h"
#include "random_view.h"

namespace kith::test::wishes_test {
namespace {

ServiceDoc wishing(const std::string& name, uint32_t replicas, const std::string& prefer,
                   const std::string& apart = {}) {
  ServiceDoc doc = service(name, replicas);
  doc.spec.rebalanced = replicas != 1;
  if (!prefer.empty()) doc.spec.prefer = {doc.spec.labels[kPreferLabel] = prefer};
  if (!apart.empty()) doc.spec.apart = {doc.spec.labels[kApartLabel] = apart};
  return doc;
}

PlacementView stable_cluster(uint32_t nodes) {
  PlacementView view = cluster(nodes);
  for (NodeView& node : view.nodes) node.stable = 1;
  return view;
}

std::vector<Move> moves_of(const PlacementView& view) {
  return rebalance(view, assign(view));
}

std::string unmet(const PlacementView& view, const std::string& name) {
  std::string out;
  const auto why = explain(view, Ring(view), assign(view), {name, 1, {}});
  for (const UnmetWish& wish : why->wishes) out += wish.what + ": " + wish.why;
  return out;
}

size_t waiting(const Assignment& assignment) {
  size_t count = 0;
  for (const auto& [name, service] : assignment.services)
    for (const SlotTarget& slot : service.slots) count += slot.target.none() ? 1 : 0;
  return count;
}

}  // namespace

TEST_CASE("wishes: new tasks go to the preferred host, as far as it has room") {
  PlacementView view = cluster(3);
  view.services = {wishing("web", 3, "node.hostname==n2")};
  CHECK(on_node(assign(view), "web", 2) == 3);
  view.services[0].spec.reservations.memory_bytes = view.nodes[1].memory_bytes;
  for (uint32_t node = 1; node <= 3; ++node) CHECK(on_node(assign(view), "web", node) == 1);
  view.services[0].spec.constraints = {"node.hostname!=n2"};
  CHECK(on_node(assign(view), "web", 2) == 0);
}

TEST_CASE("wishes: a job prefers and avoids too, and drives nothing away") {
  PlacementView view = stable_cluster(3);
  view.services = {wishing("db", 1, ""), wishing("job", 1, "node.hostname!=n3", "db")};
  view.services[1].spec.mode = ServiceMode::kReplicatedJob;
  for (const uint32_t db : {1U, 2U}) {
    view.seats = {seat(view.services[0], 1, db)};
    CHECK(target(assign(view), "job", 0) == node_id(3 - db));
  }
  view.seats.push_back(seat(view.services[1], 0, 2));
  CHECK(moves_of(view).empty());
  view.services[1].spec.mode = ServiceMode::kReplicated;
  view.services[1].spec.schedule.cron = "0 3 * * *";
  view.services[1].spec.constraints = {"node.hostname==n2"};
  view.seats.pop_back();
  CHECK(moves_of(view).empty());
}

TEST_CASE("wishes: services stay apart whichever of them names the other, also in a stack") {
  for (int round = 0; round < 40; ++round) {
    const std::string stack = "s" + std::to_string(round);
    PlacementView view = cluster(2);
    view.nodes[0].weight = 100;
    view.services = {wishing(stack + "_a", 1, "", round % 2 == 0 ? "b" : ""),
                     wishing(stack + "_b", 1, "", round % 2 == 0 ? "" : stack + "_a")};
    for (ServiceDoc& doc : view.services) doc.spec.labels["com.docker.stack.namespace"] = stack;
    CHECK(target(assign(view), stack + "_a", 1) != target(assign(view), stack + "_b", 1));
  }
}

TEST_CASE("wishes: a task returns once its host is stable, and later after each setback") {
  PlacementView view = cluster(2);
  view.services = {wishing("web", 1, "node.hostname==n2")};
  view.seats = {seat(view.services[0], 1, 1)};
  invite_all(view);
  CHECK(moves_of(view).empty());
  CHECK(unmet(view, "web") ==
        "io.kith.prefer=node.hostname==n2 is not met: it moves to n2 once that host has been up "
        "for 1 minute without a break");
  view.nodes[1].stable = 1;
  CHECK(moves_of(view) ==
        std::vector<Move>{{{"web", 1, {}}, node_id(1), node_id(2), MoveCause::kPreferred}});
  view.seats[0].setbacks = 1;
  CHECK(moves_of(view).empty());
  CHECK(unmet(view, "web").ends_with("for 2 minutes without a break"));
}

TEST_CASE("wishes: what may not move stays, and the explanation says why") {
  struct Row {
    void (*change)(PlacementView&);
    std::string why;
  };
  const std::vector<Row> rows = {
      {[](PlacementView& v) { v.nodes[1].liveness = Liveness::kDead; }, "cannot use n2 (dead)"},
      {[](PlacementView& v) { v.nodes[1].name = "other"; }, "no host matches"},
      {[](PlacementView& v) { v.services[0].spec.constraints = {"node.hostname!=n2"}; },
       "n2 (constraint node.hostname!=n2 does not match)"},
      {[](PlacementView& v) {
         v.services[0].spec.reservations.memory_bytes = 2 << 20;
         v.nodes[1].memory_bytes = 1 << 20;
       },
       "n2 (needs 2 MiB, 1 MiB free)"},
      {[](PlacementView& v) { v.seats[0].exclusive_volumes = true; },
       "stays with its data. `kith move web.1 n2`"},
      {[](PlacementView& v) {
         MountSpec& mount = v.services[0].spec.mounts.emplace_back();
         mount.type = "volume";
         mount.source = "data";
       },
       "stays with its data"},
      {[](PlacementView& v) { v.services[0].spec.failover = Failover::kManual; }, "its failover"},
      {[](PlacementView& v) { v.services[0].spec.labels[kRebalanceLabel] = "manual"; },
       "io.kith.rebalance=manual"},
  };
  for (const Row& row : rows) {
    PlacementView view = stable_cluster(2);
    view.services = {wishing("web", 1, "node.hostname==n2")};
    view.seats = {seat(view.services[0], 1, 1)};
    row.change(view);
    CAPTURE(unmet(view, "web"));
    CHECK(moves_of(view).empty());
    CHECK(unmet(view, "web").find(row.why) != std::string::npos);
  }
}

TEST_CASE("wishes: of two services on one host only the younger moves") {
  PlacementView view = stable_cluster(2);
  view.services = {wishing("dns1", 1, "", "dns2"), wishing("dns2", 1, "")};
  view.seats = {seat(view.services[0], 1, 1), seat(view.services[1], 1, 1)};
  view.seats[1].created = WallTime{1};
  CHECK(moves_of(view) ==
        std::vector<Move>{{{"dns2", 1, {}}, node_id(1), node_id(2), MoveCause::kApart}});
  PlacementView misspelt = view;
  misspelt.services[0].spec.apart = {"dsn2"};
  CHECK(unmet(misspelt, "dns1").starts_with("io.kith.apart=dsn2 has no effect: no service"));
  PlacementView parted = view;
  parted.seats[1].node = node_id(2);
  CHECK(would_move_back(parted, {"dns1", 1, {}}, node_id(2)));
  view.nodes[1].availability = Availability::kDrain;
  CHECK(unmet(view, "dns2") ==
        "io.kith.apart is not met, since n1 also runs dns1: it cannot use n2 (drained)");
}

TEST_CASE("wishes: neither load nor a user's move takes a task from its preferred host") {
  PlacementView view = stable_cluster(2);
  view.services = {wishing("web", 4, "node.hostname==n1")};
  settle(view, assign(view));
  invite_all(view);
  CHECK(rebalance(view, assign(view), {100, 100, true}).empty());
  CHECK(would_move_back(view, {"web", 1, {}}, node_id(2)));
}

TEST_CASE("wishes: they leave no task pending, and the moves that they cause come to an end") {
  size_t for_wishes = 0;
  for (uint64_t seed = 1; seed <= 1000; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    PlacementView view = random_view(rng);
    PlacementView plain = view;
    draw_wishes(view, rng);
    // With several services, any other order of hosts may use up the last room differently.
    PlacementView roomy = view;
    for (PlacementView* one : {&plain, &roomy})
      for (ServiceDoc& doc : one->services) {
        doc.spec.reservations = {};
        doc.spec.ports.clear();
      }
    CHECK(waiting(assign(roomy)) == waiting(assign(plain)));

    settle(view, assign(view));
    for (NodeView& node : view.nodes) node.stable = 1;
    for (ServiceDoc& doc : view.services) doc.spec.prefer = doc.spec.apart = {};
    draw_wishes(view, rng);
    invite_all(view);
    for (size_t step = 0;; ++step) {
      REQUIRE(step < 500);
      settle(view, assign(view));
      const Assignment now = assign(view);
      const auto moves = rebalance(view, now, {1, 1});
      if (moves.empty()) break;
      const Potential before = potential(view, now);
      for_wishes += moves[0].cause >= MoveCause::kPreferred ? 1 : 0;
      carry_out(view, moves[0]);
      if (waiting(now) == 0) CHECK(potential(view, assign(view)) < before);
    }
  }
  CHECK(for_wishes > 500);
}

}  // namespace kith::test::wishes_test
