#include "api/images/update_duties.h"

#include <unistd.h>

#include <algorithm>
#include <thread>

#include "api/exchange.h"
#include "base/json.h"
#include "base/time_text.h"
#include "io/command.h"
#include "io/time_zones.h"
#include "probes/cluster_view.h"
#include "projects/update_log.h"

namespace kith {
namespace {

constexpr Duration kBetweenIdleDuties = std::chrono::seconds(20);
constexpr Duration kBetweenBusyDuties = std::chrono::milliseconds(250);
constexpr size_t kMaxScheduleBytes = 16'384;

std::vector<ScheduledUpdate> scheduled_updates_of(const Cluster& cluster) {
  const UpdateSchedules schedules = update_schedules(cluster.actions(kUpdateScheduleAction));
  if (schedules.empty()) return {};
  // It only reads.
  return scheduled_updates(schedules, cluster.actions(kUpdateRunAction),
                           cluster_view(const_cast<Cluster&>(cluster)), host_time_zone);
}

}  // namespace

std::vector<Symptom> update_symptoms(const Cluster& cluster) {
  std::vector<Symptom> out;
  for (const ScheduledUpdate& one : scheduled_updates_of(cluster))
    if (!one.last.error.empty())
      if (auto symptom = failed_run_symptom(one, operations_of(cluster)))
        out.push_back(std::move(*symptom));
  return out;
}

UpdateDuties::UpdateDuties(Loop& loop, Cluster& cluster)
    : cluster_(cluster), timer_(loop, [this] { look(); }) {
  timer_.start(kBetweenIdleDuties);
  events_ = cluster.subscribe([this](const ClusterEvent& event) {
    if ((event.type == "service" || event.type == "operation") && !std::exchange(has_active_, true))
      timer_.start(kBetweenBusyDuties);
  });
}

void UpdateDuties::look() {
  log_operations();
  if (running_ && running_->error.valid() &&
      running_->error.wait_for(Duration{}) == std::future_status::ready) {
    const ScheduledUpdate& update = running_->update;
    if (const std::string error = running_->error.get(); !error.empty())
      cluster_.write_action(kUpdateRunAction + update.project,
                            to_json(UpdateRun{update.due.value_or(WallTime{}), error}),
                            [](const Status&) {});
    running_.reset();
    schedules_at_ = Instant::min();
  }
  if (!running_ && read_now().mono >= schedules_at_) begin_run();
  timer_.start(has_active_ || running_ ? kBetweenBusyDuties : kBetweenIdleDuties);
}

void UpdateDuties::log_operations() {
  std::vector<ActionRecord> now = cluster_.actions(kOperationAction);
  const bool changed = now != logged_;
  logged_ = std::move(now);
  if (!changed && !has_active_) return;
  // A deploy has no event at its end, and the next one replaces its record.
  has_active_ = std::ranges::any_of(operations_of(cluster_).all, [&](const Operation& one) {
    return one.active() && one.owner == cluster_.self() && one.kind == Operation::Kind::kDeploy;
  });
  if (const auto log =
          changed ? extended_update_log(cluster_.actions(kUpdateLogAction), cluster_view(cluster_))
                  : std::nullopt)
    cluster_.write_action(kUpdateLogAction, *log, guard_([this](const Status& stored) {
                            if (!stored) logged_.clear();
                          }));
}

void UpdateDuties::begin_run() {
  schedules_at_ = read_now().mono + kBetweenIdleDuties / 2;
  const std::vector<ScheduledUpdate> all = scheduled_updates_of(cluster_);
  const auto due = std::ranges::find_if(all, [](const auto& one) { return one.due.has_value(); });
  if (due == all.end() || cluster_.status().clock_skew != std::chrono::milliseconds{}) return;
  running_.emplace(Running{*due});
  cluster_.write_action(kUpdateRunAction + due->project,
                        to_json(UpdateRun{due->due.value_or(WallTime{})}),
                        guard_([this](const Status& stored) {
                          stored&& running_ ? run_command_of(*running_) : running_.reset();
                        }));
}

/// The command has the owner's logins, and knows how to follow an update.
void UpdateDuties::run_command_of(Running& running) {
  constexpr std::chrono::hours kLongestRun{6};
  const UpdateSchedule& schedule = running.update.schedule;
  const std::vector<std::string> words = {"env",
                                          "HOME=" + schedule.home,
                                          "DOCKER_CONFIG=" + schedule.docker_config,
                                          "/proc/" + std::to_string(getpid()) + "/exe",
                                          "--socket=" + cluster_.api_socket(),
                                          "update",
                                          "--unattended",
                                          "--min-age=" + std::to_string(schedule.min_age_s) + "s",
                                          "--watch=" + std::to_string(schedule.watch_s),
                                          "--timeout=" + std::to_string(schedule.timeout_s),
                                          "--",
                                          running.update.project};
  std::packaged_task<std::string()> task([words, kLongestRun] {
    const auto end = run_command(words, {}, kLongestRun);
    if (!end) return end.error().message;
    return end->status == 0 ? std::string() : end->errors.substr(0, kMaxOperationError);
  });
  running.error = task.get_future();
  std::thread(std::move(task)).detach();
}

void UpdateDuties::schedules(const ExchangePtr& exchange) {
  const auto send_list = [&cluster = cluster_, exchange](const Status& stored) {
    if (!stored) return refuse_with(exchange, stored.error());
    JsonList out;
    for (const ScheduledUpdate& one : scheduled_updates_of(cluster))
      out.add({{"project", one.project},
               {"cron", one.schedule.cron},
               {"timezone", one.schedule.timezone.empty() ? "UTC" : one.schedule.timezone},
               {"min_age_s", one.schedule.min_age_s},
               {"next", rfc3339(one.next)},
               {"error", one.last.due < one.schedule.set ? "" : one.last.error}});
    exchange->send_json(200, out.finish());
  };
  if (exchange->request().method == "GET") return send_list({});
  exchange->collect(
      kMaxScheduleBytes, guard_([this, exchange, send_list](const Bytes& body) {
        auto schedule =
            checked_update_schedule(as_text(body), cluster_view(cluster_), host_time_zone);
        if (!schedule) return refuse_with(exchange, schedule.error());
        const WallTime earlier =
            update_schedules(cluster_.actions(kUpdateScheduleAction))[schedule->name].set;
        schedule->set = std::max(read_now().wall, WallTime{earlier.ms + 1});
        cluster_.write_action(kUpdateScheduleAction + schedule->name, to_json(*schedule),
                              send_list);
      }));
}

void UpdateDuties::history(const ExchangePtr& exchange) const {
  exchange->send_json(200, update_history_json(cluster_.actions(kUpdateLogAction)));
}

}  // namespace kith
