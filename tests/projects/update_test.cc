// The decisions of an update, with a scripted Docker and virtual time.

#include "projects/operations/runner.h"
#include "projects/operations/update_json.h"
#include "projects/operations/update_plan.h"
#include "projects/update_log.h"
#include "projects/update_schedule.h"
#include "protected_home.h"
#include "state/points_json.h"

namespace kith::update_test {

using namespace std::chrono_literals;
using namespace unit_status_test;
using Job = op::UpdateWork::Job;
using State = Operation::State;

/// `mail` has the service `app`, which gets a new image, and `backup`, which does not.
struct Updating : Home {
  Updating() {
    unit->projects["mail"].folder = "/srv/mail";
    unit->projects["mail"].ports = {{"tcp", 80}};
  }

  [[nodiscard]] Operation planned(UpdateOrder asked = {}) const {
    asked.member = "mail";
    const ClusterView seen = view();
    auto out = plan_update(project_named(seen, unit->name), asked, seen);
    REQUIRE_MESSAGE(out, (out ? "" : out.error().message));
    return *op::accept(*out, kNas, "nas", now.wall);
  }

  Result<std::string> work(const op::UpdateWork& asked) {
    jobs.push_back(asked.job);
    if (asked.job == Job::kPull)
      return json_text(PulledImages{{{"app", 1}, {"backup", 1}},
                                    {},
                                    {"app old", "backup same"},
                                    {{"app:1", "new"}},
                                    {now.wall.ms - 3'600'000}});
    if (asked.job == Job::kSnapshot)
      return has_repository ? Result<std::string>("5e1f") : fail("snapshots are off");
    if (asked.job == Job::kUp) started = now.mono, is_new = true;
    if (asked.job == Job::kRestore) {
      restored_after = now.mono - started, is_new = false;
      restores
          .emplace_back(Operation{.project = unit->name,
                                  .kind = Operation::Kind::kRestore,
                                  .state = State::kFinished,
                                  .started = now.wall})
          .restore = {
          .record = {.project = unit->name, .snapshot = asked.order.snapshot, .member = "mail"},
          .defined = true};
    }
    WatchedProject found{{{"mail-app-1", "app", is_new ? "new" : "old", true, false, "", 0, 0, 1},
                          {"mail-backup-1", "backup", "same", true, false, "", 0, 0, 1}}};
    if (is_new) behave(found, now.mono - started);
    return asked.job == Job::kLook || asked.job == Job::kReadLog ? json_text(found) : "";
  }

  Result<std::string> answer_to(const op::Action& action) {
    if (const auto* asked = std::get_if<op::UpdateWork>(&action)) return work(*asked);
    if (std::holds_alternative<op::RequestPoint>(action))
      return has_points ? Result<std::string>(
                              json_text(PointAnswer{{{.items = mail().items, .times = {7}}}}))
                        : fail("points are off");
    return is_new && now.mono - started >= silent_after ? "0" : "3";
  }

  /// Until it has ended, or has stored that step.
  Operation run(const Operation& from, bool resumed = false, const std::string& until = {}) {
    op::Runner runner(from, resumed, now.mono);
    while (runner.record().active() && runner.record().step != until) {
      const Duration wait = std::max<Duration>(runner.next_deadline() - now.mono, 1ms);
      now = {now.mono + wait, {now.wall.ms + wait / 1ms}};
      ClusterView seen = view();
      seen.operations.all = restores;
      const op::Runner::Order order = runner.advance(seen);
      if (std::holds_alternative<op::Runner::Store>(order)) runner.stored(true, now.mono);
      if (const auto* action = std::get_if<op::Action>(&order))
        runner.answered(answer_to(*action), now.mono);
    }
    return runner.record();
  }

