#include "cli/projects/stack_apply.h"

#include <algorithm>
#include <csignal>
#include <map>
#include <set>

#include "base/json_path.h"
#include "cli/projects/adopted_volumes.h"
#include "cli/projects/stack_data.h"
#include "cli/projects/stack_undo.h"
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

class Deployment {
 public:
  Deployment(const AgentClient& agent, const StackChoice& choice, const Stack& stack)
      : agent_(agent),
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
  const StackChoice& choice_;
  const Stack& stack_;
  Deadline deadline_;
  std::map<std::string, Condition> waited_;  ///< by key
  std::set<const compose::StackService*> updated_;
  std::map<std::string, std::string> made_;
};

bool record_adopted_volumes(const AgentClient& agent, const Stack& stack) {
  const auto adopts = [](const compose::StackService& service) {
    return !adopted_mounts({{"Spec", service.spec}}).empty();
  };
  const Status noted =
      std::ranges::any_of(stack.services, adopts) ? remember_volumes(agent, stack) : Status{};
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

}  // namespace

int apply_plan(const AgentClient& agent, const StackChoice& choice, const Stack& stack,
               StackPlan& plan) {
  const int status = Deployment(agent, choice, stack).run(plan);
  const bool open = warn_of_ports_in_use(agent, plan);
  return record_adopted_volumes(agent, stack) && open ? status : 1;
}

int adopt_project(const AgentClient& agent, const StackChoice& choice, const Stack& stack,
                  StackPlan& plan, ComposeProject& project) {
  // The terminal may depend on a container that is about to stop, such as a VPN's.
  for (const int number : {SIGHUP, SIGPIPE}) (void)std::signal(number, SIG_IGN);
  const Status stopped = project.take_over();
  if (!stopped) fail_with(stopped.error());
  if (stopped && Deployment(agent, choice, stack).run(plan) == 0) {
    warn_of_ports_in_use(agent, plan);
    return record_adopted_volumes(agent, stack) ? 0 : 1;
  }
  print_err("kith: the adoption failed, and is undone\n");
  if (const Status removed = stopped ? remove_created(agent, plan) : Status{}; !removed) {
    print_err(
        "kith: %s. The old containers stay stopped, so that nothing writes twice. To go back to "
        "Compose, run `kith eject`\n",
        removed.error().message.c_str());
    return 1;
  }
  const std::vector<std::string> left = project.give_back();
  for (const std::string& line : left) print_err("kith: cannot restore %s\n", line.c_str());
  print_err("kith: %s\n", left.empty()
                              ? "the project runs under Compose again"
                              : "run `docker compose up -d --force-recreate` to start the project "
                                "again. That deletes the containers' files outside volumes");
  return 1;
}

}  // namespace kith
