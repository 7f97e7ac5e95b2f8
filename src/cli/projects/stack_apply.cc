#include "cli/projects/stack_apply.h"

#include <algorithm>
#include <csignal>
#include <map>
#include <set>
#include <thread>

#include "base/json.h"
#include "cli/projects/adopted_volumes.h"
#include "cli/projects/local_work.h"
#include "cli/projects/operations.h"
#include "cli/projects/stack_data.h"
#include "cli/report.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"

namespace kith {
namespace {

using compose::Condition;
using compose::Stack;

/// The agent refuses to remove a version that a task still has. The next deployment removes it.
void remove_unused_versions(const AgentClient& agent, const Stack& stack) {
  const auto unused = unused_data_versions(agent, stack);
  if (!unused)
    return print_err("warning: old secrets and configs stay: %s\n", unused.error().message.c_str());
  for (const OldVersion& old : *unused)
    if (agent.ask("DELETE", "/" + old.kind + "s/" + old.id))
      print_out("Removing %s %s\n", old.kind.c_str(), old.name.c_str());
}

Status check_no_task(const AgentClient& agent, const std::string& service) {
  const auto tasks = ask_list(agent, "/kith/v1/tasks");
  if (!tasks) return fail(tasks.error());
  for (const Json& task : *tasks)
    if (text_at(task, "service") == service && text_at(task, "state") == "running")
      return fail(text_at(task, "slot") + " still runs on " + text_at(task, "node"));
  return check_no_container(agent, service);
}

/// Of a service that was removed.
Status await_containers_gone(const AgentClient& agent, const Change& service) {
  const Json& grace = field(service.body, {"TaskTemplate", "ContainerSpec", "StopGracePeriod"});
  const Deadline end = std::chrono::steady_clock::now() + std::chrono::seconds(60) +
                       std::chrono::nanoseconds(grace.is_number() ? grace.get<int64_t>() : 0);
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(200)))
    if (Status gone = check_no_task(agent, service.name);
        gone || std::chrono::steady_clock::now() >= end)
      return gone;
}

class Deployment {
 public:
  /// `operation` is null if the cluster is too old to know of it.
  Deployment(const AgentClient& agent, const StackChoice& choice, const Stack& stack,
             const CommandOperation* operation)
      : agent_(agent),
        operation_(operation),
        choice_(choice),
        stack_(stack),
        deadline_(std::chrono::steady_clock::now() + std::chrono::seconds(choice.timeout_s)) {}

  int run(StackPlan& plan) {
    for (Change& change : plan.changes) {
      // A standby must not be whole before it has the data of every service.
      const bool at_once = choice_.protect.asked && change.kind == ChangeKind::kCreate &&
                           field(change.body, {"Labels"}).contains("kith.depends-on");
      if (change.service != nullptr && !choice_.detach && !at_once)
        if (auto ready = wait_for_dependencies(*change.service); !ready)
          return fail_with(
              {ready.error().code, ready.error().message + "; " + change.name +
                                       ", which depends on it, and later services are not deployed "
                                       "yet. Run the command again to continue"});
      Status done = await_predecessors(plan, change);
      if (done && operation_ != nullptr) done = operation_->held();
      if (done) done = apply(change);
      if (!done) {
        print_err("%s: %s; the earlier changes are applied. Run the command again to continue\n",
                  change.at.empty() ? (change.what + " " + change.name).c_str() : change.at.c_str(),
                  done.error().message.c_str());
        return 1;
      }
    }
    remove_unused_versions(agent_, stack_);
    if (choice_.detach) return 0;
    for (const auto& service : stack_.services)
      if (auto runs = wait_for(service, Condition::kStarted, true); !runs)
        return fail_with(runs.error());
    if (const Status well = wait_until_all_well(); !well) return fail_with(well.error());
    return 0;
  }

 private:
  /// A service may have failed while deploy waited for a later one.
  Status wait_until_all_well() const {
    for (;;) {
      const auto troubled = troubled_services(agent_);
      if (!troubled) return fail(troubled.error());
      const auto service = std::ranges::find_if(
          stack_.services, [&](const auto& one) { return troubled->contains(one.name); });
      if (service == stack_.services.end()) return {};
      const auto reached =
          wait_for_service(agent_, service->name,
                           {Condition::kStarted, true, updated_.contains(&*service), deadline_});
      if (!reached) return fail(reached.error());
      print_out("%s\n", reached->c_str());
    }
  }

