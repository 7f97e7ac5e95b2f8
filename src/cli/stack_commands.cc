#include "cli/stack_commands.h"

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <map>
#include <set>

#include "cli/adopted_volumes.h"
#include "cli/json_path.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "cli/stack_adopt.h"
#include "cli/stack_build.h"
#include "cli/stack_data.h"
#include "cli/stack_input.h"
#include "cli/stack_placement.h"
#include "cli/stack_plan.h"
#include "cli/stack_undo.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "compose/stack.h"

namespace kith {
namespace {

using compose::Condition;
using compose::Stack;

/// Lines that name a file stand alone; others begin with who says them.

/// The stack as the files, this host's images and the cluster's secrets and configs make it.
Result<Stack> prepare_stack(const AgentClient& agent, const StackChoice& choice) {
  auto stack = read_stack(agent, choice);
  if (!stack) return stack;
  if (auto done = choose_data_versions(agent, *stack); !done) return fail(done.error());
  if (auto done = add_built_platforms(agent, *stack); !done) return fail(done.error());
  return stack;
}

/// The Compose project that the stack replaces. Its anonymous volumes go into the stack.
Result<ComposeProject> predecessor(const AgentClient& agent, Stack& stack) {
  auto project = ComposeProject::find(agent, stack);
  if (!project) return project;
  if (auto kept = project->keep_anonymous_volumes(stack); !kept) return fail(kept.error());
  return project;
}

/// Pulls and builds, and plans again with the new images.
Result<StackPlan> get_images(const AgentClient& agent, const PlanOptions& options,
                             std::set<std::string> pulls,
                             const std::vector<const compose::StackBuild*>& builds, Stack& stack) {
  for (const compose::StackBuild* build : builds) pulls.erase(build->image);
  for (const std::string& image : pulls)
    if (auto pulled = run_pull(agent, image); !pulled) return fail(pulled.error());
  for (const compose::StackBuild* build : builds)
    if (auto built = run_build(agent, *build); !built) return fail(built.error());
  if (auto done = add_built_platforms(agent, stack); !done) return fail(done.error());
  return plan_stack(agent, stack, options);
}

/// The agent refuses to remove a version that a task still has. The next deployment removes it.
void remove_unused_versions(const AgentClient& agent, const Stack& stack) {
  const auto unused = unused_data_versions(agent, stack);
  if (!unused)
    return print_err("warning: old secrets and configs stay: %s\n", unused.error().message.c_str());
  for (const OldVersion& old : *unused)
    if (agent.ask("DELETE", "/" + old.kind + "s/" + old.id))
      print_out("Removing %s %s\n", old.kind.c_str(), old.name.c_str());
}

bool waits_for_conditions(const Stack& stack) {
  return std::ranges::any_of(stack.services, [](const compose::StackService& service) {
    return std::ranges::any_of(service.depends_on,
                               [](const auto& on) { return on.second != Condition::kStarted; });
  });
}

void warn(const std::vector<std::string>& warnings) {
  for (const std::string& line : warnings) print_err("warning: %s\n", line.c_str());
}

void print_plan(const StackPlan& plan) {
  for (const std::string& image : plan.pulls)
    print_out("+ image %s, pulled with your login\n", image.c_str());
  for (const Change& change : plan.changes) {
    switch (change.kind) {
      case ChangeKind::kKeep:
        continue;
      case ChangeKind::kStray:
        print_out("  %s %s is not in the file; --prune removes it%s\n", change.what.c_str(),
                  change.name.c_str(),
                  change.what == "service" ? " with its anonymous volumes" : "");
        continue;
      case ChangeKind::kCreate:
        print_out("+ %s %s\n", change.what.c_str(), change.name.c_str());
        break;
      case ChangeKind::kUpdate:
        print_out("~ %s %s\n", change.what.c_str(), change.name.c_str());
        break;
      case ChangeKind::kRemove:
        print_out("- %s %s\n", change.what.c_str(), change.name.c_str());
        break;
    }
    for (const std::string& line : change.lines) print_out("    %s\n", line.c_str());
  }
}

/// Hands on what `docker login` left, to services that stay as they are too: a new password has to
/// reach them. Not to a job, which any update runs again.
Status add_logins(StackPlan& plan) {
  for (Change& change : plan.changes) {
    if (change.service == nullptr) continue;
    const Json& spec = change.body;
    const Json* container = member(*member(spec, "TaskTemplate"), "ContainerSpec");
    auto login = registry_login(text_of(member(*container, "Image")));
    if (!login) return fail(login.error());
    if (login->empty()) continue;
    const Json* mode = member(spec, "Mode");
    const bool job =
        mode != nullptr && (mode->contains("ReplicatedJob") || mode->contains("GlobalJob"));
    if (change.kind == ChangeKind::kKeep && job) continue;
    if (change.kind == ChangeKind::kKeep) {
      change.kind = ChangeKind::kUpdate;
      change.only_login = true;
      change.lines = {"its registry credentials are updated"};
    }
    change.registry_auth = std::move(*login);
  }
  return {};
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
      if (change.service != nullptr && !choice_.detach)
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

/// Prints where the services will run. False if one of them would lose its data.
bool show_placement(const AgentClient& agent, const Stack& stack, const StackPlan& plan,
                    const ComposeProject& project) {
  const auto placement = place_stack(agent, stack, plan, project.successors());
  if (!placement) return fail_with(placement.error()), false;
  warn(placement->warnings);
  for (const std::string& line : placement->faults) print_err("%s\n", line.c_str());
  if (placement->faults.empty() && plan.anything()) print_out("%s", placement->table.c_str());
  return placement->faults.empty();
}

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
      warn({text_of(&line)});
    for (const Json& service : field(*status, {"ports_in_use_everywhere"})) {
      if (text_of(&service) != change.name) continue;
      print_err("kith: service %s is deployed, but a port of it is in use on every host\n",
                change.name.c_str());
      open = false;
    }
  }
  return open;
}

/// Either the stack runs afterwards, or the project does again.
int adopt(const AgentClient& agent, const StackChoice& choice, const Stack& stack, StackPlan& plan,
          ComposeProject& project) {
  // The terminal may depend on a container that is about to stop, such as a VPN's.
  for (const int number : {SIGHUP, SIGPIPE}) (void)std::signal(number, SIG_IGN);
  const Status stopped = project.take_over();
  if (!stopped) fail_with(stopped.error());
  if (stopped && Deployment(agent, choice, stack).run(plan) == 0) {
    warn_of_ports_in_use(agent, plan);
    if (!record_adopted_volumes(agent, stack)) return 1;
    print_out(
        "The old containers are stopped and will not restart. `docker rm` removes them, with all "
        "that they wrote outside volumes and bind mounts. Do not add -v, which deletes volumes.\n");
    return 0;
  }
  print_err("kith: the adoption failed, and is undone\n");
  if (const Status removed = stopped ? remove_created(agent, plan) : Status{}; !removed) {
    print_err(
        "kith: %s. The old containers stay stopped, so that nothing writes twice. Run `docker "
        "stack rm %s`, and when its containers are gone, `docker compose up -d --force-recreate`. "
        "The first deletes the stack's anonymous volumes, except the adopted ones, and the second "
        "the old containers' files outside volumes\n",
        removed.error().message.c_str(), stack.name.c_str());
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

}  // namespace

int deploy_stack(const AgentClient& agent, const StackChoice& choice) {
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  auto stack = prepare_stack(agent, choice);
  if (!stack) return fail_with(stack.error(), stack.error().code == ErrorCode::kInvalid);
  auto project = predecessor(agent, *stack);
  if (!project) return fail_with(project.error());
  const std::string in_the_way = project->in_the_way();
  if (!in_the_way.empty() && !choice.adopt) return fail_with({ErrorCode::kConflict, in_the_way});
  for (const std::string& line : project->obstacles()) print_err("%s\n", line.c_str());
  if (!project->obstacles().empty()) return 1;
  const PlanOptions options{choice.prune, choice.with_registry_auth, project->networks()};
  auto plan = plan_stack(agent, *stack, options);
  if (!plan) {
    warn(stack->warnings);
    return fail_with(plan.error(), plan.error().code == ErrorCode::kInvalid);
  }
  warn(plan->warnings);
  const BuildMode mode = choice.build      ? BuildMode::kAlways
                         : choice.no_build ? BuildMode::kNone
                                           : BuildMode::kAuto;
  const auto builds = builds_to_run(agent, *stack, mode);
  if (!builds) return fail_with(builds.error(), true);
  for (const compose::StackBuild& build : stack->builds)
    if (mode == BuildMode::kAuto &&
        std::ranges::count(*builds, build.image, &compose::StackBuild::image) == 0)
      print_out("Using image %s as it is; --build builds it\n", build.image.c_str());
  if ((!builds->empty() || !plan->pulls.empty()) && !choice.dry_run)
    plan = get_images(agent, options, plan->pulls, *builds, *stack);
  if (!plan) return fail_with(plan.error(), true);
  if (choice.with_registry_auth)
    if (auto known = add_logins(*plan); !known) return fail_with(known.error());
  if (!show_placement(agent, *stack, *plan, *project)) return 1;
  if (choice.dry_run) {
    for (const compose::StackBuild* build : *builds)
      print_out("? image %s is built; if it changes, its services are updated\n",
                build->image.c_str());
    print_plan(*plan);
    print_out("%s\n", plan->anything() || !builds->empty()
                          ? "Nothing was changed: this was a dry run."
                          : "Nothing would change.");
    return 0;
  }
  if (choice.detach && waits_for_conditions(*stack))
    warn({"with --detach, depends_on only orders the services; its conditions are not awaited"});
  if (!in_the_way.empty()) return adopt(agent, choice, *stack, *plan, *project);
  const int status = Deployment(agent, choice, *stack).run(*plan);
  const bool open = warn_of_ports_in_use(agent, *plan);
  return record_adopted_volumes(agent, *stack) && open ? status : 1;
}

int diff_stack(const AgentClient& agent, const StackChoice& choice) {
  auto stack = prepare_stack(agent, choice);
  if (!stack) return fail_with(stack.error(), stack.error().code == ErrorCode::kInvalid), 2;
  const auto project = predecessor(agent, *stack);
  if (!project) return fail_with(project.error()), 2;
  const auto plan = plan_stack(agent, *stack,
                               {.prune = choice.prune,
                                .with_registry_auth = choice.with_registry_auth,
                                .freed_networks = project->networks(),
                                .cached_tags = true});
  if (!plan) return fail_with(plan.error(), plan.error().code == ErrorCode::kInvalid), 2;
  warn(plan->warnings);
  print_plan(*plan);
  return plan->anything() ? 1 : 0;
}

}  // namespace kith
