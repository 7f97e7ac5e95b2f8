#include "engine/rollout.h"

#include <doctest/doctest.h>

using namespace kith;

namespace rollout_test {
namespace {

NodeId node(uint8_t n) {
  NodeId id;
  id.key[0] = n;
  return id;
}
SlotKey slot(uint32_t index) {
  return {"web", index, {}};
}

// `web` of four slots, two at a time, in the middle of an update.
struct Rolling {
  ServiceDoc doc;
  RolloutDoc known;
  std::set<NodeId> nodes;

  Rolling() {
    doc.id = "web-1";
    doc.name = "web";
    doc.generation = 2;
    doc.previous_generation = 1;
    doc.previous_json = "{}";
    doc.rollout = {Stamp{7}, node(1), 0};
    doc.spec.replicas = 4;
    doc.spec.update.parallelism = 2;
    known.id = doc.rollout;
  }
  void stable(std::initializer_list<uint32_t> indexes) {
    for (const uint32_t i : indexes) known.stable.add(slot(i));
  }
  void failed(std::initializer_list<uint32_t> indexes) {
    for (const uint32_t i : indexes) known.failed.add(slot(i));
  }
  [[nodiscard]] bool open(uint32_t index) const {
    return slot_open(doc, &known, slot(index), nodes);
  }
  [[nodiscard]] std::string state() const {
    return std::string(to_string(rollout_state(doc, &known, nodes)));
  }
};

}  // namespace

TEST_CASE("rollout: a batch opens when every earlier slot was stable or failed within bounds") {
  Rolling r;
  CHECK((r.open(1) && r.open(2)));
  CHECK_FALSE(r.open(3));
  CHECK_FALSE(r.open(5));  // scaled away
  CHECK(slot_open(r.doc, nullptr, slot(2), r.nodes));
  CHECK_FALSE(slot_open(r.doc, nullptr, slot(3), r.nodes));
  r.stable({1});
  CHECK_FALSE(r.open(3));
  r.stable({2});
  CHECK((r.open(3) && r.open(4)));
  r.doc.rollout = {};
  CHECK(r.open(99));
}

TEST_CASE("rollout: what failed of slots that were scaled away does not count") {
  Rolling r;
  r.doc.spec.update.max_failure_ppm = 300'000;
  r.doc.spec.replicas = 10;
  r.stable({1, 2, 3, 4, 5, 6});
  r.failed({7, 8});
  CHECK(r.state() == "updating");
  r.doc.spec.replicas = 5;
  CHECK(r.state() == "completed");
}

TEST_CASE("rollout: failures shut what is not stable yet, tolerated ones do not") {
  Rolling r;
  r.stable({1});
  r.failed({2});
  CHECK(r.open(1));
  CHECK_FALSE(r.open(2));
  CHECK_FALSE(r.open(3));
  CHECK(r.state() == "paused");
  r.doc.spec.update.max_failure_ppm = 250'000;
  CHECK((r.open(2) && r.open(3)));
  CHECK(r.state() == "updating");
  r.stable({3, 4});
  CHECK(r.state() == "completed");
  r.failed({1});
  CHECK(r.state() == "paused");  // two of four
  r.doc.spec.update.on_failure = FailureAction::kContinue;
  CHECK(r.state() == "completed");
}

TEST_CASE("rollout: what ended stays so, whatever comes later") {
  Rolling r;
  r.known.ended = true;
  r.failed({1, 2});
  r.doc.spec.replicas = 9;
  CHECK(r.open(9));
  CHECK(r.state() == "completed");
  CHECK(rollout_over(r.doc, &r.known, r.nodes));
}

TEST_CASE("rollout: of an earlier one nothing counts") {
  Rolling r;
  r.stable({1, 2, 3, 4});
  CHECK(r.state() == "completed");
  r.doc.rollout.step = 1;
  CHECK(r.state() == "updating");
  CHECK_FALSE(r.open(3));
}

TEST_CASE("rollout: an automatic rollback goes by its own terms, and pauses for good") {
  Rolling r;
  r.doc.spec.update.on_failure = FailureAction::kRollback;
  r.failed({1});
  CHECK(r.state() == "updating");  // about to be rolled back
  CHECK(too_many_failed(r.doc, &r.known, r.nodes));
  r.doc.rolled_back = true;
  CHECK(r.state() == "rollback_paused");
  r.known.failed = {};
  r.doc.spec.rollback.parallelism = 3;
  CHECK(r.state() == "rollback_started");
  CHECK((r.open(3) && !r.open(4)));
  r.stable({1, 2, 3, 4});
  CHECK(r.state() == "rollback_completed");
}

TEST_CASE("rollout: parallelism 0 is all at once") {
  Rolling r;
  r.doc.spec.update.parallelism = 0;
  CHECK((r.open(1) && r.open(4)));
  CHECK(in_first_batch(r.doc, slot(4), r.nodes));
}

TEST_CASE("rollout: a global service goes node by node, among those that are there") {
  Rolling r;
  r.doc.spec.mode = ServiceMode::kGlobal;
  r.doc.spec.update.parallelism = 1;
  r.nodes = {node(1), node(2), node(3)};
  const auto at = [](uint8_t n) { return SlotKey{"web", 0, node(n)}; };
  const auto open = [&](uint8_t n) { return slot_open(r.doc, &r.known, at(n), r.nodes); };
  CHECK(open(1));
  CHECK_FALSE(open(2));
  r.known.stable.add(at(1));
  CHECK(open(2));
  CHECK_FALSE(open(3));
  r.nodes.erase(node(2));  // died
  CHECK(open(3));
  CHECK(is_first_slot(at(1), r.nodes));
  CHECK_FALSE(is_first_slot(at(3), r.nodes));
  r.known.stable.add(at(3));
  CHECK(rollout_over(r.doc, &r.known, r.nodes));
  CHECK_FALSE(rollout_over(r.doc, &r.known, {}));  // not known who has one
  r.known.ended = true;
  r.nodes.insert(node(4));
  CHECK(open(4));
  CHECK(rollout_over(r.doc, &r.known, r.nodes));
}

TEST_CASE("rollout: of a global service it was over before a host came, or still went on") {
  Rolling r;
  r.doc.spec.mode = ServiceMode::kGlobal;
  r.doc.spec.update.delay = std::chrono::seconds(10);
  r.doc.spec.progress_deadline = std::chrono::seconds(5);
  r.known.last = {50'000};
  const std::set<NodeId> others = {node(1), node(2)};
  const auto over = [&](int64_t came) { return over_before(r.doc, r.known, others, {came}); };
  r.known.stable.add({"web", 0, node(1)});
  CHECK_FALSE(over(70'000));
  r.known.stable.add({"web", 0, node(2)});
  CHECK(over(70'000));
  CHECK_FALSE(over(64'000));  // it may be its own turn that failed
  CHECK_FALSE(over_before(r.doc, r.known, {}, {70'000}));
  r.known.failed.add({"web", 0, node(3)});
  CHECK_FALSE(over(70'000));  // paused
}

TEST_CASE("rollout: a slot that is not open runs what was settled, in a rollback the rollback") {
  Rolling r;
  r.doc.spec_json = "new";
  r.doc.previous_json = "old";
  CHECK(settled_generation(r.doc) == 1);
  CHECK(spec_of(r.doc, 1) == "old");
  CHECK(spec_of(r.doc, 2) == "new");
  r.doc.rolled_back = true;
  CHECK(settled_generation(r.doc) == 2);
  r.doc.previous_json.clear();  // an automatic one has nothing before it
  CHECK(spec_of(r.doc, 1) == "new");
}

}  // namespace rollout_test
