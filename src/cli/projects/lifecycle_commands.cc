#include "cli/projects/lifecycle_commands.h"

#include <algorithm>
#include <csignal>
#include <functional>
#include <map>
#include <set>
#include <thread>

#include "base/json.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "state/daily_labels.h"
#include "state/lifecycle.h"

namespace kith {
namespace {

using DeployedServices = std::vector<DeployedService>;
using std::chrono::steady_clock;

constexpr auto kStopPoll = std::chrono::milliseconds(100);
/// Beyond a service's grace period.
constexpr auto kStopPatience = std::chrono::seconds(60);
constexpr auto kLastRoundPatience = std::chrono::seconds(30);
/// A small folder that was replaced reaches the standby within this.
constexpr auto kNewContentPatience = std::chrono::seconds(10);

// --- Stopping ----------------------------------------------------------------------------------

Status await_stopped(const AgentClient& agent, const DeployedService& service,
                     std::optional<uint32_t> grace_s) {
  const Json& own = field(service.spec, {"TaskTemplate", "ContainerSpec", "StopGracePeriod"});
  const Duration grace = grace_s
                             ? std::chrono::seconds(*grace_s)
                             : std::chrono::nanoseconds(own.is_number() ? own.get<int64_t>() : 0);
  for (const Deadline began = steady_clock::now();; std::this_thread::sleep_for(kStopPoll)) {
    const auto left = unended_tasks(agent, service);
    if (!left) return fail(left.error());
    if (left->empty()) return {};
    if (steady_clock::now() - began - kStopPatience > grace)
      return fail(text(left->front(), "slot") + " has not stopped on " +
                  text(left->front(), "node") +
                  ". Run `kith doctor` there, and then this command again");
  }
}

Status begin_stopping(const AgentClient& agent, const DeployedService& service,
                      std::optional<uint32_t> grace_s) {
  if (wants_no_tasks(service.spec)) return {};
  print_err("Stopping %s\n", service.name.c_str());
  if (!service.has_label(kOneOffLabel))
    return change_spec(agent, service,
                       [&](Json& spec) { return mark_stopped(spec, grace_s), Status{}; });
  const auto removed = agent.ask("DELETE", "/services/" + service.id);
  // Its own client may have been faster.
  return removed || refused(removed.error()) ? Status{} : fail(removed.error());
}

/// `left` is in start order. Services on which none of the rest depends stop together.
Status stop_in_order(const AgentClient& agent, DeployedServices left,
                     std::optional<uint32_t> grace_s) {
  while (!left.empty()) {
    DeployedServices wave;
    DeployedServices needed;
    for (auto at = left.begin(); at != left.end(); ++at) {
      const auto needs_it = [&](const auto& later) { return later.depends_on.contains(at->name); };
      (std::any_of(at + 1, left.end(), needs_it) ? needed : wave).push_back(*at);
    }
    for (const DeployedService& service : wave)
      if (Status begun = begin_stopping(agent, service, grace_s); !begun) return begun;
    for (const DeployedService& service : wave)
      if (Status stopped = await_stopped(agent, service, grace_s); !stopped) return stopped;
    left = std::move(needed);
  }
  return {};
}

/// Any update runs a job again, so none can be stopped.
Status leave_out_jobs(const AgentClient& agent, DeployedServices& services) {
  for (const DeployedService& service : services) {
    if (!service.is_job()) continue;
    const auto tasks = unended_tasks(agent, service);
    if (!tasks) return fail(tasks.error());
    if (!tasks->empty())
      return fail("job " + service.name +
                  " is running, and a job cannot be stopped. Wait for it, " +
                  "or end it with `docker service rm " + service.name + "`");
  }
  std::erase_if(services, std::mem_fn(&DeployedService::is_job));
  return {};
}

/// A user may switch the host off as soon as the command has returned.
void await_last_round(const AgentClient& agent, const std::string& project) {
  for (const Deadline stopped = steady_clock::now();; std::this_thread::sleep_for(2 * kStopPoll)) {
    const auto waited = steady_clock::now() - stopped;
    const Json state = project_state(agent, project).value_or(Json());
    if (field(state, {"standbys"}).empty()) return;
    const Json& lag = field(state, {"lag_ms"});
    if (lag.is_number() && std::chrono::milliseconds(lag.get<int64_t>()) <= waited) return;
    if (waited > kLastRoundPatience)
      return print_err("warning: the standby of %s may lack the last writes; see `kith status`\n",
                       project.c_str());
  }
}

// --- Starting ----------------------------------------------------------------------------------

/// By task ID: why a host has refused to start it.
using Rejections = std::map<std::string, std::string>;

Result<Rejections> rejected_tasks(const AgentClient& agent, const DeployedService& service) {
  const auto tasks = ask_list(agent, "/kith/v1/tasks?service=" + percent_encode(service.id));
  if (!tasks) return fail(tasks.error());
  Rejections out;
  for (const Json& task : *tasks)
    if (text(task, "state") == "rejected")
      out[text(task, "id")] = "cannot start on " + text(task, "node") + ": " + text(task, "error");
  return out;
}

/// No other host takes the place of a primary that refuses a start. One refusal can be a mishap.
Status check_not_refused(const AgentClient& agent, const DeployedService& service,
                         const Rejections& before) {
  auto rejected = rejected_tasks(agent, service);
  if (!rejected) return fail(rejected.error());
  std::erase_if(*rejected, [&](const auto& one) { return before.contains(one.first); });
  return rejected->size() < 2 ? Status{} : fail(rejected->begin()->second);
}

Status check_data_not_gone(const AgentClient& agent, const std::string& service) {
  const auto status = ask_json(agent, "/kith/v1/status");
  if (!status) return fail(status.error());
  for (const Json& problem : field(*status, {"problems"}))
    if (text(problem, "code") == "data_gone" && text(problem, "slot").starts_with(service + "."))
      return fail(text(problem, "text"));
  return {};
}

/// The services run, but no failover is automatic until the standby has what the user has replaced.
void await_new_content(const AgentClient& agent, const std::string& project) {
  for (const Deadline began = steady_clock::now();; std::this_thread::sleep_for(2 * kStopPoll)) {
    const Json state = project_state(agent, project).value_or(Json());
    const Json& objections = field(state, {"objections"});
    const auto incomplete = std::find_if(objections.begin(), objections.end(), [](const Json& one) {
      return text(one, "code") == "standby_incomplete";
    });
    if (incomplete == objections.end()) return;
    if (steady_clock::now() - began > kNewContentPatience)
      return print_err("warning: %s is not protected yet: %s. `kith status` shows when it is\n",
                       project.c_str(), text(*incomplete, "text").c_str());
  }
}

/// The user may have unpacked a backup on the standby, and take the start for its restore.
void warn_of_ignored_data(const AgentClient& agent, const std::string& project) {
  const Json state = project_state(agent, project).value_or(Json());
  if (field(state, {"standbys"}).empty()) return;
  std::vector<std::string> together = strings_in(field(state, {"shares_with"}));
  together.push_back(project);
  for (const Json& fault : ask_list(agent, "/kith/v1/faults").value_or(Json()))
    for (const Json& symptom : field(fault, {"symptoms"}))
      if (text(symptom, "code") == "data_ignored" &&
          std::ranges::count(together, text(symptom, "project")) != 0)
        print_err("warning: %s\n", text(symptom, "text").c_str());
}

/// Which services get new containers. Each includes those before it.
enum class Renew : uint8_t { kStopped, kEnded, kAll };

class ServiceStarter {
 public:
  ServiceStarter(const AgentClient& agent, Renew renew, uint32_t timeout_s)
      : agent_(agent),
        renew_(renew),
        deadline_(steady_clock::now() + std::chrono::seconds(timeout_s)) {}

