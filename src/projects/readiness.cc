#include "projects/readiness.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <set>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "engine/plan.h"
#include "engine/task.h"
#include "failover/policy.h"
#include "placement/constraint.h"
#include "projects/service_view.h"
#include "snapshots/definitions.h"
#include "state/daily_labels.h"
#include "state/ingress.h"

namespace kith {
namespace {

/// Failures in a row from which a task is in a crash loop.
constexpr uint32_t kCrashLoopFailures = 3;
/// As many within this time are one too, however long each run was.
constexpr Duration kSlowCrashWindow = std::chrono::minutes(15);

using NodesById = std::map<NodeId, const NodeView*>;

std::string as_sentence(std::string text) {
  return text.ends_with('.') ? text : text + ".";
}

/// By a restart of Docker, or by a power cut: an agent that finds it stopped has never held it.
bool ended_from_outside(const TaskRecord& task) {
  constexpr int32_t kTerminated = 128 + 15;
  constexpr int32_t kLostWithHost = 255;
  if (task.health == Health::kUnhealthy || task.failing_check ||
      task.error != exit_words(task.exit_code, false, {}))
    return false;
  return task.exit_code == kTerminated ||
         (task.exit_code == kLostWithHost && task.held_since == WallTime{});
}

struct ReplicaHealth {
  const TaskRecord* serving = nullptr;
  bool completed = false;
  ServiceProblem problem = ServiceProblem::kNone;
  std::string reason;
};

/// Judges one slot by its tasks, of which there is at least one.
class ReplicaJudge {
 public:
  ReplicaJudge(const ServiceDoc& doc, const std::vector<const TaskRecord*>& tasks,
               const NodesById& nodes, WallTime now)
      : doc_(doc), tasks_(tasks), nodes_(nodes), now_(now) {}

  ReplicaHealth run() {
    const TaskRecord* coming = nullptr;
    for (const TaskRecord* task : tasks_) {
      if (healthy(*task)) {
        if (out_.serving == nullptr || !docker_down(*task)) out_.serving = task;
      } else if (present(*task) && (coming == nullptr || task->failures > coming->failures)) {
        coming = task;
      }
    }
    if (out_.serving != nullptr) judge_running(*out_.serving);
    if (out_.serving != nullptr && out_.reason.empty()) judge_outdated(*out_.serving);
    // Beside a running task, only a replacement that keeps failing is worth a word.
    if (coming != nullptr && (out_.serving == nullptr || coming->failures >= kCrashLoopFailures))
      judge_coming(*coming);
    if (coming == nullptr && out_.reason.empty() && out_.serving == nullptr)
      judge_ended(*tasks_.front());
    return std::move(out_);
  }

 private:
  [[nodiscard]] bool docker_down(const TaskRecord& task) const {
    const auto node = nodes_.find(task.node);
    return node != nodes_.end() && node->second->engine.present && !node->second->engine.up;
  }

  void judge_running(const TaskRecord& task) {
    if (docker_down(task)) {
      out_.serving = nullptr;
      return say(ServiceProblem::kWaiting, task, "may not be running: Docker is down" + on(task));
    }
    if (periodic()) return;
    if (task.failures >= kCrashLoopFailures && age(task) < kHealthyRun) return crashes(task);
    // One series of failures is no loop, so a service that failed a few times at boot recovers.
    uint32_t recent = 0;
    uint32_t series = 0;
    for (const TaskRecord* other : tasks_) {
      if (other->state != TaskState::kFailed || other->generation != task.generation ||
          age(*other) >= kSlowCrashWindow || ended_from_outside(*other))
        continue;
      ++recent;
      if (other->failures == 1) ++series;
    }
    if (recent >= kCrashLoopFailures && series > 1)
      say(ServiceProblem::kCrashLoop, task,
          "keeps failing" + on(task) + " (" + std::to_string(recent) + " times in " +
              span_text(kSlowCrashWindow) + "): " + last_error());
  }