  std::function<void(WatchedProject&, Duration)> behave = [](WatchedProject&, Duration) {};
  Duration silent_after = 1h;
  bool has_points = true;
  bool has_repository = true;
  bool is_new = false;
  Instant started;
  std::optional<Duration> restored_after;
  std::vector<Job> jobs;
  std::vector<Operation> restores;
};

TEST_CASE_FIXTURE(Updating, "update: a slow migration and a backup that ends are no failures") {
  behave = [](WatchedProject& found, Duration age) {
    found.containers[0].health = age < 200s ? "unhealthy" : "healthy";
    found.containers[1].restarting = age % 30s < 5s;
  };
  const Operation ended = run(planned());
  CHECK(ended.state == State::kFinished);
  CHECK(now.mono - started >= 320s);
  CHECK(!restored_after);
  CHECK(ended.update.rejected == std::set<std::string>{"new"});
  CHECK(operation_from_json(to_json(ended)) == ended);
}

TEST_CASE_FIXTURE(Updating, "update: a restart of Docker, a job and a rare health check are none") {
  behave = [](WatchedProject& found, Duration age) {
    WatchedContainer& app = found.containers[0];
    app.health = "starting";
    app.restarting = age % 13s < 5s;
    if (age < 330s || age > 350s) return;
    app.runs = app.restarting = false;
    app.exit_code = 128;
    app.started_ms = age < 333s ? 1 : 0;
  };
  CHECK(run(planned()).state == State::kFinished);
  CHECK(!restored_after);
}

TEST_CASE_FIXTURE(Updating,
                  "update: a stop that an earlier agent has begun ends before the start") {
  const Operation stored = run(planned(), false, "stop");
  jobs.clear();
  CHECK(run(stored, true).state == State::kUndone);
  CHECK(std::vector(jobs.begin(), jobs.begin() + 2) == std::vector{Job::kStop, Job::kGiveBack});
}

TEST_CASE_FIXTURE(Updating, "update: each kind of failure is undone in its own time") {
  Duration expected{};
  const auto crashes_at = [&](Duration time) {
    behave = [time](WatchedProject& found, Duration age) {
      found.containers[0].restarting = age >= time;
      found.containers[0].exit_code = found.containers[0].restarts = age >= time ? 3 : 0;
    };
  };
  SUBCASE("it keeps crashing") {
    crashes_at(0s), expected = 60s;
  }
  SUBCASE("it crashes after a minute and a half") {
    crashes_at(expected = 90s);
  }
  SUBCASE("it keeps printing its usage") {
    behave = [](WatchedProject& found, Duration) {
      found.containers[0].restarting = true;
      found.containers[0].restarts = 9;
    };
    expected = 60s;
  }
  SUBCASE("it never answers") {
    silent_after = 0s, expected = 300s;
  }
  SUBCASE("it falls silent just before the end of the watch") {
    silent_after = 119s, expected = 149s;
  }
  const Operation ended = run(planned());
  CHECK(ended.rolled_back());
  REQUIRE(restored_after);
  CHECK(*restored_after >= expected);
  CHECK(*restored_after < expected + 5s);
  CHECK(std::ranges::count(jobs, Job::kRestore) == 1);
  CHECK(std::ranges::find(jobs, Job::kRestore) < std::ranges::find(jobs, Job::kGiveBack));
}

TEST_CASE_FIXTURE(Updating, "update: a stop by the owner reverts nothing") {
  behave = [](WatchedProject& found, Duration age) {
    found.containers[0].runs = age < 30s;
    found.stopped = age < 30s ? "" : "mail-app-1";
  };
  CHECK(run(planned()).state == State::kInterrupted);
  CHECK(!restored_after);
}

TEST_CASE_FIXTURE(Updating,
                  "update: after a restart, data is restored only if the new version exists") {
  const Operation stored = run(planned(), false, "up");
  SUBCASE("Compose had not begun") {
    is_new = false;
  }
  SUBCASE("it had") {
    is_new = true;
  }
  const bool had_begun = is_new;
  CHECK(run(stored, true).state == State::kUndone);
  CHECK(restored_after.has_value() == had_begun);
}

TEST_CASE_FIXTURE(Updating, "update: a watch that was held up for hours reverts nothing") {
  const Operation stored = run(planned(), false, "watch");
  silent_after = 0s;
  now.wall.ms += 3 * 3'600'000;
  CHECK(run(stored, true).state == State::kFailed);
  CHECK(!restored_after);
}

TEST_CASE_FIXTURE(Updating, "update: one whose project was left does not refuse the way back") {
  Operations known{.all = {run(planned(), false, "watch")}, .reachable = {kNas}};
  known.all.front().id = "u1";
  CHECK(!known.check(Activity::kMove, unit->name));
  serve_on(kNuc, kNas);
  make_mail(Fate::kLeft);
  ClusterView seen = view();
  CHECK(!take_over_update(known.all.front(), seen));
  seen.self = kNas;
  seen.operations.reachable = {kNas};
  op::Runner runner(known.all.front(), true, now.mono);
  known.all = {std::get<op::Runner::Store>(runner.advance(seen)).record};
  CHECK(known.all.front().active());
  CHECK(known.check(Activity::kMove, unit->name));
}

TEST_CASE_FIXTURE(Updating, "update: without a point it takes a snapshot, or needs consent") {
  has_points = false;
  silent_after = 0s;
  const Operation undone = run(planned());
  CHECK(undone.rolled_back());
  CHECK(restores.at(0).restore.record.snapshot == "5e1f");
  CHECK(std::vector(jobs.begin(), jobs.begin() + 6) == std::vector{Job::kPull, Job::kSnapshot,
                                                                   Job::kRehearse, Job::kStop,
                                                                   Job::kSnapshot, Job::kUp});

  has_repository = false;
  jobs.clear();
  const Operation refused = run(planned());
  CHECK(refused.update.awaits_consent);
  CHECK(refused.error ==
        Contains("points are off, and no snapshot has its data: snapshots are off"));
  CHECK(jobs == std::vector{Job::kPull, Job::kSnapshot});

  CHECK(run(planned({.without_backup = true})).state == State::kFailed);
  CHECK(std::ranges::count(jobs, Job::kGiveBack) == 0);
  CHECK(is_new);
}

TEST_CASE_FIXTURE(Updating, "update: a young image waits, and stops nothing") {
  const Operation ended = run(planned({.min_age = 2h}));
  CHECK(ended.notes.at(0) == Contains("mail waits"));
  CHECK(jobs == std::vector{Job::kPull});
  CHECK(run(planned({.min_age = 30min})).update.point == 7);
}

TEST_CASE_FIXTURE(Updating, "update: the log has each ended one once") {
  ClusterView seen = view();
  seen.operations.all = {run(planned())};
  const auto log = extended_update_log({}, seen);
  REQUIRE(log);
  const std::vector<ActionRecord> logs = {{kUpdateLogAction, kNas, *log}};
  CHECK(!extended_update_log(logs, seen));
  CHECK(Json::parse(update_history_json(logs)).at(0)["images"] == Json{{"app:1", "new"}});
}

TEST_CASE_FIXTURE(Updating,
                  "update: a schedule is due once, on the primary, unless it is hours late") {
  // It is 08:00 UTC.
  UpdateSchedules schedules = {{"*", {"*", "0 7 * * *"}}, {"wiki", {"wiki"}}};
  schedules["*"].set = {now.wall.ms - 5 * 86'400'000};
  const auto listed = [&](const std::vector<ActionRecord>& runs = {}, const NodeId& on = kNas) {
    ClusterView seen = view();
    seen.self = on;
    const auto all = scheduled_updates(schedules, runs, seen, {});
    REQUIRE(all.size() == 1);
    return all.front();
  };
  const WallTime due{now.wall.ms - 3'600'000};
  CHECK(listed().due == due);
  CHECK(!listed({}, kNuc).due);
  CHECK(!listed({{"update-run/mail", kNuc, to_json(UpdateRun{due})}}).due);
  schedules["nas"] = {.name = "nas", .cron = "0 4 * * *", .set = schedules["*"].set};
  CHECK(!listed().due);
  CHECK(listed().next.ms == now.wall.ms + 20 * 3'600'000);
  schedules["nas"].cron = "default";
  CHECK(listed().due == due);
}

}  // namespace kith::update_test
