#include "projects/protection_checks.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "projects/device_check.h"
#include "projects/hosts/unit_fates.h"
#include "projects/hosts/unit_status.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

void add_objections(const Objections& more, Objections& out) {
  for (const Objection& one : more)
    if (std::ranges::count(out, one.text, &Objection::text) == 0) out.push_back(one);
}

class ProjectChecker {
 public:
  explicit ProjectChecker(const ClusterView& view)
      : view_(view), projects_(all_projects(view)), services_(view.services), nodes_(view.nodes) {
    for (const CopySet& set : view.copy_sets()) {
      std::set<std::string> stacks;
      for (const ServiceEntry& service : services_)
        if (!set.since.empty() && is_member(set, service) && service.doc.spec.replicas != 0)
          stacks.insert(stack_of(service.doc.spec));
      stacks.erase("");
      for (const std::string& stack : stacks) add_unit(stack, set);
    }
  }

  [[nodiscard]] std::set<NodeId> hosts() const {
    std::set<NodeId> out;
    for (const ProjectPart& unit : units_) {
      out.insert(unit.primary->view.id);
      for (const NodeEntry* standby : unit.standbys) out.insert(standby->view.id);
    }
    return out;
  }

  [[nodiscard]] std::map<std::string, ProjectChecks> run() const {
    std::map<std::string, ProjectChecks> out;
    for (const ProjectPart& unit : units_) {
      ProjectChecks& checks = out[unit.project];
      const ProjectNeeds needs = needs_of(unit);
      if (view_.evidence) check_hosts(unit, needs, checks);
      if (const auto& setting = projects_.at(unit.project).setting) {
        checks.of_services = check_services_exist(unit.project, *setting, needs.companions);
        checks.away = away(unit, *setting);
      }
    }
    return out;
  }

  void doubt(Forecasts& forecasts) const {
    for (const ProjectPart& unit : units_) {
      ProjectChecks checks;
      check_hosts(unit, needs_of(unit), checks);
      std::vector<std::string> left;
      for (const PartFate& part : unit.set->fates)
        if (runs_on_primary(part) &&
            (part.follows_to.empty() ||
             std::ranges::any_of(unit.standbys, [&](const NodeEntry* standby) {
               return !unfit_on(*unit.set->policy.unit, part, &copies_on(view_, standby->view.id))
                           .empty();
             })))
          left.push_back(part_name(part));
      if (!left.empty())
        checks.of_hosts.push_back({{}, "a failover would leave " + listed(left) + " down"});
      const auto objection = std::ranges::find(checks.of_hosts, false, &Objection::passing);
      if (objection == checks.of_hosts.end() || unit.standbys.empty()) continue;
      const std::string& primary = unit.primary->view.name;
      const std::string& standby = objection->host.empty() || objection->host == primary
                                       ? unit.standbys.front()->view.name
                                       : objection->host;
      for (const SlotKey& member : unit.set->members) {
        const auto at = forecasts.find(member.service);
        if (at == forecasts.end() || at->second.survival != Survival::kYes) continue;
        const SlotKey slot{member.service, std::max(member.index, 1U), {}};
        const Reason why{ReasonCode::kStandbyInDoubt, slot, standby, {objection->text}};
        at->second = {Survival::kUnsure, {primary}, primary, slot, why, at->second.promised};
      }
    }
  }

 private:
  /// One project's part of a copy set.
  struct ProjectPart {
    std::string project;
    const CopySet* set;
    const NodeEntry* primary = nullptr;
    std::vector<const NodeEntry*> standbys = {};
  };

  static bool is_member(const CopySet& set, const ServiceEntry& service) {
    return std::ranges::count(set.members, service.doc.name, &SlotKey::service) != 0;
  }

  static bool takes_tasks(const NodeView& node) {
    return node.engine.present && !has_failed(node) && node.availability == Availability::kActive;
  }

  /// A project without data has no standby, and may fail over to any host.
  void add_unit(const std::string& project, const CopySet& set) {
    NodeId primary = set.primary;
    if (set.items.empty())
      for (const TaskRecord& task : view_.tasks)
        if (task.state == TaskState::kRunning && set.has(task.slot)) primary = task.node;
    ProjectPart unit{project, &set};
    for (const NodeEntry& node : nodes_)
      if (node.view.id == primary)
        unit.primary = &node;
      else if (set.items.empty() ? takes_tasks(node.view)
                                 : set.record.standbys.contains(node.view.id))
        unit.standbys.push_back(&node);
    if (unit.primary != nullptr) units_.push_back(std::move(unit));
  }

  [[nodiscard]] ProjectNeeds needs_of(const ProjectPart& unit) const {
    // With fates, a container in the way of one project's data concerns only that project.
    ProjectNeeds out{.name = projects_.at(unit.project).subject().text(),
                     .copied = unit.set->lead()};
    for (const ServiceEntry& service : services_) {
      const ServiceSpec& spec = service.doc.spec;
      const bool own = stack_of(spec) == unit.project;
      if (own || is_member(*unit.set, service)) out.companions.insert(spec.name);
      if (own && !spec.labels.contains(kOneOffLabel) &&
          (spec.labels.contains(kProtectedLabel) || is_member(*unit.set, service)))
        out.specs.push_back(spec);
    }
    add_overlays(view_, out);
    return out;
  }

  [[nodiscard]] CheckedHost evidence_of(const NodeEntry& node, Objections& out) const {
    static const HostAnswer kUnasked;
    const HostAnswer* entry = view_.evidence(node.view.id);
    if (entry == nullptr) entry = &kUnasked;
    add_objections(
        check_silence(node.view.name, entry->answered, entry->awaited_since, view_.now.mono), out);
    return {node.view.name, entry->answer,
            node.info ? node.info->routes : std::vector<HostRoute>{}};
  }