  /// `lasts`: at the end.
  Status wait_for(const compose::StackService& service, Condition condition, bool lasts) {
    if (condition == Condition::kHealthy)
      condition = Condition::kStarted;  // it is waited for anyway
    const auto waited = waited_.find(service.key);
    const bool before = waited != waited_.end();
    if (before && (lasts ? waited->second == Condition::kCompleted
                         : waited->second == condition || condition == Condition::kStarted))
      return {};
    waited_[service.key] = condition;
    auto reached = wait_for_service(agent_, service.name,
                                    {condition, lasts, updated_.contains(&service), deadline_});
    if (!reached) return fail(reached.error());
    if (!before || !lasts) print_out("%s\n", reached->c_str());
    return {};
  }

  Status wait_for_dependencies(const compose::StackService& service) {
    for (const auto& [key, condition] : service.depends_on)
      for (const auto& other : stack_.services)
        if (other.key == key)
          if (auto ready = wait_for(other, condition, false); !ready) return ready;
    return {};
  }

  /// A renamed service must not start on its data while the old one still writes to it.
  Status await_predecessors(const StackPlan& plan, const Change& change) const {
    for (const Change& old : plan.changes)
      if (old.kind == ChangeKind::kRemove && !taken_over(old, change).empty())
        if (auto gone = await_containers_gone(agent_, old); !gone) return gone;
    return {};
  }

  Status apply(Change& change) {
    const std::string path = "/" + change.what + "s/";
    switch (change.kind) {
      case ChangeKind::kKeep:
      case ChangeKind::kStray:
        return {};
      case ChangeKind::kRemove:
        print_out("Removing %s %s\n", change.what.c_str(), change.name.c_str());
        return said(agent_.ask("DELETE", path + change.id));
      case ChangeKind::kUpdate:
        print_out("Updating %s %s\n", change.what.c_str(), change.name.c_str());
        put_ids(change);
        if (!change.only_login) updated_.insert(change.service);
        return said(agent_.ask(
            "POST", path + change.id + "/update?version=" + std::to_string(change.version),
            dump(change.body), AgentClient::kPatience, change.registry_auth));
      case ChangeKind::kCreate:
        break;
    }
    print_out("Creating %s %s\n", change.what.c_str(), change.name.c_str());
    put_ids(change);
    const auto answer = agent_.ask("POST", path + "create", dump(change.body),
                                   AgentClient::kPatience, change.registry_auth);
    if (!answer) return fail(answer.error());
    const Json made = Json::parse(*answer, nullptr, false);
    made_[change.what + "/" + change.name] = text_of(member(made, "ID"));
    return {};
  }

  static Status said(const Result<std::string>& answer) {
    if (!answer) return fail(answer.error());
    return {};
  }

  /// Of secrets and configs that were made only now.
  void put_ids(Change& change) const {
    if (change.service == nullptr) return;
    Json& container = change.body["TaskTemplate"]["ContainerSpec"];
    for (const auto& [kind, list, id, name] :
         {std::tuple("secret", "Secrets", "SecretID", "SecretName"),
          {"config", "Configs", "ConfigID", "ConfigName"}}) {
      if (!container.contains(list)) continue;
      for (Json& one : container[list])
        if (const auto found = made_.find(std::string(kind) + "/" + text_of(member(one, name)));
            found != made_.end())
          one[id] = found->second;
    }
  }

  const AgentClient& agent_;
  const CommandOperation* operation_;
  const StackChoice& choice_;
  const Stack& stack_;
  Deadline deadline_;
  std::map<std::string, Condition> waited_;  ///< by key
  std::set<const compose::StackService*> updated_;
  std::map<std::string, std::string> made_;
};

std::vector<std::string> service_names(const Stack& stack) {
  std::vector<std::string> out;
  for (const compose::StackService& service : stack.services) out.push_back(service.name);
  return out;
}

bool record_adopted_volumes(const AgentClient& agent, const Stack& stack) {
  const auto adopts = [](const compose::StackService& service) {
    return !adopted_mounts({{"Spec", service.spec}}).empty();
  };
  const Status noted = std::ranges::any_of(stack.services, adopts)
                           ? remember_volumes(agent, service_names(stack))
                           : Status{};
  if (!noted)
    print_err(
        "kith: cannot record the adopted volumes: %s. Keep the old containers, and deploy again\n",
        noted.error().message.c_str());
  return noted.has_value();
}

