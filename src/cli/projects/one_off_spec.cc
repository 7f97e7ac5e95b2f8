#include "cli/projects/one_off_spec.h"

#include <algorithm>
#include <cstdlib>
#include <random>
#include <set>

#include "base/hash.h"
#include "base/json.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/lifecycle_commands.h"
#include "cli/projects/project.h"
#include "cli/projects/stack_adopt.h"
#include "cli/projects/stack_build.h"
#include "cli/projects/stack_data.h"
#include "cli/projects/stack_input.h"
#include "cli/projects/stack_placement.h"
#include "cli/stack_plan.h"
#include "cli/terminal.h"
#include "compose/scalars.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

constexpr size_t kLongestServiceName = 63;
constexpr uint32_t kOneOffNames = 16;  // for a service on one host, unless more run at once

/// Proxies and watchers find a service by its labels, so only kith's own and the stack's stay. The
/// agent adds those of a protected project again.
Json one_off_labels(const Json& labels, const RunChoice& choice) {
  static const std::set<std::string> kDropped = {
      "io.kith.container-name",     "io.kith.floating-ip", "io.kith.port-addresses",
      "io.kith.preserve-client-ip", "io.kith.restart",     kProtectedLabel};
  Json out = Json::object();
  for (const auto& [name, value] : labels.items()) {
    // With `eager` it could start on a host without the data.
    if (kDropped.contains(name) || name.starts_with("io.kith.volume-") ||
        name.starts_with("io.kith.schedule") || name == "io.kith.timezone" ||
        (name == "io.kith.failover" && value != "majority"))
      continue;
    if (name.starts_with("io.kith.") || name.starts_with("com.docker.stack.") ||
        (name == "kith.depends-on" && !choice.no_deps))
      out[name] = value;
  }
  return out;
}

/// `NAME` alone takes this process's value, and is unset without one.
void set_variable(const std::string& given, Json& container) {
  const std::string name = given.substr(0, given.find('='));
  Json all = Json::array();
  for (const Json& one : field(container, {"Env"}))
    if (one != name && !text_of(&one).starts_with(name + "=")) all.push_back(one);
  if (const char* own = std::getenv(name.c_str()); name != given || own != nullptr)
    all.push_back(
        name + "=" +
        compose::with_braces_escaped(name != given ? given.substr(name.size() + 1) : own));
  container["Env"] = std::move(all);
}

Status set_process(const RunChoice& choice, Json& container) {
  const ExecChoice& process = choice.process;
  if (choice.entrypoint) {
    const auto line = compose::split_command(*choice.entrypoint);
    if (!line) return fail("--entrypoint " + *choice.entrypoint + ": " + line.error().message);
    container["Command"] = line->words.empty() ? std::vector<std::string>{""} : line->words;
    container.erase("Args");
  }
  if (!choice.command.empty()) container["Args"] = choice.command;
  for (const std::string& variable : process.environment) set_variable(variable, container);
  if (!process.user.empty()) container["User"] = process.user;
  if (!process.directory.empty()) container["Dir"] = process.directory;
  container["TTY"] = process.terminal;
  container["OpenStdin"] = process.interactive;
  container["Healthcheck"] = {{"Test", Json::array({"NONE"})}};
  container["Labels"] = one_off_labels(field(container, {"Labels"}), choice);
  return {};
}

/// A variable that was added since the deployment is easy to miss.
void warn_if_edited(const AgentClient& agent, const StackChoice& stack,
                    const DeployedService& service) {
  const auto file = read_stack(agent, stack);
  if (!file) return;
  const auto own = std::ranges::find(file->services, service.name, &compose::StackService::name);
  const auto differs = [&](std::initializer_list<const char*> path) {
    return field(own->spec, path) != field(service.spec, path);
  };
  if (own != file->services.end() && (differs({"Labels", compose::kImageLabel}) ||
                                      differs({"TaskTemplate", "ContainerSpec", "Env"})))
    print_err(
        "warning: the file has another image or environment for %s. This runs the deployed "
        "version; `kith deploy` applies the file\n",
        service.name.c_str());
}

