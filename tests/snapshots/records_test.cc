#include "snapshots/records.h"

#include <doctest/doctest.h>

namespace kith::records_test {
namespace {

constexpr int64_t kHour = 3'600'000;
constexpr int64_t kMidnight = 1'798'761'600'000;

/// A cluster with one project, which was set up at midnight for 03:00.
struct History {
  WallTime now{kMidnight};
  std::string repository = "repo";
  std::vector<ActionRecord> records;

  History() { control(SnapshotControl::State::kActive); }

  [[nodiscard]] SnapshotLog log() const {
    return {records, repository, Schedule::parse("0 3 * * *", "", {}).value(), {{"blog", {}}}, now};
  }
  void control(SnapshotControl::State state) {
    records.push_back(
        {kControlAction,
         {},
         to_json(SnapshotControl{records.size() + 1, "repo", state, "s", {kMidnight}})});
  }
  void write(const SnapshotRecord& record) {
    records.push_back({"snapshot/blog", {}, to_json(record)});
  }
  void succeed() { write(log().succeeded("blog", {"id", now}, true)); }
  void fail_once() { write(log().failed("blog", {{}, "full"}, "")); }
  void perform(Upkeep step, const Result<bool>& outcome) {
    REQUIRE(log().due_upkeep() == step);
    records.push_back({kUpkeepAction, {}, to_json(log().after(step, outcome))});
  }
  void at_hour(int64_t hour) { now.ms = kMidnight + hour * kHour; }
  [[nodiscard]] int64_t wait() const { return log().next("blog").ms - now.ms; }
  [[nodiscard]] std::string faults() const {
    std::string out;
    for (const Symptom& one : log().symptoms()) out += one.code;
    return out;
  }
};

TEST_CASE_FIXTURE(History, "records: a failure is retried ever later, until one snapshot is good") {
  CHECK(wait() == 3 * kHour);
  at_hour(3);
  for (const int64_t seconds : {30, 120, 480, 1920, 3600, 3600}) {
    fail_once();
    CHECK(faults() == "snapshot_failed");
    CHECK(wait() == seconds * 1000);
    now.ms += wait();
  }
  at_hour(24 * 5);
  succeed();
  CHECK(faults().empty());
  CHECK(wait() == 3 * kHour);
}

TEST_CASE_FIXTURE(History, "records: silence is a fault, also while paused") {
  at_hour(14);
  CHECK(faults().empty());
  at_hour(15);
  CHECK(faults() == "snapshot_overdue");
  control(SnapshotControl::State::kPaused);
  CHECK(faults() == "snapshots_paused");
  CHECK(log().next("blog") == WallTime{});
}

TEST_CASE_FIXTURE(History, "records: a setting that this cluster has not confirmed takes nothing") {
  succeed();
  SUBCASE("from a backup") {
    records.clear();
  }
  SUBCASE("of another repository") {
    repository = "other";
  }
  CHECK(faults() == "snapshots_paused");
  CHECK(log().next("blog") == WallTime{});
  CHECK(log().record("blog").good.id.empty());
  CHECK(log().due_upkeep() == Upkeep::kNothing);
}

TEST_CASE_FIXTURE(History,
                  "records: neither a wrong clock nor a partition hides the last good one") {
  at_hour(24 * 999);
  succeed();
  at_hour(3);
  CHECK(wait() == 0);
  succeed();
  CHECK(wait() == 24 * kHour);
  at_hour(27);
  const SnapshotRecord other_side = log().succeeded("blog", {"theirs", now}, true);
  fail_once();
  fail_once();
  write(other_side);
  CHECK(log().record("blog").good.id == "theirs");
}

TEST_CASE_FIXTURE(History,
                  "records: upkeep follows a success, and removes nothing after a failed check") {
  at_hour(3);
  fail_once();
  CHECK(log().due_upkeep() == Upkeep::kNothing);
  succeed();
  perform(Upkeep::kForget, fail(ErrorCode::kConflict, "locked"));
  CHECK(faults().empty());
  at_hour(4);
  perform(Upkeep::kForget, true);
  perform(Upkeep::kPrune, false);
  perform(Upkeep::kCheck, false);
  CHECK(log().due_upkeep() == Upkeep::kNothing);
  at_hour(24 * 8);
  CHECK(log().due_upkeep() == Upkeep::kNothing);
  succeed();
  perform(Upkeep::kForget, false);
  perform(Upkeep::kCheck, fail("damaged"));
  CHECK(faults() == "snapshot_check_failed");
  at_hour(24 * 9);
  succeed();
  perform(Upkeep::kCheck, false);
  CHECK(faults().empty());
  CHECK(log().upkeep().checks == 2);
  CHECK(log().due_upkeep() == Upkeep::kForget);
}

TEST_CASE_FIXTURE(History, "records: a postponed expiry is no fault, and ends unless renewed") {
  const auto postpone = [this] {
    const auto record = log().postponed("old");
    if (record) records.push_back({kUpkeepAction, {}, to_json(*record)});
    return record.has_value();
  };
  at_hour(3);
  succeed();
  CHECK(postpone());
  perform(Upkeep::kCheck, false);
  CHECK_FALSE(postpone());
  for (const int64_t hour : {4, 6}) {
    at_hour(hour);
    CHECK(log().due_upkeep() == Upkeep::kNothing);
    CHECK(postpone());
  }
  control(SnapshotControl::State::kActive);
  CHECK(postpone());
  CHECK(log().due_upkeep() == Upkeep::kNothing);
  CHECK(faults().empty());

  at_hour(9);
  perform(Upkeep::kForget, fail(ErrorCode::kConflict, "locked"));
  CHECK(faults().empty());
  now.ms += 30'000;
  perform(Upkeep::kForget, true);
}

TEST_CASE_FIXTURE(History, "records: a new setting makes room in a full repository") {
  at_hour(3);
  succeed();
  perform(Upkeep::kForget, true);
  perform(Upkeep::kPrune, false);
  control(SnapshotControl::State::kActive);
  fail_once();
  perform(Upkeep::kForget, true);
  perform(Upkeep::kPrune, false);
}

TEST_CASE_FIXTURE(History,
                  "records: gaps and a missing check are faults, and a long pause is not retried") {
  at_hour(3);
  write(log().failed("blog", {ErrorCode::kRefused, "it would pause too long"}, ""));
  CHECK(wait() == 24 * kHour);
  write(log().succeeded("blog", {"id", now, {"a volume"}, true}, true));
  CHECK(faults() == "snapshot_has_gaps");
  at_hour(24 * 15);
  succeed();
  CHECK(faults() == "snapshot_check_overdue");
}

TEST_CASE_FIXTURE(History, "records: a snapshot is verified after a day, and then weekly") {
  const auto store = [&](const VerifyRecord& record) {
    records.push_back({"snapshots/verify/blog", {}, to_json(record)});
  };
  at_hour(3);
  succeed();
  CHECK(log().due_verification().empty());
  at_hour(24);
  REQUIRE(log().due_verification() == "blog");
  store(log().unverified("blog", "id", {{}, "an attribute was refused"}));
  CHECK(faults() == "snapshot_verify_failed");
  CHECK(log().due_verification().empty());
  at_hour(36);
  REQUIRE(log().due_verification() == "blog");
  store(log().verified("blog", {"id", now}, {}, 0));
  succeed();
  CHECK(faults().empty());
  at_hour(36 + 7 * 24 - 1);
  CHECK(log().due_verification().empty());
  at_hour(36 + 7 * 24);
  CHECK(log().due_verification() == "blog");
}

TEST_CASE_FIXTURE(History, "records: damage is a fault until the last snapshot is known whole") {
  const auto store = [&](const VerifyRecord& record) {
    records.push_back({"snapshots/verify/blog", {}, to_json(record)});
  };
  const VerifiedShare sample{.snapshot = "id", .at = now, .files = 1, .total_files = 9};
  at_hour(3);
  succeed();
  store(log().damaged("blog", {"older", {"/volumes/db/a"}}));
  succeed();
  CHECK(log().due_upkeep() == Upkeep::kCheck);
  CHECK(log().due_verification() == "blog");
  store(log().verified("blog", {"older"}, {}, 0));
  store(log().verified("blog", sample, {"/volumes/db/b"}, 0));
  CHECK(faults() == "snapshot_damaged");
  CHECK(log().due_verification().empty());
  store(log().verified("blog", sample, {"/volumes/db/a"}, 0));
  CHECK(faults().empty());
  store(log().damaged("blog", {"id"}));
  store(log().verified("blog", sample, {"/volumes/db/a"}, 0));
  CHECK(faults() == "snapshot_damaged");
  store(log().verified("blog", {.snapshot = "id", .files = 9, .total_files = 9}, {}, 0));
  CHECK(faults().empty());
  CHECK(log().due_upkeep() == Upkeep::kForget);
}

}  // namespace
}  // namespace kith::records_test
