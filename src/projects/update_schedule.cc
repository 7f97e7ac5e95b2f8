#include "projects/update_schedule.h"

#include <algorithm>
#include <bit>

#include "projects/hosts/unit_status.h"
#include "projects/operations/stack_data.h"
#include "schedules/schedule.h"
#include "snapshots/definitions.h"
#include "state/copies_json.h"

namespace kith {

KITH_JSON(UpdateSchedule, name, cron, timezone, min_age_s, watch_s, timeout_s, home, docker_config,
          set)
KITH_JSON(UpdateRun, due, error)

namespace {

/// The projects take turns. A run that is later than this would restart one at a busy time.
constexpr int64_t kUpdateMayBeLateMs = int64_t{3} * 3'600'000;

/// As UpdateSchedule::cron: that of its host, or of all, counts again.
constexpr std::string_view kInheritedSchedule = "default";

const UpdateSchedule* schedule_for(const UpdateSchedules& schedules, const Project& host,
                                   const std::string& project) {
  for (const std::string& name : {project, host.subject().name, std::string(kAllProjects)})
    if (const auto at = schedules.find(name);
        at != schedules.end() && at->second.cron != kInheritedSchedule)
      return at->second.cron.empty() ? nullptr : &at->second;
  return nullptr;
}

/// What `kith update` takes one by one.
std::vector<std::string> updated_members(const Project& project) {
  std::vector<std::string> out;
  for (const auto& [name, member] : unit_or_empty(project).projects) out.push_back(name);
  if (project.unit != nullptr || project.services.empty()) return out;
  if (project.name != kClusterProject) return {project.name};
  for (const ServiceEntry* service : project.services) out.push_back(service->doc.name);
  return out;
}

/// Without data, the host that has set the schedule goes first, because it has the user's logins.
bool runs_schedule_here(const Project& project, const std::string& member,
                        const UpdateSchedule& schedule, const ClusterView& view) {
  if (project.unit != nullptr)
    return project.unit->projects.at(member).runs && project.set->primary == view.self &&
           project.set->phase == CopySet::Phase::kServing;
  if (std::ranges::all_of(updated_services(project, member),
                          [](const ServiceEntry* one) { return is_stopped(one->doc.spec); }))
    return false;
  for (const NodeId& host : {stack_data(project, member, view).host, schedule.host})
    if (view.reaches(host)) return host == view.self;
  const auto first = std::ranges::find_if(view.nodes, [&](const NodeEntry& node) {
    return view.reaches(node.view.id) && node.view.runs_tasks;
  });
  return first != view.nodes.end() && first->view.id == view.self;
}

}  // namespace

std::string to_json(const UpdateSchedule& schedule) {
  return json_text(schedule);
}

std::string to_json(const UpdateRun& run) {
  return json_text(run);
}

Result<UpdateSchedule> checked_update_schedule(std::string_view json, const ClusterView& view,
                                               const TimeZones& zones) {
  auto out = from_json_text<UpdateSchedule>(json, "the schedule");
  if (!out) return out;
  const auto has_it = [&](const auto& one) {
    const Project& project = one.second;
    return std::ranges::count(updated_members(project), out->name) != 0 ||
           (project.unit != nullptr && project.subject().name == out->name);
  };
  if (out->name != kAllProjects && std::ranges::none_of(all_projects(view), has_it))
    return fail(ErrorCode::kNotFound, "'" + out->name +
                                          "' is no protected host, no project and no service "
                                          "outside of one. `kith status` lists them");
  if (out->cron.empty() || out->cron == kInheritedSchedule) return out;
  if (const auto parsed = Schedule::parse(out->cron, out->timezone, zones); !parsed)
    return fail(ErrorCode::kInvalid, parsed.error().message);
  if (const Cron cron = parse_cron(out->cron).value_or(Cron{});
      !std::has_single_bit(cron.minutes) || !std::has_single_bit(cron.hours))
    return fail(ErrorCode::kInvalid, "'" + out->cron +
                                         "' runs more than once a day, and registries limit "
                                         "requests. Name one time, as in '0 4 * * *'");
  for (const uint32_t seconds : {out->watch_s, out->timeout_s})
    if (seconds < 1 || seconds > kLongestUpdateWaitS)
      return fail(ErrorCode::kInvalid, std::to_string(seconds) +
                                           " is no number of seconds from 1 to " +
                                           std::to_string(kLongestUpdateWaitS));
  return out;
}

UpdateSchedules update_schedules(std::span<const ActionRecord> records) {
  UpdateSchedules out;
  for (const ActionRecord& record : records)
    if (const auto one = from_json_text<UpdateSchedule>(record.body, "a schedule"))
      if (UpdateSchedule& known = out[one->name]; known.set <= one->set)
        known = *one, known.host = record.host;
  return out;
}

std::vector<ScheduledUpdate> scheduled_updates(const UpdateSchedules& schedules,
                                               std::span<const ActionRecord> runs,
                                               const ClusterView& view, const TimeZones& zones) {
  std::vector<ScheduledUpdate> out;
  for (const auto& [unit, host] : all_projects(view))
    for (const std::string& name : updated_members(host)) {
      const UpdateSchedule* own = schedule_for(schedules, host, name);
      if (own == nullptr) continue;
      ScheduledUpdate& one = out.emplace_back(ScheduledUpdate{name, unit, *own});
      std::vector<WallTime> handled = {own->set};
      for (const ActionRecord& record : runs) {
        if (record.name != kUpdateRunAction + name) continue;
        const UpdateRun run = from_json_text<UpdateRun>(record.body, "a run").value_or(UpdateRun{});
        handled.push_back(run.due);
        if (run.due > one.last.due) one.last = run;
      }
      const auto schedule = Schedule::parse(own->cron, own->timezone, zones);
      if (!schedule) continue;
      const Schedule::Standing standing = schedule->standing(handled, view.now.wall);
      one.next = standing.next;
      if (standing.due && view.now.wall.ms - standing.due->ms < kUpdateMayBeLateMs &&
          runs_schedule_here(host, name, *own, view) &&
          view.operations.check(Activity::kUpdate, unit))
        one.due = standing.due;
    }
  return out;
}

std::optional<Symptom> failed_run_symptom(const ScheduledUpdate& update,
                                          const Operations& operations) {
  const Operation* last = operations.last_update(update.unit, update.project);
  if (update.last.error.empty() || update.last.due < update.schedule.set ||
      (last != nullptr && last->started >= update.last.due &&
       (last->update.point != 0 || last->state == Operation::State::kFinished)))
    return std::nullopt;
  return Symptom{.code = "update_skipped",
                 .subject = update.project,
                 .text = "The scheduled update of " + update.project +
                         " was not done. `kith update " + update.project + "` tries it now",
                 .output = update.last.error,
                 .project = update.project};
}

}  // namespace kith
