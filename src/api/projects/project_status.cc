#include "api/projects/project_status.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "api/health/causes.h"
#include "api/health/service_health.h"
#include "api/health/unattended.h"
#include "api/projects/drill_record.h"
#include "api/projects/project_checks.h"
#include "api/projects/stack_settings.h"
#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/next_step.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

class ProjectJudge {
 public:
  ProjectJudge(Cluster& cluster, WallTime now)
      : settings_(cluster),
        services_(cluster.services()),
        nodes_(cluster.nodes()),
        report_(cluster.status()),
        storage_(cluster.storage()),
        checks_(check_projects(cluster)) {
    std::optional<FailoverInput> placement;
    if (storage_ != nullptr) placement.emplace(storage_->placement());
    health_ =
        service_health(services_, cluster.tasks(), nodes_, placement ? &*placement : nullptr, now);
    if (!placement || placement->plan.copy_sets.empty()) return;
    // Each start waits a moment for the hosts to look at their storage.
    for (ServiceHealth& service : health_)
      if (const ServiceStorage* storage = placement->plan.find(service.name);
          storage != nullptr && service.problem == ServiceProblem::kWaiting &&
          service.running == 0 && storage->wait_of(1).code == ReasonCode::kChecking)
        service.state = ServiceState::kStarting;
    sets_ = placement->plan.copy_sets;
    placement->storage.promoting = true;
    add_survival(health_, *placement);
  }

  [[nodiscard]] std::vector<ProjectStatus> all() const {
    std::map<std::string, std::vector<size_t>> stacks;
    for (const auto& [name, setting] : settings_.all()) stacks[name];
    for (size_t i = 0; i < services_.size(); ++i)
      if (!health_[i].stack.empty() && !services_[i].doc.spec.labels.contains(kOneOffLabel))
        stacks[health_[i].stack].push_back(i);
    std::vector<ProjectStatus> out;
    out.reserve(stacks.size());
    for (const auto& [name, members] : stacks) out.push_back(judge(name, members));
    return out;
  }

 private:
  /// Each kind of objection is left out while there is one that may cause it.
  [[nodiscard]] ProjectStatus judge(const std::string& name,
                                    const std::vector<size_t>& members) const {
    ProjectStatus out{name};
    if (const Protection* setting = settings_.find(name)) out.setting = *setting;
    for (const size_t i : members) describe_service(services_[i].doc.spec, out);
    for (const CopySet& set : sets_)
      if (!set.since.empty() && std::ranges::any_of(set.members, [&](const SlotKey& member) {
            return std::ranges::count(out.services, member.service) != 0;
          }))
        describe_set(set, out);
    if (!out.setting && out.failover.empty()) return out;

    const auto count = [&](ServiceState state) {
      return std::ranges::count(members, state, [&](size_t i) { return health_[i].state; });
    };
    if (count(ServiceState::kStopped) + count(ServiceState::kCompleted) +
            count(ServiceState::kScheduled) ==
        std::ssize(members)) {
      out.state = ProjectState::kStopped;
      return out;
    }
    const std::vector<Objection> of_copies = std::exchange(out.objections, {});
    const ProjectChecks checks = checks_.contains(name) ? checks_.at(name) : ProjectChecks{};
    out.away = checks.away;
    for (const size_t i : members) check_service(services_[i].doc.spec, health_[i], out);
    for (const Objections* more : {&checks.of_services, &of_copies})
      out.objections.insert(out.objections.end(), more->begin(), more->end());
    if (out.objections.empty())
      for (const size_t i : members) check_forecast(health_[i], out);
    if (out.objections.empty()) check_address(out);
    // These name their fix, so they come first, unless a service is down.
    for (const Objection& one : checks.of_hosts)
      if (out.objections.empty() ||
          (one.code != kHostUnconfirmed && count(ServiceState::kDown) == 0))
        out.objections.insert(out.objections.begin(), one);
    const bool passing = std::ranges::all_of(out.objections, &Objection::passing);
    out.state = count(ServiceState::kDown) != 0 ? ProjectState::kDown
                : !passing                      ? ProjectState::kAtRisk
                : !out.objections.empty()       ? ProjectState::kSyncing
                : out.failover == "manual"      ? ProjectState::kManual
                                                : ProjectState::kProtected;
    return out;
  }

