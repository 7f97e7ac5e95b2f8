#include "projects/protection.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "base/json.h"
#include "failover/next_step.h"
#include "projects/hosts/unit_status.h"
#include "projects/protection_checks.h"
#include "report/sync_answer.h"
#include "snapshots/definitions.h"

namespace kith {
namespace {

class ProjectJudge {
 public:
  explicit ProjectJudge(const ClusterView& view)
      : view_(view),
        services_(view.services),
        report_(view.status()),
        checks_(check_projects(view)) {
    std::optional<FailoverInput> placement = view.placement;
    health_ = service_health(services_, view.tasks, view.nodes, placement ? &*placement : nullptr,
                             view.now.wall);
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
    std::vector<ProjectStatus> out;
    for (const auto& [name, project] : all_projects(view_))
      if (name != kClusterProject &&
          (project.setting || !project.services.empty() ||
           (project.operation != nullptr && project.operation->active())))
        out.push_back(project.unit == nullptr ? judge(project) : judge_unit(project));
    return out;
  }

 private:
  [[nodiscard]] ProjectStatus judge_unit(const Project& host) const {
    ProjectStatus out = unit_status(host, judge(host), view_);
    for (ProjectStatus& member : out.members)
      for (const SyncEntry& entry : report_.sync)
        if (entry.slot == out.slot && entry.project == member.name) member.sync = entry;
    return out;
  }

