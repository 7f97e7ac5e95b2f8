#include "snapshots/restic/snapshot_state.h"

#include "cluster/cluster_storage.h"
#include "cluster/host_calls.h"
#include "failover/input.h"
#include "io/time_zones.h"
#include "probes/cluster_view.h"
#include "projects/readiness.h"
#include "snapshots/definitions.h"
#include "snapshots/label.h"
#include "snapshots/restore_record.h"
#include "state/daily_labels.h"
#include "state/in_place.h"
#include "state/unit_service.h"

namespace kith {
namespace {

/// With their names. Such a host never counts as ready.
std::map<NodeId, std::string> reachable_incompatible_hosts(const Cluster& cluster) {
  std::map<NodeId, std::string> out;
  for (const NodeEntry& node : cluster.nodes()) {
    if (node.view.ready || !is_reachable(node.view)) continue;
    for (const Symptom& symptom : cluster.status().symptoms)
      if (symptom.code == "incompatible_host" && symptom.subject == node.view.name)
        out[node.view.id] = node.view.name;
  }
  return out;
}

}  // namespace

std::map<uint64_t, DataEntry> snapshot_secrets(const Cluster& cluster, bool second) {
  std::map<uint64_t, DataEntry> out;
  for (const DataEntry& secret : cluster.data(DataKind::kSecret))
    if (const auto number = snapshot_secret_number(secret.doc->name, second)) out[*number] = secret;
  return out;
}

Result<SnapshotSetting> snapshot_setting(const Cluster& cluster, bool second) {
  const auto secrets = snapshot_secrets(cluster, second);
  if (secrets.empty())
    return fail(ErrorCode::kNotFound, (second ? "there is no second repository. Run `"
                                              : "snapshots are not set up. Run `") +
                                          snapshot_command("setup", second) + " --env-file FILE`");
  auto setting = snapshot_setting_in(*secrets.rbegin()->second.doc);
  if (setting && second)
    if (const auto first = snapshot_setting(cluster))
      setting->repository.image = first->repository.image;
  return setting;
}

std::vector<SnapshotSetting> snapshot_settings(const Cluster& cluster) {
  std::vector<SnapshotSetting> out;
  for (const bool second : {false, true})
    if (auto setting = snapshot_setting(cluster, second)) out.push_back(std::move(*setting));
  return out;
}

std::string snapshot_action(bool second, std::string_view name) {
  return std::string(second ? kSecondActions : "").append(name);
}

std::vector<ActionRecord> snapshot_actions(const Cluster& cluster, bool second,
                                           std::string_view prefix) {
  std::vector<ActionRecord> records = cluster.actions(snapshot_action(second, prefix));
  if (second)
    for (ActionRecord& record : records) record.name.erase(0, kSecondActions.size());
  return records;
}

SnapshotLog snapshot_log(const Cluster& cluster, const SnapshotSetting& setting, WallTime now) {
  std::map<std::string, WallTime> projects = {{kClusterProject, {}}};
  std::set<std::string> units;
  for (const ServiceEntry& service : cluster.services()) {
    const auto& labels = service.doc.spec.labels;
    if (labels.contains(kOneOffLabel) ||
        snapshot_modes(service.doc.spec_json).value_or(SnapshotModes{}).all_off())
      continue;
    WallTime& created = projects.try_emplace(project_of(labels), service.doc.created).first->second;
    created = std::min(created, service.doc.created);
    if (Subject::of(service.doc.name).is_host()) units.insert(project_of(labels));
  }
  // A snapshot at another hour is better than none, on a host that lacks the zone.
  auto schedule = Schedule::parse(setting.at, setting.timezone, host_time_zone);
  if (!schedule) schedule = Schedule::parse(setting.at, {}, {});
  if (!schedule) schedule = Schedule::parse(SnapshotSetting{}.at, {}, {});
  return {snapshot_actions(cluster, setting.repository.second, kSnapshotActions),
          setting.repository_id,
          *schedule,
          std::move(projects),
          now,
          std::move(units),
          setting.repository.second};
}

std::vector<ServiceEntry> snapshot_services(const Cluster& cluster, const std::string& project) {
  std::vector<ServiceEntry> services = cluster.services();
  std::erase_if(services, [&](const ServiceEntry& service) {
    const auto& labels = service.doc.spec.labels;
    return labels.contains(kOneOffLabel) || project_of(labels) != project;
  });
  return services;
}

SnapshotPlan snapshot_plan(Cluster& cluster, const std::string& project,
                           const Repository& repository, std::vector<FoundVolume> found) {
  if (const Status free = may_snapshot(cluster, project); !free)
    return {.obstacle = free.error().message};
  const std::vector<ServiceEntry> services = snapshot_services(cluster, project);
  if (services.empty() && project != kClusterProject) return {.obstacle = "it has been removed"};
  const FailoverInput input = cluster.storage()->placement();
  SnapshotView view{input.storage,   input.plan,       quorum_of(input.view.nodes), project, {},
                    cluster.tasks(), std::move(found), repository.folder()};
  for (const ServiceEntry& service : services) view.services.push_back(&service.doc);
  return plan_snapshot(view);
}

std::set<std::string> failing_projects(Cluster& cluster, const std::string& project) {
  const ClusterView view = cluster_view(cluster);
  const Project whole = project_named(view, project);
  std::set<std::string> out;
  if (whole.unit == nullptr) {
    const FailoverInput* placement = view.placement ? &*view.placement : nullptr;
    for (const ServiceEntry* service : whole.services)
      if (is_failing(*service, view.tasks, view.nodes, placement, view.now.wall))
        out.insert(project);
    return out;
  }
  for (const auto& [name, member] : whole.unit->projects) {
    if (!member.unproven.empty()) out.insert(name);
    for (const auto& [container, ailment] : member.not_up)
      if (ailment != Ailment::kStopped) out.insert(name);
  }
  return out;
}

bool awaits_health_check(const Cluster& cluster, const std::string& project) {
  const std::vector<TaskRecord> tasks = cluster.tasks();
  for (const ServiceEntry& service : snapshot_services(cluster, project)) {
    if (awaits_first_check(service.doc, tasks)) return true;
    for (const auto& [name, member] : unit_or_empty(service.doc.spec).projects)
      for (const std::string& container : member.unproven)
        if (member.containers.contains(container) && !member.not_up.contains(container))
          return true;
  }
  return false;
}

SnapshotStatus snapshot_status(const Cluster& cluster, WallTime now, bool second) {
  const auto setting = snapshot_setting(cluster, second);
  if (!setting) return {};
  const SnapshotLog log = snapshot_log(cluster, *setting, now);
  SnapshotStatus out{std::string(to_string(log.control().state))};
  for (const auto& [project, created] : log.projects()) {
    const SnapshotRecord last = log.record(project);
    out.projects[project] = {last.good.id, last.good.id.empty() ? WallTime{} : last.good.at,
                             log.next(project), last.setback.count != 0, last.good.left_out};
    const VerifyRecord verification = log.verification(project);
    out.projects[project].verified = verification.passed;
    out.projects[project].damaged = !verification.damage.snapshot.empty();
  }
  return out;
}

std::vector<Symptom> snapshot_symptoms(const Cluster& cluster, WallTime now) {
  std::vector<Symptom> out;
  for (const bool second : {false, true})
    if (const auto setting = snapshot_setting(cluster, second))
      std::ranges::move(snapshot_log(cluster, *setting, now).symptoms(), std::back_inserter(out));
    else if (setting.error().code != ErrorCode::kNotFound)
      out.push_back({second ? "snapshots_paused_second" : "snapshots_paused", "",
                     "No snapshots are taken, because their setting is unreadable. Run `" +
                         snapshot_command("setup", second) + " --env-file FILE`",
                     setting.error().message});
  return out;
}

void record_damage(Cluster& cluster, const RestoreRecord& source, const Damage& found,
                   std::function<void()> done) {
  const SnapshotLog log =
      snapshot_log(cluster, snapshot_setting(cluster, source.second).value_or(SnapshotSetting{}),
                   read_now().wall);
  cluster.write_action(snapshot_action(source.second, kVerifyActionPrefix) + source.project,
                       to_json(log.damaged(source.project, found)),
                       [done = std::move(done)](const Status&) { done(); });
}

std::vector<NodeEntry> compatible_docker_hosts(const Cluster& cluster) {
  const auto incompatible = reachable_incompatible_hosts(cluster);
  std::vector<NodeEntry> hosts = docker_hosts(cluster);
  std::erase_if(hosts, [&](const NodeEntry& one) { return incompatible.contains(one.view.id); });
  return hosts;
}

void postpone_expiry(Cluster& cluster, const SnapshotSetting& setting,
                     const std::function<void(const Status&)>& done) {
  const auto hosts = reachable_incompatible_hosts(cluster);
  if (hosts.empty() || setting.repository.second) return done({});
  const auto record =
      snapshot_log(cluster, setting, read_now().wall).postponed(hosts.begin()->second);
  record ? cluster.write_action(kUpkeepAction, to_json(*record), done) : done({});
}

std::set<std::string> snapshots_to_repeat(Cluster& cluster, const SnapshotSetting& setting,
                                          const SnapshotLog& log) {
  std::set<std::string> out;
  const auto hosts = reachable_incompatible_hosts(cluster);
  if (hosts.empty() || setting.repository.second) return out;
  for (const ActionRecord& record : cluster.actions(kProjectActionPrefix)) {
    if (!hosts.contains(record.host)) continue;
    const std::string project = record.name.substr(kProjectActionPrefix.size());
    const SnapshotRecord last = log.record(project);
    // After a failure, the next attempt has its own time.
    if (!last.good.id.empty() && good_snapshot_id(record) == last.good.id &&
        last.setback.count == 0 && log.projects().contains(project) &&
        snapshot_plan(cluster, project, setting.repository).actor == cluster.self())
      out.insert(project);
  }
  return out;
}

RestoreRecords restore_records(const Cluster& cluster) {
  return restore_records(cluster.actions(kRestoreAction), read_now().wall);
}

Status may_snapshot(const Cluster& cluster, const std::string& project) {
  // A clone would store its old data as the newest snapshot.
  for (const Symptom& symptom : cluster.status().symptoms)
    if (symptom.code == "host_copied") return fail(ErrorCode::kUnavailable, symptom.text);
  return operations_of(cluster).check(Activity::kSnapshot, project);
}

}  // namespace kith