  void check_hosts(const ProjectPart& unit, const ProjectNeeds& needs, ProjectChecks& out) const {
    const CheckedHost primary = evidence_of(*unit.primary, out.of_hosts);
    const bool in_place = unit.set->policy.unit != nullptr;
    if (in_place)
      add_objections(check_gate(primary), out.of_hosts);
    else
      add_objections(check_data_users(needs, primary), out.of_return);
    Objections of_standbys;
    for (const NodeEntry* node : unit.standbys) {
      Objections found;
      const CheckedHost standby = evidence_of(*node, found);
      add_objections(check_takeover(needs, primary, standby), found);
      if (in_place) add_objections(check_gate(standby), found);
      if (found.empty() && needs.copied.empty()) return;
      add_objections(found, of_standbys);
    }
    add_objections(of_standbys, out.of_hosts);
  }

  /// Empty while the move that it suggests would fail.
  [[nodiscard]] std::string away(const ProjectPart& unit, const Protection& setting) const {
    const CopySet& set = *unit.set;
    if (set.items.empty() || set.phase != CopySet::Phase::kServing) return {};
    std::vector<std::string> standbys;
    for (const NodeEntry* node : unit.standbys) standbys.push_back(node->view.name);
    const std::string& primary = unit.primary->view.name;
    const std::string home = deserted_home(setting, primary, standbys);
    const auto receives = [&](const NodeEntry& node) {
      return node.view.name == home && takes_tasks(node.view) && node.view.ready &&
             !set.unfit.contains(node.view.id) && !set.obstacles.contains(node.view.id) &&
             !set.unlinked.contains(node.view.id);
    };
    const auto receiver = std::ranges::find_if(nodes_, receives);
    if (receiver == nodes_.end() || !view_.operations.check(Activity::kMove, unit.project))
      return {};
    return set.policy.unit ? unit_away(projects_.at(unit.project), receiver->view, view_)
                           : away_warning(unit.project, primary, home);
  }

  const ClusterView& view_;
  std::map<std::string, Project> projects_;
  const std::vector<ServiceEntry>& services_;
  const std::vector<NodeEntry>& nodes_;
  std::vector<ProjectPart> units_;
};

}  // namespace

std::set<NodeId> checked_hosts(const ClusterView& view) {
  return ProjectChecker(view).hosts();
}

std::map<std::string, ProjectChecks> check_projects(const ClusterView& view) {
  if (view.copy_sets().empty()) return {};
  return ProjectChecker(view).run();
}

Forecasts checked_forecasts(const ClusterView& view) {
  Forecasts out = forecast_services(*view.placement);
  if (!view.copy_sets().empty()) ProjectChecker(view).doubt(out);
  return out;
}

bool moves_devices(const Operation& operation, const ClusterView& view) {
  if (operation.kind != Operation::Kind::kMove || operation.move.data_only) return false;
  const Project project = project_named(view, operation.project);
  return project.set != nullptr && project.set->phase == CopySet::Phase::kServing &&
         view.reaches(project.set->primary) &&
         std::ranges::any_of(project.services, [](const ServiceEntry* service) {
           return !device_requests(service->doc.spec.labels).empty();
         });
}

Status check_devices_follow(const Operation& operation, const ClusterView& view) {
  if (!moves_devices(operation, view)) return {};
  const ProjectChecks checks = check_projects(view)[operation.project];
  for (const Objection& one : checks.of_hosts)
    if (one.code == kDeviceMissing && one.host == view.name_of(operation.move.to))
      return fail(ErrorCode::kConflict, operation.subject().text() + " was not moved: " + one.text);
  return {};
}

std::vector<Symptom> project_symptoms(const ClusterView& view) {
  const auto has_own_fault = [&](const std::string& host) {
    return !host.empty() && std::ranges::none_of(view.nodes, [&](const NodeEntry& node) {
      return node.view.name == host && !has_failed(node.view);
    });
  };
  const std::map<std::string, Project> projects = all_projects(view);
  std::vector<Symptom> out;
  for (const auto& [name, checks] : check_projects(view)) {
    for (const Objections* list : {&checks.of_services, &checks.of_hosts})
      for (const Objection& one : *list)
        if (!one.passing && !has_own_fault(one.host))
          out.push_back({.code = one.code,
                         .subject = name,
                         .text = projects.at(name).subject().text() + " is at risk. " + one.text,
                         .host = one.host,
                         .project = name});
    // A protected host goes home by itself, or is elsewhere on purpose.
    if (!checks.away.empty() && projects.at(name).unit == nullptr)
      out.push_back(
          {.code = "project_away", .subject = name, .text = checks.away, .project = name});
  }
  for (const auto& [name, project] : projects)
    std::ranges::move(unit_symptoms(project, view), std::back_inserter(out));
  return out;
}

std::vector<std::string> shared_addresses(const ClusterView& view, const std::set<NodeId>& hosts) {
  std::vector<std::string> out;
  if (!view.status) return out;
  for (const Symptom& one : view.status().symptoms) {
    const auto has_it = [&](const NodeEntry& node) {
      return hosts.contains(node.view.id) && node.address.host == one.subject;
    };
    if (one.code == "address_shared" && (hosts.empty() || std::ranges::any_of(view.nodes, has_it)))
      out.push_back(one.text);
  }
  return out;
}

void add_overlays(const ClusterView& view, ProjectNeeds& needs) {
  for (const NetworkEntry& network : view.networks)
    for (const ServiceSpec& spec : needs.specs)
      if (!network.doc.lan &&
          std::ranges::count(spec.networks, network.doc.id, &NetworkRef::target) != 0)
        needs.overlays[network.doc.name] = network.doc.subnet;
}

}  // namespace kith
