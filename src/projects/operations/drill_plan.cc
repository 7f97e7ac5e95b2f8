#include "projects/operations/drill_plan.h"

#include <algorithm>
#include <ranges>

#include "base/json.h"
#include "base/listed.h"
#include "engine/plan.h"
#include "failover/policy.h"
#include "failover/unit_moves.h"
#include "projects/hosts/unit_status.h"
#include "projects/protection_checks.h"
#include "state/network_options.h"
#include "state/proxy_sites.h"

namespace kith {
namespace {

std::vector<DrillPort> drill_ports(const Project& project) {
  std::vector<DrillPort> out;
  for (const auto& [name, member] : unit_or_empty(project).projects)
    for (const UnitPort& port : member.ports)
      if (port.protocol == "tcp" && port.address.empty() && out.size() < kMaxDrillPorts)
        out.push_back({project.setting.value_or(Protection{}).address, port.number});
  for (const ServiceEntry* service : project.services) {
    const ServiceSpec& spec = service->doc.spec;
    for (const PortSpec& port : spec.ports) {
      const bool bound =
          !port.addresses.empty() && std::ranges::none_of(port.addresses, is_wildcard_address);
      // This host cannot reach what another has bound to an address of its own.
      if (port.protocol != "tcp" || port.published == 0 || spec.replicas == 0 ||
          is_scheduled(spec) || (bound && port.host_mode) || out.size() == kMaxDrillPorts)
        continue;
      out.push_back({bound                   ? port.addresses.front()
                     : spec.floating.empty() ? ""
                                             : spec.floating.front().text(),
                     port.published});
    }
  }
  return out;
}

/// `published`: where a proxy may be. One on port 80 redirects to its other ports.
void add_sites(const std::set<std::string>& sites, const std::vector<DrillPort>& published,
               const std::string& address, std::vector<DrillPort>& ports) {
  constexpr uint16_t kHttp = 80;
  auto proxy = std::ranges::find(published, kHttp, &DrillPort::number);
  if (proxy == published.end()) proxy = std::ranges::find(published, kHttps, &DrillPort::number);
  DrillPort port = proxy == published.end() ? DrillPort{address, kHttp} : *proxy;
  for (const std::string& site : sites | std::views::take(kMaxDrillSites)) {
    port.site = site;
    ports.push_back(port);
  }
}

void add_sites(const Project& host, std::vector<DrillPort>& ports) {
  std::set<std::string> sites;
  for (const auto& [name, member] : unit_or_empty(host).projects)
    sites.insert(member.sites.begin(), member.sites.end());
  add_sites(sites, ports, host.setting.value_or(Protection{}).address, ports);
}

std::string move_instead(const Project& project, const ClusterView& view) {
  for (const NodeEntry& node : view.nodes) {
    const auto runs_there = [&](const TaskRecord& task) {
      return task.node == node.view.id && task.state == TaskState::kRunning &&
             project.set->has(task.slot);
    };
    if (is_reachable(node.view) && node.view.runs_tasks &&
        std::ranges::none_of(view.tasks, runs_there))
      return ". Try " + project.subject().move_command(node.view.name);
  }
  return {};
}

/// Empty if nothing speaks against it.
std::string drill_obstacle(const Project& project, const ClusterView& view) {
  if (project.set == nullptr) return "it is not protected. Run `kith protect` in its folder";
  const CopySet& set = *project.set;
  if (!any_member_runs(project)) return "it is stopped. Run `kith deploy` in its folder";
  if (set.items.empty()) return "it has no data, and so no standby" + move_instead(project, view);
  if (set.phase != CopySet::Phase::kServing || set.primary != view.self)
    return set.waits ? "it " + set.waits.text()
                     : "it is starting or changing hosts. Try again when that is over";
  const ProjectChecks checks = check_projects(view)[project.name];
  for (const Objections* list : {&checks.of_services, &checks.of_hosts})
    if (!list->empty()) return list->front().text;
  for (const auto& [name, member] : unit_or_empty(project).projects)
    if (const Objections own = unit_project_objections(project, name, view); !own.empty())
      return own.front().text;
  if (!checks.of_return.empty()) return "it could not come back: " + checks.of_return.front().text;
  if (const auto unfit = set.unfit.find(set.primary); unfit != set.unfit.end())
    return "its primary reports: " + unfit->second.cause;
  return {};
}

tl::unexpected<Error> cannot_drill(const Subject& project, const std::string& why) {
  return fail(ErrorCode::kConflict, project.text() + " cannot be drilled: " + why);
}

}  // namespace

Result<Operation> plan_drill(const Project& project, const ClusterView& view) {
  if (Status free = view.operations.check(Activity::kDrill, project.name); !free)
    return fail(free.error());
  if (project.services.empty())
    return fail(ErrorCode::kNotFound, "kith does not run the project " + project.name +
                                          ". `kith protect` in its folder starts it");
  if (const std::string why = drill_obstacle(project, view); !why.empty())
    return cannot_drill(project.subject(), why);
  const CopySet& set = *project.set;
  Drill drill{.id = project.last_drill ? project.last_drill->id + 1 : 1,
              .home = set.primary,
              .home_name = view.name_of(set.primary),
              .ports = drill_ports(project),
              .started = view.now.wall};
  add_sites(project, drill.ports);
  for (const NodeEntry& node : view.nodes) {
    const auto standby = set.record.standbys.find(node.view.id);
    if (standby == set.record.standbys.end() || standby->second != StandbyState::kCurrent ||
        node.view.liveness != Liveness::kAlive || set.obstacles.contains(node.view.id) ||
        set.unfit.contains(node.view.id))
      continue;
    // Two standbys take turns.
    if (!drill.standby.none() && project.last_drill && project.last_drill->standby == node.view.id)
      continue;
    drill.standby = node.view.id;
    drill.standby_name = node.view.name;
  }
  if (drill.standby.none())
    return cannot_drill(project.subject(), "no standby is ready. `kith status` shows why");
  if (const MoveOutlook outlook =
          move_outlook(view.placement->storage, set, drill.standby, TransferDoc::Mode::kCarry);
      !outlook.displaced.empty())
    return cannot_drill(project.subject(), drill.standby_name + " has files of its own in " +
                                               listed(outlook.displaced) +
                                               ". Move them away there");
  if (const Unhealthy found = unhealthy_on(drill.home_name, project, view); !found.text.empty())
    return cannot_drill(project.subject(), found.text);
  return Operation{.project = project.name,
                   .kind = Operation::Kind::kDrill,
                   .of_host = project.subject().is_host(),
                   .drill = drill};
}

Status check_drill_ports(const Operation& drill, const ClusterView& view) {
  const std::vector<DrillPort>& ports = drill.drill.ports;
  const auto open = [](const DrillPort& port) { return port.before != PortAnswer::kClosed; };
  if (ports.empty() || !ports.front().site.empty() || std::ranges::any_of(ports, open)) return {};
  return cannot_drill(drill.subject(), "it does not answer at " +
                                           drill_endpoint(ports.front(), view.self, view).text() +
                                           " even now. See `kith logs` in its folder");
}

std::vector<DrillPort> ports_of_member(const Project& host, const std::string& name) {
  const UnitProject& member = host.unit->projects.at(name);
  std::vector<DrillPort> out = drill_ports(host);
  add_sites(host, out);
  std::erase_if(out, [&](const DrillPort& port) {
    return !member.ports.contains({"tcp", port.number}) && !member.sites.contains(port.site);
  });
  return out;
}

std::vector<DrillPort> ports_of_stack(const Project& stack, const ClusterView& view) {
  std::set<std::string> sites;
  for (const ServiceEntry* service : stack.services) {
    const Json spec = Json::parse(service->doc.spec_json);
    sites.merge(sites_in(field(spec, {"Labels"})));
    sites.merge(sites_in(field(spec, {"TaskTemplate", "ContainerSpec", "Labels"})));
  }
  std::vector<DrillPort> published;
  for (const auto& [name, project] : all_projects(view))
    std::ranges::copy(drill_ports(project), std::back_inserter(published));
  std::vector<DrillPort> out = drill_ports(stack);
  add_sites(sites, published, {}, out);
  return out;
}

PortAnswer site_answer(const DrillPort& port, uint16_t status) {
  constexpr uint16_t kClientError = 400, kServerError = 500;
  if (status == 0 || status >= kServerError) return PortAnswer::kClosed;
  return status < kClientError || status == port.status ? PortAnswer::kServes : PortAnswer::kSpeaks;
}

Endpoint drill_endpoint(const DrillPort& port, const NodeId& host, const ClusterView& view) {
  if (!port.address.empty()) return {port.address, port.number};
  // A host at another site may have no address that this one reaches. The routing mesh leads there.
  const bool apart = std::ranges::any_of(view.status().links, [&](const LinkEntry& link) {
    return link.id == host && link.crosses_nat;
  });
  const NodeEntry* node = view.node(apart ? view.self : host);
  return {node == nullptr ? "" : node->view.address, port.number};
}

bool any_member_runs(const Project& project) {
  return std::ranges::any_of(project.services, [&](const ServiceEntry* service) {
    return service->doc.spec.replicas != 0 && !is_scheduled(service->doc.spec) &&
           project.set->has({service->doc.name, 1, {}});
  });
}

Unhealthy unhealthy_on(const std::string& host, const Project& project, const ClusterView& view) {
  Unhealthy out;
  bool all_run = true;
  for (const ServiceHealth& service : project.health(view)) {
    const bool placed =
        !project.set->has({service.name, 1, {}}) || service.hosts == std::vector{host};
    const bool loops = service.problem == ServiceProblem::kCrashLoop;
    if (service.state == ServiceState::kStopped || service.state == ServiceState::kCompleted ||
        service.state == ServiceState::kScheduled || (service.state == ServiceState::kUp && placed))
      continue;
    const auto on_trial = std::ranges::count_if(view.tasks, [&](const TaskRecord& task) {
      return task.service_id == service.id && present(task) && task.health == Health::kStarting;
    });
    all_run = all_run && on_trial != 0 &&
              std::cmp_greater_equal(on_trial, service.desired - service.running);
    if (!out.text.empty() && !loops) continue;
    out = {Subject::of(service.name).text() + " is not up", loops};
    if (!service.reason.empty()) out.text += ": " + service.reason;
    if (out.text.ends_with('.')) out.text.pop_back();
  }
  if (out.text.empty())
    for (const auto& [name, member] : unit_or_empty(project).projects)
      for (const Objection& one : unit_project_objections(project, name, view)) {
        if (!is_outage(one)) continue;
        if (out.text.empty() || !one.passing) out.text = one.text;
        all_run = all_run && one.passing && member.awaits_health;
      }
  out.awaits_health = all_run && !out.text.empty();
  return out;
}

}  // namespace kith
