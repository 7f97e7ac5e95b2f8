#include "node/copies/fitness.h"

#include <doctest/doctest.h>

namespace kith::fitness_test {

TEST_CASE("fitness: a lost disk is given up soon only while the copier holds back writes") {
  CopySet set;
  set.members = {SlotKey{}};
  set.primary.key[0] = 1;
  const Instant begun = Instant{} + std::chrono::hours(1);
  const CopyJobEnd failed{.error = "the disk has failed", .lasting = true};
  Fitness fitness;
  const auto stage_after = [&](Duration time) {
    fitness.update(set, {.self = set.primary, .cannot_start = {}, .runs = true}, begun + time);
    return fitness.unfit().value().stage;
  };
  fitness.probe_sent(begun);
  fitness.probe_ended(&failed, begun);
  CHECK(stage_after(Fitness::kPatienceWhileHeld) == Unfit::Stage::kWatching);
  CHECK_FALSE(fitness.probe_due(begun));
  fitness.set_held(true, begun);
  CHECK(fitness.probe_due(begun));
  CHECK(stage_after(Fitness::kPatienceWhileHeld) == Unfit::Stage::kGivenUp);
  fitness.set_held(false, begun);  // its tasks have stopped
  CHECK(stage_after(Fitness::kPatienceWhileHeld) == Unfit::Stage::kGivenUp);
}

}  // namespace kith::fitness_test