  Status run(const DeployedServices& services) {
    if (Status allowed = check(services); !allowed) return allowed;
    for (const DeployedService& service : services)
      if (Status begun = begin(service); !begun) return begun;
    for (const std::string& name : begun_) {
      const auto reached = wait(name, compose::Condition::kStarted, renew_ != Renew::kStopped);
      if (!reached) return fail(reached.error());
      print_err("%s\n", reached->c_str());
    }
    return {};
  }

 private:
  [[nodiscard]] Status check(const DeployedServices& services) const {
    std::set<std::string> stopped;
    for (const DeployedService& service : services) {
      if (service.has_label(kDownLabel))
        return fail(service.name + " was taken down. Run `kith deploy` to start it");
      if (was_stopped(service.spec)) stopped.insert(service.name);
    }
    if (stopped.empty()) return {};
    const auto found = ask_outside_writers(agent_, kThoroughSurvey);
    if (!found) return fail(found.error());
    for (const Json& writer : field(*found, {"writers"}))
      if (text(writer, "code") == "second_writer" && stopped.contains(text(writer, "service")))
        return fail("nothing was started, because " + text(writer, "text"));
    return {};
  }

  [[nodiscard]] Result<bool> is_due(const DeployedService& service, bool refused) const {
    if (wants_no_tasks(service.spec)) return was_stopped(service.spec);
    if (service.is_job() || service.is_scheduled() || renew_ == Renew::kStopped) return false;
    if (renew_ == Renew::kAll) return true;
    const auto tasks = unended_tasks(agent_, service);
    if (!tasks) return fail(tasks.error());
    // A host that has refused it would try again only after minutes.
    return std::ranges::all_of(
        *tasks, [&](const Json& task) { return refused && text(task, "state") == "pending"; });
  }

