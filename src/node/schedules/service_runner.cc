#include "node/schedules/service_runner.h"

#include <algorithm>
#include <cassert>
#include <csignal>
#include <utility>

#include "node/edits/edit_queue.h"
#include "node/schedules/run_turns.h"
#include "node/store/work.h"

namespace kith {
namespace {

/// For a claim to reach the other hosts.
constexpr Duration kClaimSpreads = std::chrono::seconds(2);
/// A host that boots before its network must not repeat what the others ran meanwhile.
constexpr Duration kRunsAfterBoot = std::chrono::seconds(30);
constexpr Duration kRunSaveRetry = std::chrono::seconds(5);
/// Docker starts no command in a container that is frozen for a round of copying or a checkpoint.
/// The waits between these attempts add up to a minute.
constexpr unsigned kMaxFalseStarts = 8;
constexpr int32_t kCommandNotFound = 127;
constexpr int32_t kRunKilled = 128 + SIGKILL;

}  // namespace

void ServiceRunner::load(std::shared_ptr<const ServiceDoc> service,
                         std::span<const ActionRecord> records) {
  assert(!service_ || service_->id == service->id);
  service_ = std::move(service);
  read_schedule();
  runs_ = service_runs(*service_, records);
  deadlines_.follow(ctx_, service_->spec, runs_);
  if (!saved() || attempt_) return;
  own_ = runs_.hosts[ctx_.self()];
  if (own_.active)
    attempt_ = {Stage::kAdopted, ctx_.now.mono + own_.active->time_left(ctx_.now.wall)};
}

void ServiceRunner::read_schedule() {
  auto read = service_schedule(service_->spec, ctx_.setup.zones);
  fault_ = read || service_->spec.schedule.cron.empty() ? "" : read.error().message;
  schedule_ = read ? std::optional(std::move(*read)) : std::nullopt;
}

std::string ServiceRunner::task_id() const {
  return own_.active && !own_.active->command ? own_.active->id : "";
}

bool ServiceRunner::reached(Instant time) {
  if (ctx_.now.mono < time) wake_ = std::min(wake_, time);
  return ctx_.now.mono >= time;
}

Instant ServiceRunner::step() {
  assert(own_.active.has_value() == attempt_.has_value());
  wake_ = ctx_.now.mono + kClockPoll;
  if (!schedule_) read_schedule();  // the zone may have been installed
  if (attempt_ && attempt_->stage == Stage::kAdopted && !attempt_->limited) limit_run();
  if (!own_.active)
    consider_claim();
  else if (const TaskRecord* task = own_task())
    tend_task(*task);
  else if (own_.active->outcome == RunOutcome::kClaimed)
    tend_claim();
  else if (own_.active->command)
    tend_command();
  else
    finish(RunOutcome::kInterrupted);
  save();
  return wake_;
}

// --- Claiming ----------------------------------------------------------------------------------

void ServiceRunner::consider_claim() {
  const Instant since = std::min(std::exchange(waits_since_, kNever), ctx_.now.mono);
  if (!schedule_ || !saved()) return;
  auto standing = schedule_->times.standing(runs_.handled(), ctx_.now.wall);
  wake_ = std::min(wake_, ctx_.now.mono + standing.wait);
  if (ctx_.peers->clock_skew().count() != 0) standing.due.reset();
  if (!standing.due && runs_.requested != runs_.count() + 1) return;
  const std::optional<Duration> turn = turn_to_run(ctx_, *service_);
  if (!turn || would_overlap(ctx_, *service_, runs_, deadlines_)) return;
  waits_since_ = since;
  const bool all_heard =
      std::ranges::count(ctx_.work.nodes(), Liveness::kDead, &NodeView::liveness) == 0;
  if (!reached(since + *turn) || (!all_heard && !reached(ctx_.life.started + kRunsAfterBoot)))
    return;
  waits_since_ = kNever;
  own_.active = {
      .number = runs_.count() + 1,
      .id = docker_id_from(as_bytes(ctx_.self().hex() + std::to_string(ctx_.rng.next()))),
      .due = standing.due.value_or(WallTime{}),
      .started = ctx_.now.wall,
      .timeout = schedule_->timeout,
      .command = !schedule_->command.empty(),
      .host = ctx_.self()};
  attempt_ = {Stage::kAnnouncing, kNever};
  saving_->wanted = true;
}

/// Nothing of the run exists yet, so it can still be left to another host.
void ServiceRunner::tend_claim() {
  const ScheduledRun& run = *own_.active;
  if (attempt_->stage == Stage::kAdopted || !schedule_ ||
      run.command == schedule_->command.empty() || claim_lost(run, runs_) ||
      !turn_to_run(ctx_, *service_))
    return release();
  if (reached(attempt_->deadline)) return finish(RunOutcome::kTimedOut, 0, "it could not start");
  if (attempt_->stage != Stage::kAnnouncing || !saved()) return;
  attempt_->begins = std::min(attempt_->begins, ctx_.now.mono + kClaimSpreads);
  if (!reached(attempt_->begins)) return;
  attempt_->stage = Stage::kBegun;
  attempt_->deadline = ctx_.now.mono + run.timeout;
  own_.active->started = ctx_.now.wall;  // the other hosts count from the record that has this
  limit_run();
  if (run.command)
    ctx_.out.commands.emplace_back(CreateExec{run.id,
                                              task_for_command(ctx_, *service_)->container_id,
                                              schedule_->command, service_->spec.schedule.user});
}

// --- Running -----------------------------------------------------------------------------------

void ServiceRunner::limit_run() {
  attempt_->limited = true;
  ctx_.out.commands.emplace_back(
      LimitRun{own_.active->id, attempt_->deadline + run_overtime(service_->spec)});
}

const TaskRecord* ServiceRunner::own_task() const {
  for (const TaskIndex::Entry& task : ctx_.catalog.tasks_by_slot()->of({service_->name, 1, {}}))
    if (task.record->id == own_.active->id && task.epoch == ctx_.setup.epoch)
      return task.record.get();
  return nullptr;
}

bool ServiceRunner::stop_due() {
  if (!reached(attempt_->deadline)) return false;
  ++attempt_->stops;
  attempt_->deadline = ctx_.now.mono + run_grace(service_->spec);
  wake_ = std::min(wake_, attempt_->deadline);
  return true;
}

void ServiceRunner::tend_task(const TaskRecord& task) {
  using enum TaskState;
  if (!is_scheduled(service_->spec)) return finish(RunOutcome::kInterrupted);
  if (task.state > kRunning) {
    const bool failed = task.state == kFailed || task.state == kRejected;
    return finish(task.state == kComplete ? RunOutcome::kSucceeded
                  : failed                ? RunOutcome::kFailed
                                          : RunOutcome::kInterrupted,
                  task.exit_code, task.error);
  }
  if (task.state == kRunning) {
    attempt_->stage = Stage::kFollowed;
    set_outcome(RunOutcome::kRunning);
  }
  if (!stop_due()) return;
  if (task.state != kRunning)
    return finish(RunOutcome::kTimedOut, 0, "it could not start: " + task.message);
  ctx_.out.commands.emplace_back(
      HaltTask{task.id, attempt_->stops == 1 ? service_->spec.stop_grace : Duration{}});
}

void ServiceRunner::tend_command() {
  if (attempt_->stage == Stage::kCreated && !saved()) return;
  const bool followed = std::exchange(attempt_->stage, Stage::kFollowed) == Stage::kFollowed;
  if (!stop_due() && followed) return;
  const int signal = attempt_->stops == 0 ? 0 : attempt_->stops == 1 ? SIGTERM : SIGKILL;
  ctx_.out.commands.emplace_back(RunExec{own_.active->id, own_.active->exec_id, signal});
}

void ServiceRunner::handle(const ExecNews& news) {
  if (!own_.active || own_.active->id != news.run) return;
  switch (news.what) {
    case ExecNews::What::kCreated:
      own_.active->exec_id = news.exec_id;
      attempt_->stage = Stage::kCreated;
      return set_outcome(RunOutcome::kRunning);
    case ExecNews::What::kNotStarted:
      if (attempt_->stops > 0 || news.exit_code == kCommandNotFound ||
          ++attempt_->false_starts == kMaxFalseStarts)
        return finish(RunOutcome::kFailed, news.exit_code, news.output);
      // At random, since the rounds have a fixed interval.
      attempt_->begins =
          ctx_.now.mono +
          std::chrono::milliseconds((250U << attempt_->false_starts) + ctx_.rng.below(1000));
      attempt_->deadline = kNever;
      attempt_->stage = Stage::kAnnouncing;
      return set_outcome(RunOutcome::kClaimed);
    case ExecNews::What::kExited:
      return finish(news.exit_code == 0 ? RunOutcome::kSucceeded : RunOutcome::kFailed,
                    news.exit_code, news.output);
    case ExecNews::What::kLost:
      return finish(RunOutcome::kInterrupted, 0, news.output);
  }
}

// --- The record --------------------------------------------------------------------------------

void ServiceRunner::set_outcome(RunOutcome outcome) {
  if (std::exchange(own_.active->outcome, outcome) != outcome) saving_->wanted = true;
}

void ServiceRunner::finish(RunOutcome outcome, int32_t exit_code, std::string output) {
  assert(outcome > RunOutcome::kRunning);
  ScheduledRun& run = own_.last.emplace(*own_.active);
  // Many programs exit with 0 when they are told to stop.
  const bool by_watchdog = exit_code == kRunKilled && ctx_.now.mono >= attempt_->deadline;
  run.outcome = attempt_->stops > 0 || by_watchdog ? RunOutcome::kTimedOut : outcome;
  run.ended = ctx_.now.wall;
  run.exit_code = exit_code;
  run.output = std::move(output);
  run.exec_id.clear();
  if (const HostRuns* before = runs_.latest()) own_.last_success = before->last_success;
  if (run.outcome == RunOutcome::kSucceeded) own_.last_success = run.ended;
  if (run.due != WallTime{}) own_.handled.push_back(run.due);
  if (own_.handled.size() > kMaxHandledTimes) own_.handled.erase(own_.handled.begin());
  const std::string word(to_string(run.outcome));
  ctx_.events.note(
      "cluster", "run", run.id, service_->name,
      "a scheduled run of " + service_->name + " has ended on " + ctx_.setup.name + ": " + word,
      ctx_.now, {{"node", ctx_.setup.name}, {"outcome", word}});
  release();
}

void ServiceRunner::release() {
  if (attempt_->limited) ctx_.out.commands.emplace_back(LimitRun{own_.active->id});
  own_.active.reset();
  attempt_.reset();
  saving_->wanted = true;
}

void ServiceRunner::save() {
  if (!saving_->wanted || saving_->under_way || !reached(saving_->not_before)) return;
  *saving_ = {.under_way = true};
  const auto done = [saving = saving_, &ctx = ctx_](bool made) {
    saving->under_way = false;
    if (!made) *saving = {.wanted = true, .not_before = ctx.now.mono + kRunSaveRetry};
    ctx.pass.request();
  };
  if (ctx_.edits.submit(WriteAction{runs_record(*service_, ctx_.self(), own_)}, done) == 0)
    done(false);
}

}  // namespace kith