  /// An update leaves the old task running until the new image is on its host.
  void judge_outdated(const TaskRecord& old) {
    const TaskRecord& next = *tasks_.front();
    if (old.generation == doc_.generation || next.generation != doc_.generation) return;
    if (next.state == TaskState::kRejected)
      say(ServiceProblem::kUpdatePaused, old,
          "still runs its old version" + on(old) + ": " + next.error);
    else if (next.desired == TaskState::kReady)
      say(ServiceProblem::kNone, old, "waits for its new image" + on(next) + ": " + next.message);
  }

  [[nodiscard]] bool periodic() const {
    const auto last = std::ranges::find_if(
        tasks_, [](const TaskRecord* task) { return task->state > TaskState::kRunning; });
    return doc_.spec.restart.delay >= kShortestPeriod && last != tasks_.end() &&
           (*last)->state == TaskState::kComplete;
  }

  [[nodiscard]] const TaskRecord* before(const TaskRecord& task) const {
    const TaskRecord* last = nullptr;
    for (const TaskRecord* other : tasks_)
      if (other != &task && (last == nullptr || outranks(*other, *last))) last = other;
    return last;
  }

  /// The task whose failure `task` recovers from, or null. A replacement on the same host has that
  /// error itself, and one on another host starts with neither the error nor the count of failures.
  [[nodiscard]] const TaskRecord* failed_before(const TaskRecord& task) const {
    const TaskRecord* last = before(task);
    const bool interrupted = last != nullptr && ended_from_outside(*last);
    if (!task.error.empty()) return interrupted && last->error == task.error ? nullptr : &task;
    // A container that an agent has found stopped may have exited long before.
    if (last == nullptr || !failed(*last) || interrupted || last->held_since == WallTime{} ||
        last->generation != task.generation || age(*last) >= kSlowCrashWindow)
      return nullptr;
    // The task in between may be on a host that is down, and is then not listed.
    if (task.message != kUnscheduledMessage) return last->term + 1 == task.term ? last : nullptr;
    const auto node = nodes_.find(last->node);
    return node != nodes_.end() && node->second->liveness != Liveness::kDead ? last : nullptr;
  }

  void judge_coming(const TaskRecord& task) {
    if (task.frozen)
      return say(ServiceProblem::kWaiting, task,
                 "is frozen" + on(task) + " until a majority of " +
                     Subject::of(task.slot).voters() + " confirms its lease");
    const bool unscheduled = task.message == kUnscheduledMessage;
    if (unscheduled && !task.error.empty())
      return say(ServiceProblem::kWaiting, task, (task.waits ? "" : "is pending: ") + task.error);
    if (task.backing_off && periodic()) {
      out_.completed = out_.serving == nullptr;
      return say(ServiceProblem::kNone, task, "has succeeded, and waits for its next run");
    }
    if (task.failures >= kCrashLoopFailures && !periodic()) return crashes(task);
    if (task.health == Health::kUnhealthy || task.failing_check)
      return say(ServiceProblem::kFailed, task, "fails its health check" + on(task));
    if (task.state == TaskState::kAssigned && task.message.starts_with("waiting"))
      return say(task.error.empty() ? ServiceProblem::kNone : ServiceProblem::kWaiting, task,
                 "is " + task.message);
    if (task.state == TaskState::kPreparing && task.message.starts_with("waiting for "))
      return say(ServiceProblem::kWaiting, task, "is" + on(task) + ", " + task.message);
    if (const TaskRecord* last = failed_before(task)) return restarts(*last);
    if (unscheduled) return say(ServiceProblem::kNone, task, "is being scheduled");
    const std::string step =
        task.health == Health::kStarting ? "its health check has not passed yet" : task.message;
    const std::string detail = step.empty() || step == "starting" ? "" : ": " + step;
    if (!task.backing_off && age(task) > doc_.spec.progress_deadline)
      return say(ServiceProblem::kWaiting, task,
                 "has been starting" + on(task) + " for " + span_text(age(task)) + detail);
    say(ServiceProblem::kNone, task, "is starting" + on(task) + detail);
  }

  void judge_ended(const TaskRecord& task) {
    if (task.state == TaskState::kComplete)
      out_.completed = true;
    else if (failed(task))
      say(ServiceProblem::kFailed, task,
          "failed" + on(task) + ", and its restart policy does not restart it: " + last_error());
    else
      say(ServiceProblem::kWaiting, task, "has stopped" + on(task));
  }