  /// Ends the wait for a service that only the user can help.
  void watch(const DeployedService& service, const Rejections& before) {
    if (service.has_label("io.kith.volume-copies"))
      checks_[service.name] = [this, service, before] {
        return check_not_refused(agent_, service, before);
      };
    // Data that is put back for a waiting service counts as gone until it has stopped changing.
    else if (was_stopped(service.spec))
      checks_[service.name] = [this, name = service.name] {
        return check_data_not_gone(agent_, name);
      };
  }

  Status begin(const DeployedService& service) {
    const auto rejected = rejected_tasks(agent_, service);
    const auto due = rejected ? is_due(service, !rejected->empty()) : fail(rejected.error());
    if (!due) return fail(due.error());
    watch(service, *rejected);
    if (!*due) {
      // An interrupted `kith start` may have begun it, and it may not run yet.
      if (renew_ == Renew::kEnded && !service.is_job() && !wants_no_tasks(service.spec))
        begun_.push_back(service.name);
      return {};
    }
    for (const auto& [other, condition] : service.depends_on) {
      // Agents order the start after a dependency that only has to be started.
      if (std::ranges::count(begun_, other) == 0 ||
          (condition == compose::Condition::kStarted && renew_ != Renew::kAll))
        continue;
      if (const auto ready = wait(other, condition, false); !ready)
        return fail(ready.error().message + "; " + service.name +
                    ", which depends on it, is unchanged");
    }
    const bool stopped = was_stopped(service.spec);
    print_err("%s %s\n", stopped || renew_ != Renew::kAll ? "Starting" : "Restarting",
              service.name.c_str());
    begun_.push_back(service.name);
    return change_spec(agent_, service, [&](Json& spec) {
      if (stopped) return mark_started(spec), Status{};
      Json& task = spec["TaskTemplate"];
      task["ForceUpdate"] = task.value("ForceUpdate", uint64_t{0}) + 1;
      return keep_image(agent_, service, spec);
    });
  }

  [[nodiscard]] Result<std::string> wait(const std::string& name, compose::Condition condition,
                                         bool lasts) const {
    return wait_for_service(
        agent_, name,
        {condition, lasts, false, deadline_, checks_.contains(name) ? checks_.at(name) : nullptr});
  }

