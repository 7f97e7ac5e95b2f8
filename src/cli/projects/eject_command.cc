#include "cli/projects/eject_command.h"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <thread>

#include "base/json.h"
#include "base/listed.h"
#include "cli/named_network.h"
#include "cli/projects/eject_images.h"
#include "cli/projects/eject_plan.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/lifecycle_commands.h"
#include "cli/projects/move_stack.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/projects/project_files.h"
#include "cli/projects/stack_input.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "state/lifecycle.h"

namespace kith {
namespace {

void print_eject_plan(const EjectPlan& plan) {
  print(plan.name + " goes back to Docker Compose on " + plan.host + ".\n");
  for (const std::string& what : plan.elsewhere) print("  " + what + ", and is brought here\n");
  if (plan.needs_deploy) print("  it is deployed once more, because only then can its data move\n");
  for (const std::string& note : plan.notes) print("  " + note + "\n");
  std::vector<std::string> old;
  for (const ComposeContainer& container : plan.containers)
    if (plan.replaces(container) && !container.placeholder) old.push_back(container.name);
  if (!old.empty())
    print("  Compose's old containers are removed, with their files outside volumes: " +
          listed(old) + "\n");
  if (plan.setting && !plan.setting->address.empty())
    print("  " + plan.setting->address + " stops answering. Use the address of " + plan.host +
          "\n");
}

Operation ejection_of(const AgentClient& agent, const EjectPlan& plan,
                      const compose::Stack& stack) {
  Operation out{.project = plan.name, .kind = Operation::Kind::kEject};
  for (const EjectedService& service : plan.services) {
    out.services.push_back(service.name);
    if (!service.id.empty() && !wants_no_tasks(service.spec))
      out.way_back.stopped.push_back(service.name);
  }
  for (const compose::StackNetwork& network : stack.networks)
    if (const Json found = network_named(agent, network.name).value_or(Json());
        !network.external &&
        (found.is_null() || field(found, {"Labels", kStackNameLabel}) == plan.name))
      out.way_back.networks[network.name];
  return out;
}

/// Each step can be repeated. Once the data is here and at rest, the agent removes the project.
class Ejection {
 public:
  Ejection(const AgentClient& agent, const StackChoice& choice, const compose::Stack& stack,
           EjectPlan plan, CommandOperation& operation)
      : agent_(agent),
        choice_(choice),
        stack_(stack),
        name_(stack.name),
        plan_(std::move(plan)),
        operation_(operation) {}

  Status run() {
    Status done;
    for (const auto step : {&Ejection::deploy, &Ejection::tag_images,
                            &Ejection::stop_with_data_here, &Ejection::leave_placeholders}) {
      if (done) done = operation_.held();
      if (done) done = (this->*step)();
    }
    if (!done) fail_with(done.error());
    if (Status known = operation_.end(done ? OperationSignal::kDone : OperationSignal::kUndo);
        !known)
      return known;
    if (Status removed = outcome_of(operation_.record()); !removed) return removed;
    for (const EjectedService& service : plan_.services)
      for (const auto& [path, volume] : service.anonymous)
        print(path + " of " + service.key + " is the anonymous volume " + volume +
              ". Compose loses track of it if you take the project down or prune its container.\n");
    return {};
  }

 private:
  static constexpr Duration kHostsAgree = std::chrono::seconds(60);

  Status plan_again() {
    auto plan = plan_eject(agent_, stack_);
    if (!plan) return fail(plan.error());
    plan_ = std::move(*plan);
    return plan_.refusals.empty() ? Status{} : fail(plan_.refusals.front());
  }

  Status deploy() {
    if (!plan_.needs_deploy) return {};
    StackChoice choice = choice_;
    choice.adopt = true;  // Compose may have been tried here, and have left its network
    choice.within = operation_.record().id;
    return deploy_stack(agent_, choice) == 0 ? plan_again() : fail("the deployment has failed");
  }

  /// As the file has it: `docker stack deploy` adds a digest to the name in the spec.
  static std::string image_of(const EjectedService& service) {
    const std::string written = text_of(&field(service.spec, {"Labels", compose::kImageLabel}));
    const std::string runs =
        text_of(&field(service.spec, {"TaskTemplate", "ContainerSpec", "Image"}));
    return !written.empty() && runs.starts_with(written + "@") ? written : runs;
  }

  Status tag_images() {
    // A service that the files no longer have may be pinned to an older image of the same name.
    std::map<std::string, Json> pins;
    for (const EjectedService& service : plan_.services)
      if (Json& pin = pins[image_of(service)];
          !service.id.empty() &&
          (pin.is_null() ||
           std::ranges::count(stack_.services, service.name, &compose::StackService::name) != 0))
        pin = service.place["pin"];
    for (const auto& [image, pin] : pins)
      if (Status tagged = tag_for_compose(agent_, image, pin); !tagged) return tagged;
    return {};
  }

