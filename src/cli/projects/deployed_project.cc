#include "cli/projects/deployed_project.h"

#include <algorithm>
#include <set>
#include <utility>

#include "api/port_ranges.h"
#include "base/json.h"
#include "base/listed.h"
#include "cli/host_view.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/project.h"
#include "io/http.h"
#include "state/daily_labels.h"
#include "state/service_spec.h"

namespace kith {
namespace {

DeployedService deployed_service(const Json& inspected) {
  DeployedService out{{}, text(inspected, "ID"), field(inspected, {"Spec"}), {}};
  fold_ports(out.spec);
  out.name = text(out.spec, "Name");
  if (const auto spec = parse_service_spec(dump(out.spec)))
    for (const Dependency& on : spec->dependencies)
      out.depends_on[on.service] =
          on.until == Dependency::Until::kCompleted ? compose::Condition::kCompleted
          : on.until == Dependency::Until::kHealthy ? compose::Condition::kHealthy
                                                    : compose::Condition::kStarted;
  return out;
}

/// Labels that were written by hand can form a cycle, which is broken anywhere.
std::vector<DeployedService> in_start_order(std::map<std::string, DeployedService> left) {
  std::vector<DeployedService> out;
  while (!left.empty()) {
    const auto ready = std::ranges::find_if(left, [&](const auto& one) {
      return std::ranges::none_of(one.second.depends_on,
                                  [&](const auto& on) { return left.contains(on.first); });
    });
    out.push_back(std::move(left.extract(ready == left.end() ? left.begin() : ready).mapped()));
  }
  return out;
}

}  // namespace

bool DeployedService::has_label(const char* label) const {
  return !field(spec, {"Labels", label}).is_null();
}

bool DeployedService::is_job() const {
  const Json& mode = field(spec, {"Mode"});
  return mode.contains("ReplicatedJob") || mode.contains("GlobalJob");
}

bool DeployedService::is_scheduled() const {
  const auto parsed = parse_service_spec(dump(spec));
  return parsed && kith::is_scheduled(*parsed);
}

Result<DeployedProject> DeployedProject::read(const AgentClient& agent, const std::string& name) {
  const auto all = project_services(agent, name);
  if (!all) return fail(all.error());
  DeployedProject out{name, {}, {}};
  std::map<std::string, DeployedService> by_name;
  for (const Json& inspected : *all) {
    const DeployedService service = deployed_service(inspected);
    (service.has_label(kOneOffLabel) ? out.one_offs.emplace_back() : by_name[service.name]) =
        service;
  }
  out.services = in_start_order(std::move(by_name));
  return out;
}

Result<DeployedProject> DeployedProject::chosen(const AgentClient& agent,
                                                const StackChoice& choice) {
  const auto found = project_name(agent, choice);
  if (!found) return fail(found.error());
  if (Status own = check_not_in_place(agent, *found, "`docker compose` there"); !own)
    return fail(own.error());
  auto project = read(agent, *found);
  if (project && project->services.empty() && project->one_offs.empty())
    return fail("project " + *found +
                " is not deployed in this cluster. Run `kith deploy`, or name another with -p" +
                near_name_hint(agent, *found));
  return project;
}

Result<const DeployedService*> DeployedProject::find(const std::string& key) const {
  for (const std::string& meant : {compose::service_name(name, key), key})
    if (const auto at = std::ranges::find(services, meant, &DeployedService::name);
        at != services.end())
      return &*at;
  std::vector<std::string> keys;
  for (const DeployedService& service : services)
    keys.push_back(service.name.substr(service.name.starts_with(name + "_") ? name.size() + 1 : 0));
  return fail("no such service: " + key + ". Project " + name + " has " +
              (keys.empty() ? "none" : listed(keys)) + " deployed");
}

Result<std::vector<DeployedService>> DeployedProject::select(const std::vector<std::string>& keys,
                                                             Dependencies dependencies) const {
  std::set<std::string> names;
  for (const std::string& key : keys) {
    const auto service = find(key);
    if (!service) return fail(service.error());
    names.insert((*service)->name);
  }
  for (auto at = services.rbegin(); at != services.rend(); ++at)
    if (dependencies == Dependencies::kWith && names.contains(at->name))
      for (const auto& [other, condition] : at->depends_on) names.insert(other);
  std::vector<DeployedService> out = services;
  std::erase_if(out, [&](const auto& one) { return !keys.empty() && !names.contains(one.name); });
  return out;
}

Result<std::vector<Json>> unended_tasks(const AgentClient& agent, const DeployedService& service) {
  static const std::set<std::string> kEnded = {"complete", "shutdown", "failed",
                                               "rejected", "remove",   "orphaned"};
  const auto tasks = ask_list(agent, "/kith/v1/tasks");
  if (!tasks) return fail(tasks.error());
  std::vector<Json> out;
  for (const Json& task : *tasks)
    if (text(task, "service") == service.name && !kEnded.contains(text(task, "state")))
      out.push_back(task);
  return out;
}

Status keep_image(const AgentClient& agent, const DeployedService& service, Json& spec) {
  const std::string image = text(field(spec, {"TaskTemplate", "ContainerSpec"}), "Image");
  if (image.find('@') != std::string::npos) return {};
  const auto answer =
      agent.ask("POST", "/kith/v1/images/resolve?registry=0&image=" + percent_encode(image) +
                            "&service=" + service.id);
  if (!answer) return fail(answer.error());
  const Json resolved = Json::parse(*answer, nullptr, false);
  if (const Json& pin = field(resolved, {"before"}); pin.is_object()) spec["KithImage"] = pin;
  return {};
}

Status change_spec(const AgentClient& agent, const DeployedService& service,
                   const std::function<Status(Json&)>& change) {
  const auto now = ask_json(agent, "/services/" + service.id);
  if (!now) return fail(now.error());
  Json spec = field(*now, {"Spec"});
  fold_ports(spec);
  if (Status changed = change(spec); !changed) return changed;
  const std::string version = dump(field(*now, {"Version", "Index"}));
  const auto done =
      agent.ask("POST", "/services/" + service.id + "/update?version=" + version, dump(spec));
  return done ? Status{} : fail(service.name + ": " + done.error().message);
}

}  // namespace kith