  void restarts(const TaskRecord& task) {
    say(ServiceProblem::kFailed, task, "failed" + on(task) + " and is restarting: " + task.error);
  }

  void crashes(const TaskRecord& task) {
    say(ServiceProblem::kCrashLoop, task,
        "keeps failing" + on(task) + " (" + std::to_string(task.failures) +
            " times in a row): " + last_error());
  }

  [[nodiscard]] static bool failed(const TaskRecord& task) {
    return task.state == TaskState::kFailed || task.state == TaskState::kRejected;
  }

  [[nodiscard]] std::string last_error() const {
    for (const TaskRecord* task : tasks_) {
      if (!task->error.empty()) return task->error;
      if (task->state == TaskState::kComplete) break;
    }
    return "its command exits with status 0";
  }

  [[nodiscard]] Duration age(const TaskRecord& task) const {
    constexpr int64_t kYearMs = 365LL * 24 * 3600 * 1000;  // a wrong clock must not overflow
    return std::chrono::milliseconds(std::clamp<int64_t>(now_.ms - task.since.ms, 0, kYearMs));
  }
  [[nodiscard]] std::string host(const NodeId& id) const {
    const auto node = nodes_.find(id);
    return node == nodes_.end() ? id.docker_id() : node->second->name;
  }
  [[nodiscard]] std::string on(const TaskRecord& task) const { return " on " + host(task.node); }

  void say(ServiceProblem problem, const TaskRecord& task, const std::string& text) {
    const SlotKey& slot = task.slot;
    out_.problem = problem;
    out_.reason = as_sentence(
        (slot.node.none() ? Subject::of(slot).text() : slot.service + "." + host(slot.node)) + " " +
        text);
  }

