#include "cli/stack_wait.h"

#include <cstdio>
#include <map>
#include <set>
#include <thread>

#include "base/json.h"
#include "base/time_text.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"

namespace kith {
namespace {

constexpr auto kLook = std::chrono::milliseconds(200);
/// How long a task without a health check has to run.
constexpr int64_t kLastsMs = 2000;
/// The same if the task before it failed, and for any task that an update still monitors.
constexpr int64_t kWatchedMs = 10'000;

/// A reason that quotes a time changes every second.
constexpr auto kReasonInterval = std::chrono::seconds(5);

/// What `kith status` says of a service.
struct Verdict {
  std::string state;
  std::string problem;  ///< a code
  std::string reason;
  bool troubled = false;  ///< down or degraded
};

/// By the name of the service. Empty with an agent of 0.1.0, which has no judge: its replica
/// counts call a completed service down.
Result<std::map<std::string, Verdict>> ask_verdicts(const AgentClient& agent) {
  const auto services = ask_health(agent, false);
  if (!services) return fail(services.error());
  std::map<std::string, Verdict> out;
  for (const Json& one : *services)
    if (one.contains("problem"))
      out[text(one, "name")] = {text(one, "state"), text(one, "problem"), text(one, "reason"),
                                has_problem(one)};
  return out;
}

/// How far a service's present generation has come.
struct Progress {
  uint64_t wanted = 0;
  std::set<std::string> there;  ///< slots, as far as is asked for
  std::set<std::string> ended;  ///< slots that completed
  std::set<std::string> tried;  ///< slots that are to run yet
  bool begun = false;           ///< it has a task
  std::string paused;           ///< why its update goes no further
  bool rolled_back = false;
  std::set<std::string> warnings;  ///< Docker's, each after its host
  Verdict verdict;

  [[nodiscard]] bool meets(compose::Condition condition) const {
    if (condition == compose::Condition::kCompleted) return ended.size() >= wanted && wanted > 0;
    std::set<std::string> all = there;
    all.insert(ended.begin(), ended.end());
    return all.size() >= wanted;
  }
  [[nodiscard]] bool done(compose::Condition condition) const {
    return meets(condition) && !verdict.troubled && verdict.state != "starting";
  }
  [[nodiscard]] bool failed_for_good() const {
    return verdict.problem == "failed" && begun && tried.empty();
  }
};

/// Says which running tasks have run for long enough, by the clocks of their hosts.
class Probation {
 public:
  /// `tasks` are by slot, the newest first. `updating`: the caller's update is in progress.
  Probation(const Json& tasks, const ServiceWait& wait, bool updating)
      : wanted_(wait.lasts),
        overdue_(std::chrono::steady_clock::now() >= wait.deadline),
        monitored_(updating && !overdue_) {
    for (const Json& task : tasks)
      if (text(task, "desired") != "running")
        last_failed_.try_emplace(text(task, "slot"), !text(task, "error").empty());
  }

  [[nodiscard]] bool passed(const Json& task) const {
    const std::string health = text(task, "health");
    if (!health.empty() && health != "healthy") return false;
    if (!wanted_ || (!health.empty() && !monitored_)) return true;
    const WallTime now = read_now().wall;
    const auto since = parse_time(text(task, "since"), now);
    return since && now.ms - since->ms >= (monitored_ || doubted(task) ? kWatchedMs : kLastsMs);
  }

 private:
  /// `failures` counts successful exits too. One failure is no reason to miss the deadline.
  [[nodiscard]] bool doubted(const Json& task) const {
    const auto last = last_failed_.find(text(task, "slot"));
    return last != last_failed_.end() && last->second &&
           task.value("failures", 0U) > (overdue_ ? 1U : 0U);
  }