/// A one-off of a service that is not deployed, such as one with a profile.
class FileOneOff {
 public:
  FileOneOff(const AgentClient& agent, const DeployedProject& project, const RunChoice& choice)
      : agent_(agent), project_(project), choice_(choice) {}

  Result<Json> prepare(const StackChoice& files, const std::string& suffix) {
    if (Status found = read(files); !found) return fail(found.error());
    const auto old = ComposeProject::find(agent_, stack_);
    if (!old) return fail(old.error());
    if (!old->in_the_way().empty()) return fail(old->in_the_way());
    Status done = old->keep_anonymous_volumes(stack_);
    if (done) done = choose_data_versions(agent_, stack_);
    if (done) done = narrow(suffix);
    if (done) done = build();
    if (done && !deployed_.empty())
      done = resume_project(agent_, project_.name, deployed_, files.timeout_s);
    if (!done) return fail(done.error());
    // Only the second plan has the IDs of new secrets and configs.
    if (auto first = create_missing(false); !first) return first;
    return create_missing(true);
  }

 private:
  Status read(StackChoice files) {
    const auto has_it = [&](const compose::Stack& one) {
      return std::ranges::count(one.services, choice_.service, &compose::StackService::key) != 0;
    };
    auto stack = read_stack(agent_, files);
    files.profiles = {"*"};
    if (!stack || !has_it(*stack)) stack = read_stack(agent_, files);
    if (!stack) return fail(stack.error());
    if (!has_it(*stack)) return fail(project_.find(choice_.service).error());
    stack_ = std::move(*stack);
    return {};
  }

  /// Leaves the dependencies that are not deployed, and the one-off after them.
  Status narrow(const std::string& suffix) {
    std::set<std::string> keys = {choice_.service};
    for (auto at = stack_.services.rbegin(); at != stack_.services.rend(); ++at) {
      if (!keys.contains(at->key) || choice_.no_deps) continue;
      if (project_.find(at->key))
        deployed_.push_back(keys.extract(at->key).value());
      else
        for (const auto& [key, condition] : at->depends_on) keys.insert(key);
    }
    std::erase_if(stack_.services, [&](const auto& one) { return !keys.contains(one.key); });
    std::erase_if(stack_.builds, [&](const auto& one) { return !keys.contains(one.service); });
    for (const std::string& key : deployed_)
      if ((*project_.find(key))->has_label(kDownLabel))
        return fail(choice_.service + " depends on " + key +
                    ", which was taken down. Add --no-deps, or run `kith deploy` first");
    compose::StackService& own = stack_.services.back();
    auto spec = one_off_spec(own.spec, choice_, suffix);
    if (!spec) return fail(spec.error());
    own.spec = std::move(*spec);
    own.name = text(own.spec, "Name");
    return {};
  }

  Status build() {
    const auto builds = builds_to_run(agent_, stack_, BuildMode::kAuto);
    if (!builds) return fail(builds.error());
    for (const compose::StackBuild* one : *builds)
      if (Status built = run_build(agent_, *one); !built) return built;
    return add_built_platforms(agent_, stack_);
  }

  /// Creates the missing dependencies, or else everything but services. Returns the one-off's spec.
  Result<Json> create_missing(bool services) {
    const auto plan = plan_stack(agent_, stack_, {});
    if (!plan) return fail(plan.error());
    for (const std::string& image : plan->pulls)
      if (Status pulled = run_pull(agent_, image); !pulled) return fail(pulled.error());
    if (services) {
      const auto placement = place_stack(agent_, stack_, *plan, {});
      if (!placement) return fail(placement.error());
      if (!placement->faults.empty()) return fail(placement->faults.front());
    }
    Json own;
    for (const Change& change : plan->changes) {
      if (change.service == &stack_.services.back()) {
        own = change.body;
      } else if (change.kind == ChangeKind::kCreate && services == (change.service != nullptr)) {
        print_err("Creating %s %s\n", change.what.c_str(), change.name.c_str());
        const auto made = agent_.ask("POST", "/" + change.what + "s/create", dump(change.body));
        if (!made) return fail(made.error());
      }
    }
    return own;
  }