  const AgentClient& agent_;
  Renew renew_;
  Deadline deadline_;
  std::vector<std::string> begun_;
  std::map<std::string, std::function<Status()>> checks_;  ///< by service
};

Status renew_services(const AgentClient& agent, const std::string& name,
                      const std::vector<std::string>& keys, Renew renew, uint32_t timeout_s) {
  using enum DeployedProject::Dependencies;
  const auto project = DeployedProject::read(agent, name);
  if (!project) return fail(project.error());
  auto services = project->select(keys, renew == Renew::kAll ? kWithout : kWith);
  if (!services) return fail(services.error());
  // The deployment after `kith down` may have left a profile out.
  const auto down = [](const DeployedService& service) { return service.has_label(kDownLabel); };
  if (keys.empty() && !std::ranges::all_of(*services, down)) std::erase_if(*services, down);
  for (const std::string& key : renew == Renew::kStopped ? std::vector<std::string>{} : keys) {
    const DeployedService& named = **project->find(key);
    if (named.is_job())
      return fail(named.name + " is a job. `docker service update --force " + named.name +
                  "` runs it again");
    if (wants_no_tasks(named.spec) && !was_stopped(named.spec))
      return fail(named.name + " is scaled to 0. Run `docker service scale " + named.name + "=1`");
  }
  Status started = ServiceStarter(agent, renew, timeout_s).run(*services);
  if (started && renew != Renew::kStopped) {
    await_new_content(agent, name);
    warn_of_ignored_data(agent, name);
  }
  return started;
}

int on_project(const AgentClient& agent, const StackChoice& stack,
               const std::function<Status(const std::string& name)>& act) {
  // The terminal may depend on a container that is about to stop, such as a VPN's.
  for (const int number : {SIGHUP, SIGPIPE}) (void)std::signal(number, SIG_IGN);
  const auto project = DeployedProject::chosen(agent, stack);
  const Status done = project ? act(project->name) : fail(project.error());
  return done ? 0 : fail_with(done.error());
}

}  // namespace

Status stop_project(const AgentClient& agent, const std::string& name,
                    const LifecycleChoice& choice) {
  const auto project = DeployedProject::read(agent, name);
  if (!project) return fail(project.error());
  auto services = project->select(choice.services, DeployedProject::Dependencies::kWithout);
  if (!services) return fail(services.error());
  if (Status idle = leave_out_jobs(agent, *services); !idle) return idle;
  if (choice.services.empty())
    services->insert(services->end(), project->one_offs.begin(), project->one_offs.end());
  return stop_in_order(agent, std::move(*services), choice.grace_s);
}

Status resume_project(const AgentClient& agent, const std::string& name,
                      const std::vector<std::string>& services, uint32_t timeout_s) {
  return renew_services(agent, name, services, Renew::kStopped, timeout_s);
}

int stop_services(const AgentClient& agent, const StackChoice& stack,
                  const LifecycleChoice& choice) {
  return on_project(agent, stack, [&](const std::string& name) {
    Status stopped = stop_project(agent, name, choice);
    if (stopped) await_last_round(agent, name);
    return stopped;
  });
}

int start_services(const AgentClient& agent, const StackChoice& stack,
                   const LifecycleChoice& choice) {
  return on_project(agent, stack, [&](const std::string& name) {
    return renew_services(agent, name, choice.services, Renew::kEnded, stack.timeout_s);
  });
}

// A forced update leaves nothing stopped if this command dies. It cannot take another grace period.
int restart_services(const AgentClient& agent, const StackChoice& stack,
                     const LifecycleChoice& choice) {
  return on_project(agent, stack, [&](const std::string& name) {
    if (choice.grace_s)
      if (Status stopped = stop_project(agent, name, choice); !stopped) return stopped;
    return renew_services(agent, name, choice.services, Renew::kAll, stack.timeout_s);
  });
}

}  // namespace kith