/// False if one is in use on every host.
bool warn_of_ports_in_use(const AgentClient& agent, const StackPlan& plan) {
  bool open = true;
  std::optional<Json> status;
  for (const Change& change : plan.changes) {
    if (change.service == nullptr || field(change.body, {"EndpointSpec", "Ports"}).empty())
      continue;
    if (!status)
      status = Json::parse(agent.ask("GET", "/kith/v1/status").value_or(""), nullptr, false);
    for (const Json& line : field(*status, {"ports_in_use", change.name.c_str()}))
      print_err("warning: %s\n", text_of(&line).c_str());
    for (const Json& service : field(*status, {"ports_in_use_everywhere"})) {
      if (text_of(&service) != change.name) continue;
      print_err("kith: service %s is deployed, but a port of it is in use on every host\n",
                change.name.c_str());
      open = false;
    }
  }
  return open;
}

Operation operation_for(const StackChoice& choice, const Stack& stack, const StackPlan& plan,
                        const ComposeProject& project,
                        const std::optional<StackProtection>& protection) {
  Operation out{.project = stack.name,
                .patience = std::chrono::seconds(choice.timeout_s),
                .within = choice.within};
  const bool adopts = choice.adopt || choice.protect.asked;
  if (!adopts && !(protection && protection->is_new())) return out;
  out.kind = Operation::Kind::kProtect;
  out.services = service_names(stack);
  if (adopts) out.way_back = project.way_back();
  out.way_back.new_setting = protection && protection->is_new();
  for (const Change& change : plan.changes)
    if (change.kind == ChangeKind::kCreate)
      out.way_back.created.push_back({change.what, change.name});
  return out;
}

/// The command's own part. Gives what to tell the agent.
OperationSignal change_cluster(const AgentClient& agent, const StackChoice& choice,
                               const Stack& stack, StackPlan& plan, const ComposeProject& project,
                               const CommandOperation* operation) {
  const bool takes_over = !project.in_the_way().empty();
  if (takes_over) {
    // The terminal may depend on a container that is about to stop, such as a VPN's.
    for (const int number : {SIGHUP, SIGPIPE}) (void)std::signal(number, SIG_IGN);
    Status stopped = operation->held();
    if (stopped) stopped = project.take_over();
    if (!stopped) return fail_with(stopped.error()), OperationSignal::kUndo;
  }
  const bool runs = Deployment(agent, choice, stack, operation).run(plan) == 0;
  if (!runs && takes_over) return OperationSignal::kUndo;
  const bool open = warn_of_ports_in_use(agent, plan) || takes_over;
  return record_adopted_volumes(agent, stack) && open && runs ? OperationSignal::kDone
                                                              : OperationSignal::kDrop;
}

/// False unless it has finished.
bool hand_to_agent(CommandOperation& operation, OperationSignal signal) {
  using enum Operation::State;
  const Operation& record = operation.record();
  const Status known = operation.end(signal);
  if (record.kind == Operation::Kind::kDeploy || signal == OperationSignal::kDrop)
    return signal == OperationSignal::kDone;
  if (!known) return fail_with(known.error()), false;
  if (record.state == kUndone && record.way_back.takes_over)
    print_err(
        "kith: the adoption failed, and is undone\nkith: the project runs under Compose again\n");
  else if (record.state != kFinished)
    fail_with(outcome_of(record).error());
  if (record.state == kFailed && record.step == "remove")
    fail_with(
        "the old containers stay stopped, so that nothing writes twice. To go back to "
        "Compose, run `kith eject`");
  return record.state == kFinished;
}

}  // namespace

int apply_plan(const AgentClient& agent, const StackChoice& choice, const Stack& stack,
               StackPlan& plan, const ComposeProject& project,
               const std::optional<StackProtection>& protection) {
  const Operation wanted = operation_for(choice, stack, plan, project, protection);
  const bool replaces = wanted.way_back.takes_over || !wanted.way_back.containers.empty();
  auto operation = CommandOperation::begin(agent, wanted);
  // While hosts run an older kith, only what needs no way back can be done.
  if (!operation && (replaces || operation.error().code == ErrorCode::kConflict))
    return fail_with(operation.error());
  const Status stored = protection ? protection->commit() : Status{};
  if (!stored) fail_with(stored.error());
  OperationSignal signal = stored ? change_cluster(agent, choice, stack, plan, project,
                                                   operation ? &*operation : nullptr)
                                  : OperationSignal::kDrop;
  // An agent that has taken over decides what stays, and the command reports its outcome.
  if (signal == OperationSignal::kDrop && operation && !operation->held())
    signal = OperationSignal::kUndo;
  if (signal == OperationSignal::kDrop && protection) protection->undo();
  if (operation ? !hand_to_agent(*operation, signal) : signal != OperationSignal::kDone) return 1;
  return protection ? protection->finish() : 0;
}

}  // namespace kith
