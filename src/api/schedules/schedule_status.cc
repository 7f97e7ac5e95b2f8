#include "api/schedules/schedule_status.h"

#include <algorithm>

#include "base/json.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "failover/policy.h"
#include "io/time_zones.h"
#include "schedules/service_schedule.h"
#include "state/protection.h"
#include "state/schedule_labels.h"

namespace kith {
namespace {

void describe_runs(const ServiceRuns& runs, std::span<const NodeEntry> nodes, ScheduleStatus& out) {
  const auto node_of = [&](const NodeId& id) {
    return std::ranges::find_if(nodes, [&](const NodeEntry& node) { return node.view.id == id; });
  };
  if (const HostRuns* latest = runs.latest()) {
    out.last = latest->last;
    if (latest->last_success != WallTime{}) out.last_success = latest->last_success;
  }
  for (const auto& [host, of_host] : runs.hosts) {
    if (!of_host.active || (out.last && out.last->number > of_host.active->number)) continue;
    if (const auto node = node_of(host); node != nodes.end() && is_reachable(node->view)) {
      out.running = of_host.active;
      out.running_on = node->view.name;
    } else {
      out.last = of_host.active;
      out.last->outcome = RunOutcome::kInterrupted;
    }
  }
  if (!out.last) return;
  const auto node = node_of(out.last->host);
  out.last_on = node == nodes.end() ? out.last->host.docker_id() : node->view.name;
}

ScheduleStatus schedule_status(const ServiceDoc& service, const ServiceRuns& runs,
                               std::span<const NodeEntry> nodes, WallTime now) {
  const ServiceSpec& spec = service.spec;
  ScheduleStatus out{.service = service.name,
                     .cron = spec.schedule.cron,
                     .zone = spec.schedule.zone.empty() ? "UTC" : spec.schedule.zone,
                     .exec = !is_scheduled(spec),
                     .stopped = schedule_stopped(spec)};
  if (spec.labels.contains(kStackNameLabel)) out.project = spec.labels.at(kStackNameLabel);
  describe_runs(runs, nodes, out);
  const auto schedule = service_schedule(spec, host_time_zone);
  if (!schedule || out.stopped) return out;
  const Schedule::Standing standing = schedule->times.standing(runs.handled(), now);
  out.next = standing.next;
  // A run may take until its deadline, and the next one waits for it.
  const WallTime earlier{now.ms - kOverdueAfter.count()};
  const bool waits = out.running ? out.running->time_left(earlier) > Duration{}
                                 : out.last && out.last->ended > earlier && out.last->ended <= now;
  if (standing.overdue && !waits) out.overdue = standing.missed;
  return out;
}

std::string run_failure_text(const ScheduleStatus& status) {
  const ScheduledRun& run = *status.last;
  std::string what = "failed";
  if (run.exit_code != 0) what += " with status " + std::to_string(run.exit_code);
  if (run.outcome == RunOutcome::kInterrupted) what = "was interrupted, or its end was not seen";
  if (run.outcome == RunOutcome::kTimedOut)
    what = "was stopped after " + span_text(run.timeout) + " (" + kScheduleTimeoutLabel + ")";
  return "the last scheduled run of " + status.service + " on " + status.last_on + " " + what +
         ". `kith schedule logs " + status.service + "` shows its output, and `kith schedule run " +
         status.service + "` runs it again";
}

Json run_time_json(std::optional<WallTime> time) {
  return time && *time != WallTime{} ? Json(rfc3339(*time)) : Json();
}

Json scheduled_run_json(const std::optional<ScheduledRun>& run, const std::string& host) {
  if (!run) return nullptr;
  return {{"number", run->number},
          {"due", run_time_json(run->due)},
          {"started", run_time_json(run->started)},
          {"ended", run_time_json(run->ended)},
          {"outcome", to_string(run->outcome)},
          {"exit_code", run->exit_code},
          {"node", host},
          {"task", run->command ? "" : run->id}};
}

}  // namespace

std::vector<ScheduleStatus> schedule_statuses(const Cluster& cluster, WallTime now) {
  std::vector<ServiceEntry> services = cluster.services();
  std::erase_if(services,
                [](const ServiceEntry& one) { return one.doc.spec.schedule.cron.empty(); });
  std::vector<ScheduleStatus> out;
  if (services.empty()) return out;
  const std::vector<ActionRecord> records = cluster.actions(kScheduleActions);
  const std::vector<NodeEntry> nodes = cluster.nodes();
  for (const ServiceEntry& one : services)
    out.push_back(schedule_status(one.doc, service_runs(one.doc, records), nodes, now));
  return out;
}

std::vector<Symptom> schedule_symptoms(const Cluster& cluster, WallTime now) {
  std::vector<Symptom> out;
  for (const ScheduleStatus& status : schedule_statuses(cluster, now)) {
    const auto add = [&](const char* code, std::string text) -> Symptom& {
      return out.emplace_back(
          Symptom{code, status.service, std::move(text), {}, {}, status.service, status.project});
    };
    if (status.overdue)
      add("run_overdue", "the run of " + status.service + " that was due at " +
                             rfc3339(*status.overdue).substr(0, 16).replace(10, 1, " ") +
                             " UTC has not begun. `kith explain " + status.service +
                             (status.exec ? "" : ".1") +
                             "` shows its host; run `kith doctor` there");
    if (status.stopped || !status.last || status.last->outcome == RunOutcome::kSucceeded) continue;
    Symptom& failed = add("run_failed", run_failure_text(status));
    failed.output = status.last->output;
    // If only its agent is restarting, the run goes on.
    if (status.last->ended == WallTime{})
      failed.host = status.last_on;
    else
      failed.urgency = Urgency::kAtOnce;
  }
  return out;
}

Json to_json(const ScheduleStatus& status) {
  return {{"service", status.service},
          {"project", status.project},
          {"schedule", status.cron},
          {"timezone", status.zone},
          {"exec", status.exec},
          {"stopped", status.stopped},
          {"running", scheduled_run_json(status.running, status.running_on)},
          {"last", scheduled_run_json(status.last, status.last_on)},
          {"last_success", run_time_json(status.last_success)},
          {"next", run_time_json(status.next)},
          {"overdue", run_time_json(status.overdue)}};
}

}  // namespace kith
