#include "cli/stack_commands.h"

#include <algorithm>
#include <cstdio>
#include <map>
#include <set>
#include <sstream>

#include "base/json.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/operations.h"
#include "cli/projects/stack_adopt.h"
#include "cli/projects/stack_apply.h"
#include "cli/projects/stack_build.h"
#include "cli/projects/stack_conversion.h"
#include "cli/projects/stack_data.h"
#include "cli/projects/stack_input.h"
#include "cli/projects/stack_placement.h"
#include "cli/projects/stack_protection.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "cli/snapshots/snapshot_commands.h"
#include "cli/stack_plan.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "compose/stack.h"

namespace kith {
namespace {

using compose::Condition;
using compose::Stack;

/// The stack as the files, this host's images and the cluster's secrets and configs make it.
Result<Stack> prepare_stack(const AgentClient& agent, const StackChoice& choice) {
  auto stack = read_stack(agent, choice);
  if (!stack) return stack;
  if (Status own = check_not_in_place(
          agent, stack->name,
          choice.protect.asked ? "`kith protect --in-place`" : "`docker compose up -d` there");
      !own)
    return fail(own.error());
  if (auto done = choose_data_versions(agent, *stack); !done) return fail(done.error());
  if (auto done = add_built_platforms(agent, *stack); !done) return fail(done.error());
  return stack;
}

/// The Compose project that the stack replaces. Its anonymous volumes and host names go into the
/// stack.
Result<ComposeProject> predecessor(const AgentClient& agent, Stack& stack) {
  auto project = ComposeProject::find(agent, stack);
  if (!project) return project;
  if (auto kept = project->keep_anonymous_volumes(stack); !kept) return fail(kept.error());
  if (auto kept = keep_host_names(agent, *project, stack); !kept) return fail(kept.error());
  if (auto free = check_container_names(agent, *project, stack); !free) return fail(free.error());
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

bool waits_for_conditions(const Stack& stack) {
  return std::ranges::any_of(stack.services, [](const compose::StackService& service) {
    return std::ranges::any_of(service.depends_on,
                               [](const auto& on) { return on.second != Condition::kStarted; });
  });
}

void warn(const std::vector<std::string>& warnings) {
  for (const std::string& line : warnings) print_err("warning: %s\n", line.c_str());
}

void print_notes(const std::vector<std::string>& notes) {
  for (const std::string& line : notes) print(line + "\n");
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

/// For a stack whose plan has failed.
Json unplanned_specs(const Stack& stack) {
  Json specs = Json::array();
  for (compose::StackService service : stack.services) {
    Json& task = service.spec["TaskTemplate"];
    task.erase("Networks");
    for (const char* list : {"Secrets", "Configs"}) task["ContainerSpec"].erase(list);
    specs.push_back(dump(service.spec));
  }
  return specs;
}

/// Shows what protection would do, and every reason against it at once. False if there is one.
bool review_protection(const AgentClient& agent, const Stack& stack, const Result<StackPlan>& plan,
                       const ComposeProject& project, StackProtection& protection) {
  std::vector<std::string> reasons = project.obstacles();
  const auto add = [&](const std::vector<std::string>& more) {
    reasons.insert(reasons.end(), more.begin(), more.end());
  };
  std::istringstream faults(plan ? "" : plan.error().message);
  for (std::string line; std::getline(faults, line);) reasons.push_back(line);
  if (const auto refusals = protection.assess(plan ? draft_specs(*plan) : unplanned_specs(stack))) {
    const bool deployed = !project_services(agent, stack.name).value_or(Json()).empty();
    protection.print_plan(project.runs() ? "Docker Compose" : deployed ? "kith" : "");
    add(*refusals);
  } else if (plan) {
    add({refusals.error().message});
  }
  add(protection.check_files());
  if (plan) {
    for (const Change& change : plan->changes)
      if (change.kind == ChangeKind::kStray &&
          !field(change.body, {"Labels"}).contains(kProtectedLabel))
        reasons.push_back("service " + change.name +
                          " is in the stack, but not in these files. Add its file or its "
                          "--profile, or remove it with `kith deploy --prune`");
    const auto placement = place_stack(agent, stack, *plan, project.successors());
    add(placement ? placement->faults : std::vector{placement.error().message});
    if (placement) warn(placement->warnings);
  }
  if (reasons.empty()) return true;
  print_err("kith: %s cannot be protected, and nothing was changed:\n", stack.name.c_str());
  for (const std::string& line : reasons) print_err("- %s\n", line.c_str());
  return false;
}

/// A deployment of a stack that is protected already. False if its files are outdated.
bool review_update(const StackPlan& plan, StackProtection& protection) {
  const std::vector<std::string> outdated = protection.check_files();
  for (const std::string& line : outdated) print_err("%s\n", line.c_str());
  for (const Change& change : plan.changes)
    if (change.kind == ChangeKind::kStray)
      warn({"service " + change.name +
            " is not in the file, and stays. --prune removes it with its anonymous volumes"});
  if (outdated.empty() && std::ranges::any_of(plan.changes, &Change::new_mounts))
    warn(protection.assess(draft_specs(plan)).value_or(std::vector<std::string>{}));
  return outdated.empty();
}

bool confirm_protection(const Stack& stack, const StackChoice& choice, const StackPlan& plan,
                        const ComposeProject& project) {
  if (!plan.anything() || !choice.protect.asked) return true;
  const bool updates = std::ranges::count(plan.changes, ChangeKind::kUpdate, &Change::kind) != 0;
  const std::string effect = project.runs() ? " restarts once."
                             : updates      ? " restarts at most once."
                                            : " starts now.";
  return confirm(stack.name + effect + " Continue?", choice.protect.yes);
}

/// Compose keeps a container's own files until it recreates the container. False if there are none.
bool warn_of_lost_files(const ComposeProject& project, const Stack& stack) {
  const std::vector<std::string> lines = project.lost_files(stack);
  warn(lines);
  if (!lines.empty())
    print_err(
        "A service starts without such files, and loses new ones at each restart and reboot. If "
        "they are data, copy them out with `docker cp`, and mount a volume or folder there "
        "first.\n");
  return !lines.empty();
}

/// Gives the way back to it. The cluster still has the files and image pins of the last deployment,
/// whatever the user has edited or tagged since.
Result<std::string> snapshot_before_deploy(const AgentClient& agent, const std::string& project) {
  const auto services = project_services(agent, project);
  if (!services) return fail(services.error());
  if (services->empty())
    return fail("kith does not run " + project + " yet. Deploy it without --snapshot");
  const auto taken = take_snapshot(agent, project, "deploy");
  if (!taken) return fail(taken.error());
  const std::string command = "kith snapshot restore " + project + " ";
  if (taken->failing)
    return project + " was failing before this deploy, so snapshot " + taken->id +
           " may hold damaged data. Find the one from before the first failure with `kith "
           "snapshot ls " +
           project + "`, and run `" + command + "ID`.";
  return "To bring back the images and data from before this deploy, run:\n  " + command +
         taken->id;
}

}  // namespace

int deploy_stack(const AgentClient& agent, const StackChoice& choice) {
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  auto stack = prepare_stack(agent, choice);
  if (!stack) return fail_with(stack.error(), stack.error().code == ErrorCode::kInvalid);
  const auto kind =
      choice.adopt || choice.protect.asked ? Operation::Kind::kProtect : Operation::Kind::kDeploy;
  if (!choice.dry_run && choice.within.empty()) {
    Status free = await_earlier_command(agent, stack->name, kind);
    if (free) free = check_overlap(agent, {.project = stack->name, .kind = kind});
    if (!free) return fail_with(free.error());
  }
  auto project = predecessor(agent, *stack);
  if (!project) return fail_with(project.error());
  const std::string in_the_way = project->in_the_way();
  if (!in_the_way.empty() && !choice.adopt && !choice.protect.asked)
    return fail_with({ErrorCode::kConflict, in_the_way});
  auto chosen = StackProtection::choose(agent, *stack, choice);
  if (!chosen) return fail_with(chosen.error());
  std::optional<StackProtection>& protection = *chosen;
  const bool protects = protection && protection->promised();
  if (!protects && !project->obstacles().empty()) {
    for (const std::string& line : project->obstacles()) print_err("%s\n", line.c_str());
    return 1;
  }
  // The deployment within an ejection gives the project back to Compose.
  const bool loses_files = choice.within.empty() && warn_of_lost_files(*project, *stack);
  PlanOptions options{choice.prune, choice.with_registry_auth, project->networks()};
  if (protection) options.protection = to_json(protection->setting());
  auto plan = plan_stack(agent, *stack, options);
  if (protects) {
    if (!review_protection(agent, *stack, plan, *project, *protection)) return 1;
    if (const std::string setting = to_json(protection->setting());
        std::exchange(options.protection, setting) != setting)
      plan = plan_stack(agent, *stack, options);
  }
  if (!plan) {
    warn(stack->warnings);
    return fail_with(plan.error(), plan.error().code == ErrorCode::kInvalid);
  }
  warn(plan->warnings);
  if (protection && !protects && !review_update(*plan, *protection)) return 1;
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
  if (!protects && !show_placement(agent, *stack, *plan, *project)) return 1;
  pin_host_names(agent, *plan);
  const bool adopts = choice.adopt || choice.protect.asked;
  if (adopts) print_notes(adoption_changes(agent, *project, *stack));
  if (protects) print_notes(failover_delays(*plan, protection->mounts()));
  if (choice.dry_run) {
    for (const compose::StackBuild* build : *builds)
      print_out("? image %s is built; if it changes, its services are updated\n",
                build->image.c_str());
    if (!choice.protect.asked) print_plan(*plan);
    print_out("%s\n", plan->anything() || !builds->empty()
                          ? "Nothing was changed: this was a dry run."
                          : "Nothing would change.");
    return 0;
  }
  if (choice.detach && waits_for_conditions(*stack))
    warn({"with --detach, depends_on only orders the services; its conditions are not awaited"});
  if (loses_files && !confirm("Go on without the files outside the mounts?", choice.protect.yes))
    return 1;
  if (protection && !confirm_protection(*stack, choice, *plan, *project)) return 1;
  const auto way_back =
      choice.snapshot ? snapshot_before_deploy(agent, stack->name) : std::string();
  if (!way_back)
    return fail_with("there is no snapshot, so nothing was deployed: " + way_back.error().message);
  const int status = apply_plan(agent, choice, *stack, *plan, *project, protection);
  if (choice.snapshot && (status != 0 || choice.detach)) print_err("%s\n", way_back->c_str());
  return status;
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
                                .cached_tags = true,
                                .accepts_docker_specs = true});
  if (!plan) return fail_with(plan.error(), plan.error().code == ErrorCode::kInvalid), 2;
  warn(plan->warnings);
  print_plan(*plan);
  return plan->anything() ? 1 : 0;
}

}  // namespace kith
