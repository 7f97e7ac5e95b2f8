#include "api/health/unattended.h"

#include <algorithm>

#include "alerts/delivery/alert_state.h"
#include "api/health/faults.h"
#include "api/images/update_duties.h"
#include "base/json.h"
#include "base/time_text.h"
#include "probes/cluster_view.h"
#include "projects/operations/operation_report.h"
#include "report/answers.h"

namespace kith {
namespace {

Json last_snapshot_json(const ProjectSnapshots& project) {
  const auto time = [](WallTime at) { return at == WallTime{} ? Json() : Json(rfc3339(at)); };
  const VerifiedShare& read = project.verified;
  const Json verified = {{"id", read.snapshot}, {"time", time(read.at)},
                         {"bytes", read.bytes}, {"total_bytes", read.total_bytes},
                         {"files", read.files}, {"total_files", read.total_files}};
  return {{"id", project.last_id},        {"last_success", time(project.last_at)},
          {"next", time(project.next)},   {"failed", project.failed},
          {"left_out", project.left_out}, {"verified", read.snapshot.empty() ? Json() : verified},
          {"damaged", project.damaged}};
}

/// A heartbeat reports no fault.
size_t message_receivers(const Cluster& cluster) {
  if (alert_receiver_count(cluster) == 0) return 0;
  return static_cast<size_t>(
      std::ranges::count(alert_site(cluster).receivers, false, &alerts::Receiver::is_heartbeat));
}

}  // namespace

std::vector<Symptom> unattended_symptoms(const Cluster& cluster, WallTime now) {
  std::vector<Symptom> out;
  const auto health = [&] {
    return service_health(cluster.services(), cluster.tasks(), cluster.nodes(), nullptr, now);
  };
  for (const auto& part :
       {operation_symptoms(operations_of(cluster), health), snapshot_symptoms(cluster, now),
        schedule_symptoms(cluster, now), update_symptoms(cluster), alert_symptoms(cluster)})
    out.insert(out.end(), part.begin(), part.end());
  return out;
}

Unattended unattended_state(const Cluster& cluster, WallTime now) {
  return {message_receivers(cluster),
          snapshot_status(cluster, now),
          schedule_statuses(cluster, now),
          unattended_symptoms(cluster, now),
          alerts::mutes_in_force(cluster.actions(alerts::kMuteAction), now),
          snapshot_status(cluster, now, true)};
}

Json to_json(const Unattended& state) {
  Json out = {{"alert_receivers", state.alert_receivers},
              {"snapshot_state", state.snapshots.state},
              {"snapshots", Json::array()},
              {"second_snapshot_state", state.second_snapshots.state},
              {"second_snapshots", Json::array()},
              {"schedules", Json::array()},
              {"problems", Json::array()},
              {"mutes", Json::array()}};
  for (const alerts::Mute& mute : state.mutes) out["mutes"].push_back(mute_json(mute));
  for (const auto& [name, project] : state.snapshots.projects)
    out["snapshots"].emplace_back(last_snapshot_json(project))["project"] = name;
  for (const auto& [name, project] : state.second_snapshots.projects)
    out["second_snapshots"].emplace_back(last_snapshot_json(project))["project"] = name;
  for (const ScheduleStatus& schedule : state.schedules)
    out["schedules"].push_back(to_json(schedule));
  for (const Symptom& symptom : state.symptoms)
    out["problems"].push_back(answer_json(answer_of(symptom)));
  return out;
}

Json unattended_project_json(const Unattended& state, const std::string& project) {
  Json out = {{"alert_receivers", state.alert_receivers},
              {"snapshot_state", state.snapshots.state},
              {"snapshot", nullptr},
              {"schedules", Json::array()}};
  if (const auto own = state.snapshots.projects.find(project);
      own != state.snapshots.projects.end())
    out["snapshot"] = last_snapshot_json(own->second);
  for (const ScheduleStatus& schedule : state.schedules)
    if (schedule.project == project) out["schedules"].push_back(to_json(schedule));
  return out;
}

}  // namespace kith