  Status stop_with_data_here() {
    if (!plan_.deployed()) return {};
    // A standby needs only the last writes, so the project need not start here in between.
    const bool standby =
        plan_.setting && std::ranges::all_of(plan_.services, [&](const EjectedService& one) {
          return field(one.place, {"has_data"}) != true ||
                 std::ranges::count(strings_in(field(one.place, {"copied_to"})), plan_.host) != 0;
        });
    if (Status here = standby ? Status{} : fetch_data(); !here) return here;
    if (Status current = plan_.setting ? await_project_files(agent_, name_) : Status{}; !current)
      return current;
    if (Status own = operation_.held(); !own) return own;
    if (Status stopped = stop_project(agent_, name_); !stopped) return stopped;
    if (Status here = fetch_data(); !here) return here;
    // A service may have saved its configuration as it stopped.
    return plan_.setting ? await_project_files(agent_, name_) : Status{};
  }

  Status fetch_data() {
    if (Status moved = fetch_project_data(agent_, operation_.record()); !moved) return moved;
    for (const Instant end = read_now().mono + kHostsAgree;;
         std::this_thread::sleep_for(std::chrono::milliseconds(300))) {
      Status here = plan_again();
      if (here)
        here = plan_.elsewhere.empty() ? check_standbys_agree() : fail(*plan_.elsewhere.begin());
      if (here || read_now().mono >= end) return here;
    }
  }

  /// After a boot, this host may not have heard yet that one of them has taken over.
  Status check_standbys_agree() const {
    std::set<std::string> standbys;
    for (const EjectedService& service : plan_.services)
      for (const std::string& host : strings_in(field(service.place, {"copied_to"})))
        standbys.insert(host);
    for (const std::string& standby : standbys) {
      const auto theirs = ask_places(agent_, name_, {}, standby);
      if (!theirs) return fail(theirs.error());
      for (const Json& place : field(*theirs, {"services"}))
        if (place["has_data"] == true && place["spread"] != true && place["host"] == standby)
          return fail(standby + " has newer data of " + text_at(place, "name"));
    }
    return {};
  }

  Status leave_placeholders() {
    print("Preparing the containers for Compose\n");
    for (const EjectedService& service : plan_.services) {
      const auto in_order = [&](const ComposeContainer& one) {
        return one.key == service.key && !plan_.replaces(one);
      };
      const auto in_the_way = [&](const ComposeContainer& one) {
        return one.key == service.key && plan_.replaces(one);
      };
      if (std::ranges::any_of(plan_.containers, in_order) &&
          std::ranges::none_of(plan_.containers, in_the_way))
        continue;
      const std::string named = text_of(&field(service.spec, {"Labels", "io.kith.container-name"}));
      const std::string image = image_of(service);
      const ComposeContainer placeholder{
          .id = {},
          .name = named.empty() ? name_ + "-" + service.key + "-1" : named,
          .key = service.key,
          .image = image.substr(0, image.find('@')),
          .anonymous = service.anonymous};
      if (Status left = leave_placeholder(agent_, name_, placeholder); !left) return left;
    }
    return sync_docker_disk(agent_);
  }

  const AgentClient& agent_;
  const StackChoice& choice_;
  const compose::Stack& stack_;
  std::string name_;
  EjectPlan plan_;
  CommandOperation& operation_;
};

}  // namespace

int eject_project(const AgentClient& agent, const StackChoice& choice, bool yes) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  const auto stack = read_stack(agent, choice);
  if (!stack) return fail_with(stack.error(), stack.error().code == ErrorCode::kInvalid);
  if (const Status own = check_not_in_place(agent, stack->name, way_out_of_unit(stack->name)); !own)
    return fail_with(own.error());
  if (const Status idle = await_earlier_command(agent, stack->name, Operation::Kind::kEject); !idle)
    return fail_with(idle.error());
  auto plan = plan_eject(agent, *stack);
  if (!plan) return fail_with(plan.error());
  const Operation ejection = ejection_of(agent, *plan, *stack);
  if (const Status free = check_overlap(agent, ejection); !free)
    plan->refusals.push_back(free.error().message);
  for (const std::string& refusal : plan->refusals) fail_with(refusal);
  if (!plan->refusals.empty()) return fail_with("nothing was changed");
  print_eject_plan(*plan);
  if (!confirm(plan->deployed() ? "It stops until you start it with Compose. Continue?"
                                : "kith runs none of its services. Continue?",
               yes))
    return 1;
  // The terminal may depend on a container that is about to stop, such as a VPN's.
  for (const int number : {SIGHUP, SIGPIPE}) (void)std::signal(number, SIG_IGN);
  const bool copied = plan->setting || !plan->elsewhere.empty();
  std::error_code unknown;
  const std::filesystem::path folder = std::filesystem::current_path(unknown);
  auto operation = CommandOperation::begin(agent, ejection);
  if (!operation) return fail_with(operation.error());
  if (const Status done = Ejection(agent, choice, *stack, std::move(*plan), *operation).run();
      !done)
    return fail_with(
        done.error().message + "\n" + stack->name +
        " is not ready for Compose. Run `kith eject` again, or `kith deploy` to stay with kith");
  if (copied)
    print(
        "The standby copies stay on other hosts as kept data, which `kith volume prune --dry-run` "
        "lists.\n");
  // The project's folder itself can be data, which has taken the place of the shell's.
  if (std::filesystem::current_path(unknown) != folder)
    print("First run `cd " + folder.string() + "` again.\n");
  print(stack->name + " is ready for Compose. Run `docker compose up -d`.\n");
  return 0;
}

}  // namespace kith