  static void describe_service(const ServiceSpec& spec, ProjectStatus& out) {
    out.services.push_back(spec.name);
    if (out.address.empty() && !spec.floating.empty()) out.address = spec.floating.front().text();
    const auto local = [](const std::string& at) { return at.starts_with("127.") || at == "::1"; };
    for (const PortSpec& port : spec.ports)
      if (port.protocol == "tcp" && port.published != 0 &&
          (port.addresses.empty() || !std::ranges::all_of(port.addresses, local)))
        out.ports.insert(port.published);
  }

  [[nodiscard]] std::string name_of(const NodeId& id) const {
    for (const NodeEntry& node : nodes_)
      if (node.view.id == id) return node.view.name;
    return id.none() ? "" : id.docker_id();
  }

  void describe_set(const CopySet& set, ProjectStatus& out) const {
    if (out.failover != "manual")
      out.failover = set.leased() ? "majority" : set.fails_over() ? "eager" : "manual";
    out.slot = set.name();
    out.primary = name_of(set.primary);
    out.standbys.clear();
    for (const auto& [node, state] : set.record.standbys) {
      out.standbys.push_back(name_of(node));
      const CopyLink* link = link_to(storage_->copies().copier(), set, node);
      if (link != nullptr && link->sends && link->current_at == Instant::min() &&
          link->error.empty() && link->total_bytes > 0)
        out.copying = {std::min(link->read_bytes, link->total_bytes), link->total_bytes};
    }
    for (const ServiceHealth& service : health_) {
      if (std::ranges::count(set.members, service.name, &SlotKey::service) == 0) continue;
      if (service.stack != out.name)
        out.shares_with.insert(service.stack.empty() ? service.name : service.stack);
      if (out.primary.empty() && !service.hosts.empty()) out.primary = service.hosts.front();
    }
    for (const Reason& problem : report_.problems)
      if (problem.slot == set.slot() && problem.code >= ReasonCode::kNothingToCopy)
        out.objections.push_back(
            {std::string(problem.name()), problem.text(), ends_by_itself(problem)});
    for (const CopyEntry& copy : report_.copies) {
      if (std::ranges::count(set.items, copy.volume, &StorageItem::name) == 0) continue;
      out.lag = std::max(out.lag.value_or(copy.lag), copy.lag);
      if (out.objections.empty())
        out.objections = check_lag(copy.node, copy.lag, set.policy.interval);
    }
  }

  static void check_service(const ServiceSpec& spec, const ServiceHealth& health,
                            ProjectStatus& out) {
    if (out.setting && !spec.labels.contains(kProtectedLabel))
      out.objections.push_back(
          {"service_uncovered",
           spec.name + " is not covered. Run `kith protect` in " + out.setting->directory});
    using enum ServiceState;
    const bool passing = health.state == kStarting || health.state == kUpdating;
    if (!passing && health.state != kDown && health.state != kDegraded) return;
    const std::string state(to_string(health.state));
    out.objections.push_back({"service_" + state,
                              spec.name + " is " + state + (passing ? "" : ": " + health.reason),
                              passing});
  }

  static void check_forecast(const ServiceHealth& health, ProjectStatus& out) {
    const ServiceForecast& forecast = health.forecast;
    const Reason& reason = forecast.reason;
    const bool consequence = (reason.code == ReasonCode::kDependencyInDoubt ||
                              reason.code == ReasonCode::kDependencyLost) &&
                             std::ranges::count(out.services, reason.details.front()) != 0;
    if (forecast.survival <= Survival::kDegraded || consequence ||
        std::ranges::count(out.objections, reason.name(), &Objection::code) != 0)
      return;
    out.objections.push_back(
        {std::string(reason.name()), forecast.sentence(), ends_by_itself(reason)});
  }

  void check_address(ProjectStatus& out) const {
    for (const FloatingEntry& floating : report_.floating)
      if (floating.address == out.address && floating.holders.empty())
        out.objections.push_back(
            {"address_not_held", "no host holds " + out.address + ". `kith status` says why"});
  }