  const ServiceDoc& doc_;
  const std::vector<const TaskRecord*>& tasks_;  ///< newest first
  const NodesById& nodes_;
  WallTime now_;
  ReplicaHealth out_;
};

/// A container can run, and pass its health check, on a disk that takes no writes.
void judge_host(const StoragePlan& plan, const SlotKey& slot, const NodesById& nodes,
                ReplicaHealth& replica) {
  const CopySet* set = plan.copy_set_of(slot);
  if (set == nullptr || replica.serving == nullptr) return;
  const auto unfit = set->unfit.find(replica.serving->node);
  if (unfit == set->unfit.end() || !nodes.contains(unfit->first)) return;
  replica.problem = std::max(replica.problem, ServiceProblem::kWaiting);
  replica.reason = as_sentence(Subject::of(slot).text() + " runs on " +
                               nodes.at(unfit->first)->name + ", but " + unfit->second.cause);
}

/// The tasks of each slot that the service still asks for.
std::map<SlotKey, std::vector<const TaskRecord*>> wanted_slots(const ServiceDoc& doc,
                                                               std::span<const TaskRecord> tasks,
                                                               const FailoverInput* placement) {
  std::map<SlotKey, std::vector<const TaskRecord*>> slots;
  for (const TaskRecord& task : tasks_of(doc, tasks)) {
    if (task.service_id != doc.id || desired_state(task, &doc) == TaskState::kRemove) continue;
    if (!is_job(doc.spec) || task.generation == doc.generation) slots[task.slot].push_back(&task);
  }
  if (!is_global(doc.spec)) return slots;
  std::erase_if(slots, [&](const auto& slot) {
    const auto& [key, records] = slot;
    if (std::ranges::any_of(records, [](const TaskRecord* task) { return present(*task); }))
      return false;
    if (placement != nullptr) return placement->assignment.find(key) == nullptr;
    return records.front()->state == TaskState::kShutdown;
  });
  return slots;
}

void judge_update(const ServiceEntry& service, const UpdateReport& update, ServiceHealth& out) {
  const bool paused = update.state.ends_with("paused");
  if (paused) {
    const std::string error = service.rollout ? service.rollout->failure.error : "";
    out.problem = std::max(out.problem, ServiceProblem::kUpdatePaused);
    out.state = out.running == 0 ? ServiceState::kDown : ServiceState::kDegraded;
    const std::string what =
        (update.state == "paused" ? "The update of " : "The rollback of ") + service.doc.name;
    out.reason = out.reason.empty() && !error.empty()
                     ? as_sentence(what + " is paused because a task failed: " + error)
                     : what + " is paused because a task failed." +
                           (out.reason.empty() ? "" : " " + out.reason);
  } else if (out.problem != ServiceProblem::kNone) {
    return;
  } else if (update.state == "updating" || update.state == "rollback_started") {
    out.state = ServiceState::kUpdating;
    out.reason = (update.state == "updating" ? "An update" : "A rollback") +
                 std::string(" is in progress.") + (out.reason.empty() ? "" : " " + out.reason);
  } else if (service.doc.rolled_back && service.doc.rollout.step != 0 && out.reason.empty()) {
    const std::string error = service.rollout ? service.rollout->cause.error : "";
    out.reason = as_sentence("The last update failed and was rolled back" +
                             (error.empty() ? "" : ": " + error));
  }
}

ServiceHealth judge_service(const ServiceEntry& service, std::span<const TaskRecord> tasks,
                            const NodesById& nodes, const FailoverInput* placement, WallTime now) {
  const ServiceDoc& doc = service.doc;
  ServiceHealth out;
  out.id = doc.id;
  out.name = doc.name;
  if (const auto stack = doc.spec.labels.find("com.docker.stack.namespace");
      stack != doc.spec.labels.end())
    out.stack = stack->second;
  if (is_scheduled(doc.spec) && doc.spec.replicas != 0) {
    out.state = ServiceState::kScheduled;
    out.running = out.desired = count_tasks(doc, tasks).running;
    return out;
  }

  const auto slots = wanted_slots(doc, tasks, placement);
  std::set<std::string> hosts;
  uint64_t completed = 0;
  for (const auto& [slot, records] : slots) {
    ReplicaHealth replica = ReplicaJudge(doc, records, nodes, now).run();
    if (placement != nullptr) judge_host(placement->plan, slot, nodes, replica);
    if (replica.completed) ++completed;
    if (replica.serving != nullptr) {
      ++out.running;
      if (const auto node = nodes.find(replica.serving->node); node != nodes.end())
        hosts.insert(node->second->name);
    }
    if (replica.problem > out.problem || out.reason.empty()) {
      out.problem = replica.problem;
      out.reason = std::move(replica.reason);
    }
  }
  out.hosts.assign(hosts.begin(), hosts.end());
  out.desired = is_global(doc.spec) ? slots.size() : doc.spec.replicas;
  uint64_t total = out.desired;
  if (is_job(doc.spec)) {
    const ServiceCounts counts = count_tasks(doc, tasks);
    total = counts.total;
    completed = counts.completed;
    out.desired = std::min(counts.desired, total - std::min(total, completed));
  }
  // Its outcome is for its client to report.
  if (doc.spec.labels.contains(kOneOffLabel) && out.problem == ServiceProblem::kFailed) {
    out.problem = ServiceProblem::kNone;
    completed = total;
  }
  if (total == 0 && is_global(doc.spec) &&
      std::ranges::count(doc.spec.constraints, kStoppedConstraint) == 0) {
    out.problem = ServiceProblem::kWaiting;
    out.reason = "No available host meets its constraints and has what it mounts.";
    std::vector<const NodeView*> views;
    for (const auto& [id, node] : nodes) views.push_back(node);
    if (const std::string labels = missing_labels(doc.spec.constraints, std::move(views));
        !labels.empty())
      out.reason += " Add " + labels + ".";
  }

  if (out.problem != ServiceProblem::kNone)
    out.state = out.running == 0 ? ServiceState::kDown : ServiceState::kDegraded;
  else if (total == 0)
    out.state = ServiceState::kStopped;
  else if (completed >= total)
    out.state = ServiceState::kCompleted;
  else if (out.running + (is_job(doc.spec) ? 0 : completed) < out.desired)
    out.state = ServiceState::kStarting;
  if (is_job(doc.spec) || out.state == ServiceState::kStopped) return out;
  if (const auto update = update_report(service, tasks, now)) judge_update(service, *update, out);
  return out;
}

/// Until an agent that has just started has listed its containers, their records may be from before
/// a power cut.
void judge_unlisted(std::span<const NodeEntry> nodes, ServiceHealth& out) {
  for (const NodeEntry& node : nodes)
    if (node.info && node.info->inventory_epoch == 0 &&
        std::ranges::count(out.hosts, node.view.name) != 0) {
      out.state = ServiceState::kStarting;
      out.reason = "The agent on " + node.view.name + " has not checked its containers yet.";
    }
}

/// Healthy tasks serve no client at an address that no reachable host holds.
void judge_address(Ipv4 address, std::span<const NodeEntry> nodes, ServiceHealth& out) {
  bool has_link = false;
  Mac other;
  for (const NodeEntry& node : nodes) {
    if (!node.info || !is_reachable(node.view)) continue;
    has_link = has_link || link_for(node.info->addresses, address) != nullptr;
    const auto state = std::ranges::find(node.info->floating, address, &FloatingState::address);
    if (state == node.info->floating.end()) continue;
    if (state->term != 0) return;
    if (!state->other.none()) other = state->other;
  }
  out.reason = "Its floating address " + address.text();
  if (has_link && other.none()) {
    out.state = ServiceState::kStarting;
    out.reason += " is held by no host yet.";
    return;
  }
  out.state = ServiceState::kDegraded;
  out.problem = ServiceProblem::kWaiting;
  out.reason += has_link ? " leads to an unreachable host or another device (" + other.text() + ")."
                         : " is held by no host, because none has a working link in its subnet.";
}

/// The holder of the address passes on only the ports of the routing mesh.
void judge_local_ports(Ipv4 address, std::span<const NodeEntry> nodes, ServiceHealth& out) {
  const auto can_hold = [&](const NodeEntry& node) {
    return std::ranges::count(out.hosts, node.view.name) != 0 &&
           (!node.info || link_for(node.info->addresses, address) != nullptr);
  };
  if (out.hosts.empty() || std::ranges::any_of(nodes, can_hold)) return;
  out.state = ServiceState::kDegraded;
  out.problem = ServiceProblem::kWaiting;
  out.reason = "Its floating address " + address.text() + " is out of reach, because " +
               listed(out.hosts) + (out.hosts.size() == 1 ? " has" : " have") +
               " no working link in its subnet.";
}

/// An update or a rollback starts with no count of failures, so it shows no problem at first.
bool has_just_failed(const ServiceHealth& service, std::span<const TaskRecord> tasks) {
  const TaskRecord* last = nullptr;
  for (const TaskRecord& task : tasks)
    if (task.service_id == service.id && task.state > TaskState::kRunning &&
        (last == nullptr || last->since < task.since))
      last = &task;
  return (service.state == ServiceState::kStarting || service.state == ServiceState::kUpdating) &&
         last != nullptr && last->state == TaskState::kFailed && last->failures > 1;
}

}  // namespace

std::string_view to_string(ServiceState state) {
  constexpr std::array<std::string_view, 8> kWords = {"up",   "starting", "updating",  "degraded",
                                                      "down", "stopped",  "completed", "scheduled"};
  return kWords.at(static_cast<size_t>(state));
}

std::string_view to_string(ServiceProblem problem) {
  constexpr std::array<std::string_view, 5> kWords = {"", "waiting", "update_paused", "failed",
                                                      "crash_loop"};
  return kWords.at(static_cast<size_t>(problem));
}

std::vector<ServiceHealth> service_health(std::span<const ServiceEntry> services,
                                          std::span<const TaskRecord> tasks,
                                          std::span<const NodeEntry> nodes,
                                          const FailoverInput* placement, WallTime now) {
  NodesById by_id;
  for (const NodeEntry& node : nodes) by_id[node.view.id] = &node.view;
  std::vector<ServiceHealth> out;
  out.reserve(services.size());
  for (const ServiceEntry& service : services) {
    ServiceHealth& health = out.emplace_back(judge_service(service, tasks, by_id, placement, now));
    if (health.state == ServiceState::kUp) judge_unlisted(nodes, health);
    for (const Ipv4 address : service.doc.spec.floating) {
      if (health.state == ServiceState::kUp && has_local_ports(service.doc.spec))
        judge_local_ports(address, nodes, health);
      if (health.state == ServiceState::kUp) judge_address(address, nodes, health);
    }
  }
  return out;
}

bool is_recent_crash(const TaskRecord& task, WallTime now) {
  return task.state == TaskState::kFailed && !ended_from_outside(task) &&
         std::chrono::milliseconds(now.ms - task.since.ms) < kSlowCrashWindow;
}

bool is_failing(const ServiceEntry& service, std::span<const TaskRecord> tasks,
                std::span<const NodeEntry> nodes, const FailoverInput* placement, WallTime now) {
  const ServiceDoc& doc = service.doc;
  if (is_stopped(doc.spec)) return doc.stopped_failing;
  const bool previous = serves_previous_version(doc, tasks);
  std::vector<TaskRecord> judged;
  for (const TaskRecord& task : tasks_of(doc, tasks))
    if (!previous || task.generation != doc.generation) judged.push_back(task);
  const ServiceHealth health = service_health({&service, 1}, judged, nodes, placement, now).front();
  // A wait, and a paused update whose old tasks serve on, say nothing against the data.
  return health.problem >= ServiceProblem::kFailed || awaits_first_check(doc, judged) ||
         (health.running < health.desired &&
          (health.problem == ServiceProblem::kUpdatePaused || has_just_failed(health, judged)));
}

bool awaits_first_check(const ServiceDoc& doc, std::span<const TaskRecord> tasks) {
  if (is_job(doc.spec) || is_scheduled(doc.spec)) return false;
  std::set<Generation> starting;
  std::set<Generation> passed;
  for (const TaskRecord& task : tasks_of(doc, tasks)) {
    if (task.service_id != doc.id) continue;
    if (present(task) && task.health == Health::kStarting)
      starting.insert(task.generation);
    else if (healthy(task) || (task.stable && task.state == TaskState::kShutdown))
      passed.insert(task.generation);
  }
  return !std::ranges::includes(passed, starting);
}

void add_survival(std::span<ServiceHealth> services, const FailoverInput& placement) {
  add_survival(services, forecast_services(placement));
}

void add_survival(std::span<ServiceHealth> services, Forecasts forecasts) {
  for (ServiceHealth& service : services)
    if (const auto at = forecasts.find(service.name); at != forecasts.end() && service.running != 0)
      service.forecast = std::move(at->second);
}

bool has_failed(const NodeView& host) {
  return !is_reachable(host) || (host.engine.present && !host.engine.up);
}

bool was_shut_down(const NodeEntry& host) {
  return host.view.liveness == Liveness::kDead && host.info && host.info->shuts_down;
}

bool ends_by_itself(const Reason& reason) {
  using enum ReasonCode;
  constexpr std::array kCodes = {kNoStandby,        kStandbyIncomplete, kStorageUnchecked,
                                 kImageUnconfirmed, kVoterRestarted,    kPolicyChanging};
  return reason.passing() || std::ranges::count(kCodes, reason.code) != 0;
}

Json to_json(const ServiceHealth& health) {
  return {{"id", health.id},
          {"name", health.name},
          {"stack", health.stack},
          {"state", to_string(health.state)},
          {"problem", to_string(health.problem)},
          {"running", health.running},
          {"desired", health.desired},
          {"reason", health.reason},
          {"hosts", health.hosts},
          {"survival", to_string(health.forecast.survival)},
          {"critical_hosts", health.forecast.critical_hosts},
          {"survival_reason", health.forecast.sentence()},
          {"would_be_displaced", health.forecast.reason.code == ReasonCode::kDisplaced ||
                                     !health.forecast.displacement.empty()},
          {"survival_code", health.forecast.reason.name()},
          {"protected", health.forecast.promised}};
}

}  // namespace kith