  const AgentClient& agent_;
  const DeployedProject& project_;
  const RunChoice& choice_;
  compose::Stack stack_;
  std::vector<std::string> deployed_;  ///< keys of the dependencies that the cluster has
};

}  // namespace

std::string one_off_suffix(const std::string& host, const std::vector<DeployedService>& running,
                           uint32_t draw) {
  for (uint32_t number = 0, skip = draw % kOneOffNames;; ++number) {
    std::string suffix = std::to_string(static_cast<uint32_t>(stable_hash(host, number)));
    const auto has_it = [&](const DeployedService& one) { return one.name.ends_with(suffix); };
    if (std::ranges::none_of(running, has_it) && skip-- == 0) return suffix;
  }
}

Result<std::string> free_one_off_suffix(const AgentClient& agent, const std::string& stack) {
  const auto self = ask_json(agent, "/nodes/self");
  if (!self) return fail(self.error());
  const auto project = DeployedProject::read(agent, stack);
  if (!project) return fail(project.error());
  return one_off_suffix(text(*self, "ID"), project->one_offs, std::random_device()());
}

std::string one_off_name(const std::string& service, const std::string& suffix) {
  const std::string end = "-run-" + suffix;
  return service.substr(0, kLongestServiceName - end.size()) + end;
}

Result<Json> one_off_spec(Json spec, const RunChoice& choice, const std::string& suffix) {
  const std::string service = text(spec, "Name");
  Json task = std::move(spec["TaskTemplate"]);
  if (Status set = set_process(choice, task["ContainerSpec"]); !set) return fail(set.error());
  task["RestartPolicy"] = {{"Condition", "none"}};
  // It must fit beside the service.
  if (field(task, {"Resources"}).is_object()) task["Resources"].erase("Reservations");
  for (Json& network : task["Networks"]) network = {{"Target", text(network, "Target")}};
  Json constraints = Json::array();
  for (const Json& one : field(task, {"Placement", "Constraints"}))
    if (one != kStoppedConstraint) constraints.push_back(one);
  task["Placement"]["Constraints"] = std::move(constraints);

  Json labels = one_off_labels(spec["Labels"], choice);
  labels[kOneOffLabel] = service;
  if (!choice.volumes.empty()) labels[kOneOffBindsLabel] = dump(choice.volumes);
  return Json{{"Name", one_off_name(service, suffix)},
              {"Labels", std::move(labels)},
              {"TaskTemplate", std::move(task)},
              {"Mode", {{"Replicated", {{"Replicas", 1}}}}},
              {"EndpointSpec", {{"Mode", "dnsrr"}}}};
}

Result<Json> prepare_one_off(const AgentClient& agent, const StackChoice& stack,
                             const RunChoice& choice) {
  const auto name = project_name(agent, stack);
  if (!name) return fail(name.error());
  const auto project = DeployedProject::read(agent, *name);
  if (!project) return fail(project.error());
  const auto suffix = free_one_off_suffix(agent, *name);
  if (!suffix) return fail(suffix.error());
  const auto found = project->find(choice.service);
  if (!found) return FileOneOff(agent, *project, choice).prepare(stack, *suffix);
  const DeployedService& service = **found;
  if (service.has_label(kDownLabel)) {  // only the file still has its networks
    auto spec = FileOneOff(agent, *project, choice).prepare(stack, *suffix);
    const auto image = {"TaskTemplate", "ContainerSpec", "Image"};
    if (spec && field(*spec, image) == field(service.spec, image))
      if (Status kept = keep_image(agent, service, *spec); !kept) return fail(kept.error());
    return spec;
  }
  warn_if_edited(agent, stack, service);
  auto spec = one_off_spec(service.spec, choice, *suffix);
  if (!spec) return spec;
  std::vector<std::string> dependencies;
  for (const auto& [other, condition] : service.depends_on)
    if (!choice.no_deps && project->find(other)) dependencies.push_back(other);
  Status done = keep_image(agent, service, *spec);
  if (done && !dependencies.empty())
    done = resume_project(agent, *name, dependencies, stack.timeout_s);
  if (!done) return fail(done.error());
  return spec;
}

}  // namespace kith