  bool wanted_;
  bool overdue_;
  bool monitored_;
  std::map<std::string, bool> last_failed_;  ///< by slot
};

void count(const Json& task, const std::string& generation, const Probation& probation,
           Progress& out) {
  const std::string slot = text(task, "slot");
  const std::string state = text(task, "state");
  const std::string desired = text(task, "desired");
  // The desired state of a job's task is `complete` from its start.
  if (desired == "running" || (desired == "complete" && state != "complete"))
    out.tried.insert(slot);
  if (text(task, "generation") != generation) return;
  out.begun = true;
  if (state == "complete") out.ended.insert(slot);
  if (state != "running") return;
  if (!text(task, "warning").empty())
    out.warnings.insert(text(task, "node") + ": " + text(task, "warning"));
  if (desired == "running" && probation.passed(task)) out.there.insert(slot);
}

Result<Progress> look(const AgentClient& agent, const std::string& name, const ServiceWait& wait) {
  const auto services = ask_list(agent, "/kith/v1/services");
  if (!services) return fail(services.error());
  const Json* service = nullptr;
  for (const Json& one : *services)
    if (text(one, "name") == name) service = &one;
  if (service == nullptr) return fail("service " + name + " was removed meanwhile");
  const auto tasks =
      ask_list(agent, "/kith/v1/tasks?service=" + percent_encode(text(*service, "id")));
  if (!tasks) return fail(tasks.error());
  Progress out;
  const bool all = wait.condition == compose::Condition::kCompleted;
  const Json* desired = member(*service, all ? "total" : "desired");
  out.wanted = desired != nullptr && desired->is_number() ? desired->get<uint64_t>() : 0;
  const std::string update = text(*service, "update");
  const Probation probation(*tasks, wait, wait.updated && update == "updating");
  for (const Json& task : *tasks) count(task, text(*service, "generation"), probation, out);
  // A slot that is started again has not completed.
  if (!wait.periodic)
    std::erase_if(out.ended, [&](const std::string& slot) { return out.tried.contains(slot); });
  if (update.ends_with("paused")) out.paused = text(*service, "update_message");
  out.rolled_back = update.starts_with("rollback");
  auto verdicts = ask_verdicts(agent);
  if (!verdicts) return fail(verdicts.error());
  out.verdict = std::move((*verdicts)[name]);
  return out;
}

std::string reached(const std::string& name, const Progress& now, compose::Condition condition) {
  if (condition == compose::Condition::kCompleted) return name + ": completed";
  const std::string ended =
      now.ended.empty() ? "" : ", " + std::to_string(now.ended.size()) + " completed";
  return name + ": " + std::to_string(now.there.size()) + "/" + std::to_string(now.wanted) +
         " running" + ended;
}

std::string late(const std::string& name, const Progress& now, compose::Condition condition) {
  const bool end = condition == compose::Condition::kCompleted;
  const std::string lack =
      now.meets(condition)
          ? "still " + now.verdict.state
          : "only " + std::to_string(end ? now.ended.size() : now.there.size()) + " of " +
                std::to_string(now.wanted) + (end ? " have completed" : " run");
  return name + ": " + lack + " at the timeout. " +
         (now.verdict.reason.empty() ? "" : now.verdict.reason + " ") + "`kith service ps " + name +
         "` shows more";
}

}  // namespace

Result<std::string> wait_for_service(const AgentClient& agent, const std::string& name,
                                     const ServiceWait& wait) {
  const compose::Condition condition = wait.condition;
  constexpr int kLooksForNone = 5;  // a service that is only just there may have no tasks yet
  Verdict said;
  Deadline said_at;
  for (int looks = 1;; ++looks) {
    const bool last = std::chrono::steady_clock::now() >= wait.deadline;
    const auto now = look(agent, name, wait);
    if (!now) return fail(now.error());
    if (now->verdict.state == "scheduled") return name + ": scheduled";
    if (Status hope = now->verdict.troubled && wait.check_hope ? wait.check_hope() : Status{};
        !hope)
      return fail(name + ": " + hope.error().message);
    if (!now->paused.empty()) return fail(name + ": " + now->paused);
    if (wait.updated && now->rolled_back)
      return fail(name + ": the update failed and is rolled back; `kith service ps " + name +
                  "` shows why");
    std::set<std::string> good = now->there;
    if (wait.periodic) good.insert(now->ended.begin(), now->ended.end());
    if ((wait.may_lack != 0 || good != now->there) && !good.empty() &&
        good.size() + wait.may_lack >= now->wanted)
      return reached(name, *now, condition);
    if (now->done(condition) && (now->wanted > 0 || looks >= kLooksForNone)) {
      if (wait.lasts)
        for (const std::string& warning : now->warnings)
          print_err("warning: %s: Docker on %s\n", name.c_str(), warning.c_str());
      return reached(name, *now, condition);
    }
    const Verdict& verdict = now->verdict;
    if (condition == compose::Condition::kCompleted && now->failed_for_good())
      return fail(name + ": " + verdict.reason + " `docker service update --force " + name +
                  "` runs it again");
    if (last) return fail(late(name, *now, condition));
    if (const Deadline time = std::chrono::steady_clock::now();
        verdict.troubled && verdict.reason != said.reason &&
        (verdict.problem != said.problem || time - said_at >= kReasonInterval)) {
      said = verdict;
      said_at = time;
      print_out("%s: %s\n", name.c_str(), said.reason.c_str());
    }
    std::this_thread::sleep_for(kLook);
  }
}

Result<std::set<std::string>> troubled_services(const AgentClient& agent) {
  const auto verdicts = ask_verdicts(agent);
  if (!verdicts) return fail(verdicts.error());
  std::set<std::string> out;
  for (const auto& [name, verdict] : *verdicts)
    if (verdict.troubled) out.insert(name);
  return out;
}

}  // namespace kith