  /// Each kind of objection is left out while there is one that may cause it.
  [[nodiscard]] ProjectStatus judge(const Project& project) const {
    const std::string& name = project.name;
    ProjectStatus out{.name = name, .setting = project.setting};
    std::vector<size_t> members;
    members.reserve(project.services.size());
    for (const ServiceEntry* service : project.services)
      members.push_back(service - services_.data());
    for (const size_t i : members) describe_service(services_[i].doc.spec, out);
    for (const CopySet& set : sets_)
      if (!set.since.empty() && std::ranges::any_of(set.members, [&](const SlotKey& member) {
            return std::ranges::count(out.services, member.service) != 0;
          }))
        describe_set(set, out);
    if (!out.setting && out.failover.empty()) {
      out.stateless = !members.empty() && std::ranges::none_of(members, [&](size_t i) {
        return has_data(services_[i].doc);
      });
      return out;
    }
    for (const NodeEntry& node : view_.nodes)
      if (node.view.engine.present && node.view.name != out.primary && out.other_host.empty())
        out.other_host = node.view.name;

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

  [[nodiscard]] bool has_data(const ServiceDoc& doc) const {
    if (!view_.placement) return true;
    const auto anonymous = [](const MountSpec& mount) {
      return mount.type == "volume" && mount.source.empty();
    };
    const auto& services = view_.placement->storage.services;
    const auto stores = [&](const StorageView::Service& service) {
      return service.doc->name == doc.name &&
             std::ranges::any_of(service.needs->items, &StorageNeed::data);
    };
    // Only a running task shows the volumes of its image.
    const auto& tasks = view_.placement->anonymous_paths;
    const auto task = tasks.lower_bound({doc.name, 0, {}});
    return std::ranges::any_of(doc.spec.mounts, anonymous) ||
           std::ranges::any_of(services, stores) ||
           (task != tasks.end() && task->first.service == doc.name);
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

  void describe_set(const CopySet& set, ProjectStatus& out) const {
    if (out.failover != "manual")
      out.failover = set.leased() ? "majority" : set.fails_over() ? "eager" : "manual";
    out.slot = set.name();
    out.primary = view_.name_of(set.primary);
    out.standbys.clear();
    for (const auto& [node, state] : set.record.standbys)
      out.standbys.push_back(view_.name_of(node));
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
    if (!set.has_fates()) describe_progress(set, out);
    if (!set.policy.unit) describe_sync(set, out);
  }

  /// A stack with several sets is synchronous only with all of them.
  void describe_sync(const CopySet& set, ProjectStatus& out) const {
    const auto entry = std::ranges::find(report_.sync, set.name(), &SyncEntry::slot);
    if (entry != report_.sync.end() && (!out.sync || out.sync->state.cause < entry->state.cause))
      out.sync = *entry;
  }

  /// The first copy and the lag of the whole set. With fates, each project has its own.
  void describe_progress(const CopySet& set, ProjectStatus& out) const {
    for (const auto& [node, state] : set.record.standbys) {
      const CopyLink* link = view_.copier == nullptr ? nullptr : link_to(*view_.copier, set, node);
      // A unit's link shows no error while it waits for images that the standby cannot fetch.
      const auto blocks = [&, &standby = node](const Reason& problem) {
        return set.policy.unit && problem.code == ReasonCode::kCopierTrouble &&
               problem.slot == set.slot() && problem.host == view_.name_of(standby);
      };
      if (link != nullptr && link->sends && link->current_at == Instant::min() &&
          link->error.empty() && link->total_bytes > 0 &&
          std::ranges::none_of(report_.problems, blocks))
        out.copying = {std::min(link->read_bytes, link->total_bytes), link->total_bytes};
    }
    for (const ProjectCopyEntry& copy : report_.project_copies) {
      if (copy.slot != set.name()) continue;
      if (is_worse(copy.backlog, out.backlog)) out.backlog = copy.backlog;
      if (copy.backlog) out.lag = std::max(out.lag, copy.lag);
    }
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
    out.objections.push_back(
        {"service_" + state,
         Subject::of(spec.name).text() + " is " + state + (passing ? "" : ": " + health.reason),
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

  const ClusterView& view_;
  const std::vector<ServiceEntry>& services_;
  StatusReport report_;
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
  std::string successor = other_host;
  if (setting)
    for (const std::string& host : {setting->home, setting->standby})
      if (!host.empty() && host != primary) successor = host;
  if (!standbys.empty()) successor = standbys.front();
  switch (state) {
    case ProjectState::kOff:
      return "is not protected" + (behind.empty() ? "" : ". " + behind);
    case ProjectState::kProtected:
      return "is protected" + (address.empty() ? "" : " at " + address);
    case ProjectState::kManual:
      if (successor.empty()) return "does not fail over, because no other host runs Docker";
      return "does not fail over by itself. If " + primary + " fails, run " +
             (unit.empty() ? subject() : Subject::of_unit(unit)).move_command(successor);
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

std::vector<ProjectStatus> project_statuses(const ClusterView& view) {
  return ProjectJudge(view).all();
}

bool is_worse(const Backlog& a, const Backlog& b) {
  return std::pair(a.cause, a.bytes_left) > std::pair(b.cause, b.bytes_left);
}

Json backlog_json(const Backlog& backlog) {
  if (!backlog) return nullptr;
  const std::optional<Duration> time = backlog.time_left();
  return {{"cause", to_string(backlog.cause)},
          {"bytes_left", backlog.bytes_left},
          {"bytes_per_second", backlog.bytes_per_second},
          {"time_left_ms", time ? Json(*time / std::chrono::milliseconds(1)) : Json()},
          {"text", backlog.text()}};
}

Json to_json(const ProjectStatus& project) {
  Json objections = Json::array();
  for (const Objection& one : project.objections) {
    objections.push_back({{"code", one.code}, {"text", one.text}, {"passing", one.passing}});
    if (!one.stuck.empty()) objections.back()["stuck"] = one.stuck;
  }
  const Protection setting = project.setting.value_or(Protection{});
  Json out = {{"name", project.name},
              {"services", project.services},
              {"protection", to_string(project.state)},
              {"summary", project.subject().text() + " " + project.summary()},
              {"stateless", project.stateless},
              {"failover", project.failover},
              {"address", project.address},
              {"ports", project.ports},
              {"slot", project.slot},
              {"primary", project.primary},
              {"standbys", project.standbys},
              {"shares_with", project.shares_with},
              {"lag_ms", nullptr},
              {"copying", nullptr},
              {"backlog", backlog_json(project.backlog)},
              {"sync", sync_json(project.sync)},
              {"objections", std::move(objections)},
              {"directory", setting.directory},
              {"home", setting.home},
              {"away", project.away},
              {"unit", project.unit},
              {"containers", project.containers},
              {"not_up", project.not_up},
              {"behind", project.behind},
              {"fate", project.fate},
              {"data_on", project.data_on},
              {"excluded", setting.excluded}};
  if (project.lag)
    out["lag_ms"] = std::chrono::ceil<std::chrono::milliseconds>(*project.lag).count();
  if (project.copying)
    out["copying"] = {{"read_bytes", project.copying->read_bytes},
                      {"total_bytes", project.copying->total_bytes}};
  return out;
}

}  // namespace kith
