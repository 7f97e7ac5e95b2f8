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
  fitness.probe_sent(begun, 0);
  fitness.probe_ended(&failed, begun);
  CHECK(stage_after(Fitness::kPatienceWhileHeld) == Unfit::Stage::kWatching);
  CHECK_FALSE(fitness.probe_due(begun));
  fitness.set_held(true, begun);
  CHECK(fitness.probe_due(begun));
  CHECK(stage_after(Fitness::kPatienceWhileHeld) == Unfit::Stage::kGivenUp);
  fitness.set_held(false, begun);  // its tasks have stopped
  CHECK(stage_after(Fitness::kPatienceWhileHeld) == Unfit::Stage::kGivenUp);
}

TEST_CASE("fitness: the patience with a part on a hung disk counts from when that hung") {
  using std::chrono::seconds;
  const StorageItem uploads{.name = "uploads"};
  CopySet set;
  set.members = {SlotKey{}};
  set.primary.key[0] = 1;
  set.fates = {{.items = {uploads}, .projects = {"shop"}}, {.items = {}, .projects = {"wiki"}}};
  const Instant begun = Instant{} + std::chrono::hours(1);
  const CopyJobEnd sound;
  const CopyJobEnd hangs{.error = {}, .failed = {{uploads, "the disk hangs"}}};
  Fitness fitness;
  const auto unfit_after = [&](Duration time) {
    fitness.update(set, {.self = set.primary, .cannot_start = {}, .runs = true, .lost = "hangs"},
                   begun + time);
    return fitness.unfit().value();
  };
  fitness.probe_sent(begun, 0);
  fitness.probe_ended(&sound, begun);
  fitness.probe_sent(begun + seconds(4), 0);
  fitness.probe_sent(begun + seconds(19), 0);
  fitness.probe_ended(&hangs, begun + seconds(19));
  const Unfit first = unfit_after(seconds(20));
  CHECK(first.failed == std::vector<std::string>{"shop"});
  CHECK(first.unnoticed_ms == 18'000);
  CHECK(unfit_after(seconds(33)) == first);
  CHECK(unfit_after(seconds(34)).stage == Unfit::Stage::kGivenUp);
}

TEST_CASE("fitness: disks are probed more often while there are writes") {
  const Instant begun = Instant{} + std::chrono::hours(1);
  Fitness fitness;
  fitness.probe_sent(begun, 4096);
  CHECK(fitness.next_probe(begun) == begun + Fitness::kProbeBusyEvery);
  fitness.probe_sent(begun, 4096);
  CHECK(fitness.next_probe(begun) == begun + Fitness::kProbeEvery);
}

}  // namespace kith::fitness_test