  StackSettings settings_;
  std::vector<ServiceEntry> services_;
  std::vector<NodeEntry> nodes_;
  StatusReport report_;
  ClusterStorage* storage_;
  std::map<std::string, ProjectChecks> checks_;
  std::vector<ServiceHealth> health_;  ///< in the order of `services_`
  std::span<const CopySet> sets_;
};

}  // namespace

std::string_view to_string(ProjectState state) {
  constexpr std::array<std::string_view, 7> kWords = {"off",     "protected", "manual", "syncing",
                                                      "at_risk", "stopped",   "down"};
  return kWords.at(static_cast<size_t>(state));
}

std::string ProjectStatus::summary() const {
  const auto lasting = std::ranges::find(objections, false, &Objection::passing);
  std::string successor = "HOST";
  if (setting)
    for (const std::string& host : {setting->home, setting->standby})
      if (!host.empty() && host != primary) successor = host;
  if (!standbys.empty()) successor = standbys.front();
  switch (state) {
    case ProjectState::kOff:
      return "is not protected";
    case ProjectState::kProtected:
      return "is protected" + (address.empty() ? "" : " at " + address);
    case ProjectState::kManual:
      return "does not fail over by itself. If " + primary + " fails, run `kith move --stack " +
             name + " " + successor + "`";
    case ProjectState::kSyncing:
      return "is not protected yet: " + objections.front().text;
    case ProjectState::kAtRisk:
      return "is at risk: " + lasting->text;
    case ProjectState::kDown:
      return "is down: " + lasting->text;
    case ProjectState::kStopped:
      break;
  }
  return "is stopped";
}

std::vector<ProjectStatus> project_statuses(Cluster& cluster, WallTime now) {
  return ProjectJudge(cluster, now).all();
}

Json to_json(const ProjectStatus& project) {
  Json objections = Json::array();
  for (const Objection& one : project.objections)
    objections.push_back({{"code", one.code}, {"text", one.text}});
  const Protection setting = project.setting.value_or(Protection{});
  Json out = {{"name", project.name},
              {"services", project.services},
              {"protection", to_string(project.state)},
              {"summary", project.name + " " + project.summary()},
              {"failover", project.failover},
              {"address", project.address},
              {"ports", project.ports},
              {"slot", project.slot},
              {"primary", project.primary},
              {"standbys", project.standbys},
              {"shares_with", project.shares_with},
              {"lag_ms", nullptr},
              {"copying", nullptr},
              {"objections", std::move(objections)},
              {"directory", setting.directory},
              {"home", setting.home},
              {"away", project.away},
              {"excluded", setting.excluded}};
  if (project.lag)
    out["lag_ms"] = std::chrono::ceil<std::chrono::milliseconds>(*project.lag).count();
  if (project.copying)
    out["copying"] = {{"read_bytes", project.copying->read_bytes},
                      {"total_bytes", project.copying->total_bytes}};
  return out;
}

Json projects_json(Cluster& cluster, WallTime now) {
  const std::vector<NodeEntry> nodes = cluster.nodes();
  const auto self = std::ranges::find_if(nodes, &NodeEntry::self);
  Json out = Json::array();
  const bool voters_ready = std::ranges::none_of(nodes, [](const NodeEntry& node) {
    return node.view.liveness == Liveness::kAlive && node.info && node.info->silent_voter;
  });
  const std::map<std::string, Drill> drills = stored_drills(cluster);
  const auto drill_of = [&](const std::string& name) {
    return drills.contains(name) ? drill_json(drills.at(name), cluster) : Json();
  };
  const Unattended unattended = unattended_state(cluster, now);
  for (const ProjectStatus& project : project_statuses(cluster, now)) {
    out.emplace_back(to_json(project))
        .update({{"seen_from", self == nodes.end() ? "" : self->view.name},
                 {"drill", drill_of(project.name)},
                 {"voters_ready", voters_ready}});
    out.back().update(unattended_project_json(unattended, project.name));
  }
  return out;
}

}  // namespace kith
