#include "placement/priority.h"

#include <doctest/doctest.h>

#include "placement/explain.h"
#include "placement/placer.h"
#include "random_view.h"

namespace kith::test::priority_test {
namespace {

/// A node has 8 GiB.
ServiceDoc ranked(const std::string& name, int32_t priority, int64_t gib, uint32_t replicas = 1) {
  ServiceDoc doc = service(name, replicas);
  doc.spec.priority = priority;
  doc.spec.reservations.memory_bytes = gib << 30;
  doc.spec.rebalanced = false;
  return doc;
}

void run_on(PlacementView& view, const ServiceDoc& doc, uint32_t host) {
  view.services.push_back(doc);
  view.seats.push_back(seat(doc, 1, host));
  put_in_order(view);
}

void add(PlacementView& view, const ServiceDoc& doc) {
  view.services.push_back(doc);
  put_in_order(view);
}

/// `low.1>high`, with the services arriving in the given order.
std::string displaced(const std::vector<ServiceDoc>& services) {
  std::vector<Occupant> occupants;
  for (const ServiceDoc& doc : services)
    occupants.emplace_back(SlotKey{doc.name, 1, {}}, doc, 1, WallTime{std::ssize(occupants)});
  std::string out;
  for (const auto& [slot, rival] : displaced_on(node(1), occupants, Priorities(services)))
    out += (out.empty() ? "" : " ") + slot.text() + ">" + rival;
  return out;
}

std::string error_of(const PlacementView& view, const std::string& name) {
  return explain(view, Ring(view), assign(view), {name, 1, {}})->error;
}

TEST_CASE("priority: the least important tasks stop, and no more than needed") {
  CHECK(displaced({ranked("a", 0, 4), ranked("b", -1, 4), ranked("db", 5, 4)}) == "b.1>db");
  CHECK(displaced({ranked("a", 0, 4), ranked("b", 0, 4), ranked("db", 5, 4)}) == "b.1>db");
  CHECK(displaced({ranked("a", 0, 6), ranked("b", -1, 2), ranked("db", 5, 4)}) == "a.1>db");
  CHECK(displaced({ranked("a", 0, 4), ranked("db", 5, 4)}).empty());
}

TEST_CASE("priority: equals never displace each other, and nothing stops for what needs no room") {
  CHECK(displaced({ranked("a", 1, 6), ranked("b", 1, 6), ranked("tiny", 9, 0)}).empty());
  CHECK(displaced({ranked("a", 1, 6), ranked("b", 1, 6), ranked("small", 9, 1)}).empty());
}

TEST_CASE("priority: an update stops nothing while the old task runs") {
  ServiceDoc db = ranked("db", 5, 8);
  CHECK(displaced({ranked("a", 0, 4), db}) == "a.1>db");
  db.generation = 2;
  db.previous_json = R"({"Name": "db", "TaskTemplate": {"ContainerSpec": {"Image": "db"},
                         "Resources": {"Reservations": {"MemoryBytes": 1073741824}}}})";
  CHECK(displaced({ranked("a", 0, 4), db}).empty());
}

TEST_CASE("priority: a job runs to its end") {
  ServiceDoc job = ranked("backup", -5, 6);
  job.spec.mode = ServiceMode::kReplicatedJob;
  CHECK(displaced({job, ranked("db", 5, 4)}).empty());
}

TEST_CASE("priority: what a service depends on is as important as it is") {
  ServiceDoc app = ranked("app", 10, 4);
  app.spec.dependencies = {{"db"}};
  CHECK(displaced({ranked("db", 0, 4), ranked("other", 5, 4), app}) == "other.1>app");
}

TEST_CASE("priority: a slot takes free room first, and else that of the least important task") {
  PlacementView view = cluster(3);
  run_on(view, ranked("a", 0, 8), 1);
  run_on(view, ranked("b", -1, 8), 2);
  add(view, ranked("db", 5, 4));
  CHECK(target(assign(view), "db", 1) == node_id(3));
  run_on(view, ranked("c", 5, 8), 3);
  CHECK(target(assign(view), "db", 1) == node_id(2));
  CHECK(target(assign(view), "b", 1) == node_id(2));  // until db starts

  view.refusals.push_back({{"db", 1, {}}, node_id(2), 1, "no such image"});
  CHECK(target(assign(view), "db", 1) == node_id(1));
}

TEST_CASE("priority: a waiting slot names the more important service") {
  PlacementView view = cluster(1);
  run_on(view, ranked("db", 5, 6), 1);
  add(view, ranked("wiki", 0, 4));
  CHECK(error_of(view, "wiki") ==
        "no suitable node (n1: no room beside db, which is more important)");
}

TEST_CASE("priority: a displaced slot waits for its anonymous volumes") {
  PlacementView view = cluster(2);
  run_on(view, ranked("db", 5, 6), 1);
  ServiceDoc cache = ranked("cache", 0, 4);
  cache.spec.storage.kept[1] = node_id(1);
  add(view, cache);
  CHECK(error_of(view, "cache")
            .starts_with("waits for n1, which has its anonymous volumes: no room beside db"));
}

TEST_CASE("priority: a task without data moves to a stable host for one that cannot move") {
  PlacementView view = cluster(2);
  run_on(view, ranked("proxy", 5, 6), 1);
  ServiceDoc wiki = ranked("wiki", 0, 4);
  wiki.spec.failover = Failover::kPinned;
  wiki.homes[1] = node_id(1);
  add(view, wiki);
  CHECK(rebalance(view, assign(view)).empty());
  view.nodes[1].stable = 1;
  const std::vector<Move> moves = rebalance(view, assign(view));
  REQUIRE(moves ==
          std::vector<Move>{{{"proxy", 1, {}}, node_id(1), node_id(2), MoveCause::kMakesRoom}});
  carry_out(view, moves[0]);
  CHECK(target(assign(view), "wiki", 1) == node_id(1));
}

TEST_CASE("priority: in random clusters, it only gives targets to slots that would wait") {
  size_t gained = 0;
  for (uint64_t seed = 0; seed < 2000; ++seed) {
    Rng rng(seed);
    const PlacementView plain = random_view(rng);
    PlacementView view = plain;
    Placer placer(plain);
    (void)placer.assignment();
    for (ServiceDoc& doc : view.services) {
      doc.spec.priority = static_cast<int32_t>(rng.below(4)) - 1;
      placer.set_service(doc);
      (void)placer.assignment();
    }
    const Assignment before = assign(plain);
    const Assignment after = assign(view);
    INFO(seed);
    for (const auto& [name, targets] : after.services)
      for (const SlotTarget& slot : targets.slots) {
        const NodeId was = before.find(slot.slot)->target;
        REQUIRE((was.none() || was == slot.target));
        REQUIRE(placer.assignment().find(slot.slot)->target == slot.target);
        gained += was != slot.target ? 1 : 0;
      }
  }
  CHECK(gained > 100);
}

TEST_CASE("devices: a host that lacks the device gets a task only if all do") {
  PlacementView view = cluster(3);
  ServiceDoc films = service("films", 3);
  films.spec.uses_devices = true;
  add(view, films);
  for (const uint32_t host : {0, 2})
    view.nodes[host].lacks_device["films"] = {{}, {}, 0, "it lacks the card"};
  CHECK(on_node(assign(view), "films", 2) == 3);
  view.nodes[1].lacks_device = view.nodes[0].lacks_device;
  CHECK(error_of(view, "films").ends_with("it lacks the card"));
}

}  // namespace
}  // namespace kith::test::priority_test
