#include "projects/hosts/unit_status.h"

#include <algorithm>

#include "failover/homecoming.h"
#include "failover/kept_data.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "projects/hosts/unit_fates.h"
#include "projects/hosts/unit_plan.h"
#include "state/host_facts.h"

namespace kith {
namespace {

constexpr const char* kContainerDown = "container_down";

/// Unless kith is still bringing the project up, or has failed to. Its protection does not suffer.
std::vector<std::string> failing_containers(const UnitProject& project) {
  std::vector<std::string> out;
  if (project.starting || !project.trouble.empty()) return out;
  for (const auto& [name, failure] : container_failures(project))
    out.push_back("container " + name + " " + failure + ". See `kith logs " + name + "`");
  return out;
}

/// The unit's document is from the task that runs now. On a hung disk, an earlier one cannot end.
bool is_reported(const Project& host, const ClusterView& view) {
  return std::ranges::any_of(view.tasks, [&](const TaskRecord& task) {
    return task.id == host.unit->task && task.state == TaskState::kRunning &&
           (host.set == nullptr || host.set->host.none() || task.node == host.set->host);
  });
}

std::string stays_behind(const HostUnit& unit, const std::string& name, const ClusterView& view) {
  const auto on = unit.behind_on.find(name);
  if (on != unit.behind_on.end() && is_gone(view, on->second))
    return name + " was only on the host that was replaced. If a snapshot has it, " +
           "`kith snapshot restore " + name + " --into " + name +
           "-restored` gets its files. To give it up, " + "run `kith protect " +
           (unit.all || unit.projects.empty() ? "--all"
                                              : "--in-place -p " + unit.projects.begin()->first) +
           "`";
  return name + (on == unit.behind_on.end() ? "" : " on " + view.name_of(on->second)) +
         " is not protected. " + unit.behind.at(name) + ". To accept that, run `kith protect " +
         (unit.all ? "--all" : "--in-place -p " + name) + "`";
}

/// Without fates, its rounds and those of the projects that share data with it wait for that copy.
bool awaits_first_copy(const HostUnit& unit, const std::string& name) {
  return !unit.has_fates() && !unit.joining.empty() &&
         std::ranges::any_of(unit.parts(), [&](const auto& part) {
           return part.projects.contains(name) &&
                  std::ranges::find_first_of(part.items, unit.joining) != part.items.end();
         });
}

Objection restore_objection(const Project& host, const std::string& name, const ClusterView& view) {
  const auto performs_it = [&](const Operation& one) {
    return one.project == host.name && one.kind == Operation::Kind::kRestore &&
           view.operations.live(one);
  };
  if (host.restore == nullptr || !host.restore->holds() ||
      std::ranges::any_of(view.operations.all, performs_it))
    return {kProjectStarting, name + " is being restored", true};
  return {kContainerDown, name + " stays stopped, because its restore is unfinished. Run `" +
                              host.restore->command() + "`, or add --abandon to that"};
}

/// Null without fates.
const PartFate* part_of(const Project& host, const std::string& name) {
  return host.set->fate_of(host.unit->definition(name));
}

/// The primary has yet to put its copy in place.
bool awaits_promotion(const CopySet& set, const PartFate& part) {
  return std::ranges::any_of(part.items, [&](const StorageItem& item) {
    return set.pending.contains(item) && set.pending.at(item) != CopyJob::Kind::kClaim;
  });
}

/// Beside the verdict in its fate: by the standbys' last answers about their containers.
Objections standby_objections(const Project& host, const std::string& name,
                              const ClusterView& view) {
  Objections out;
  if (host.set->phase != CopySet::Phase::kServing || !view.evidence) return out;
  const PartFate* part = part_of(host, name);
  for (const auto& [node, state] : host.set->record.standbys) {
    const HostAnswer* evidence = view.evidence(node);
    if (evidence == nullptr || !view.reaches(node)) continue;
    const CheckedHost standby{view.name_of(node), evidence->answer};
    const auto& verdicts = copies_on(view, node).unfit;
    const auto verdict = verdicts.find(host.unit->definition(name));
    if (part == nullptr && verdict != verdicts.end() && verdict->second != kNoVerdict)
      out.push_back({unfit_code(*host.unit, {name}, copies_on(view, node)),
                     refusal_text(verdict->second), false, standby.name});
    else if (part != nullptr && part->state != PartFate::State::kUnfit)
      std::ranges::move(check_data_users({.name = name, .copied = part->items}, standby),
                        std::back_inserter(out));
  }
  return out;
}

/// Of the files that only Compose reads, and that belong to no project.
Objections file_objections(const Project& host, const ClusterView& view) {
  Objections out;
  for (const PartFate& part : host.set->fates) {
    if (!part.users().empty()) continue;
    const PartVerdict verdict(host, part, part_name(part), view);
    const std::optional<Objection> outage = verdict.outage();
    std::ranges::move(outage ? Objections{*outage} : verdict.risks(), std::back_inserter(out));
    if (outage) out.back().code = "files_unavailable";
  }
  return out;
}

/// Of a part that the project mounts, and does not write.
PartVerdict verdict_for_reader(const Project& host, const PartFate& part, const ClusterView& view) {
  return {host, part, part.projects.empty() ? part_name(part) : *part.projects.begin(), view};
}

/// A writer reports its own risks, and nothing else would report data that is only read.
Objections reader_risks(const Project& host, const std::string& name, const ClusterView& view) {
  Objections out;
  for (const PartFate& part : host.set->fates) {
    if (!part.readers.contains(name) || !runs_on_primary(part)) continue;
    Objections risks = verdict_for_reader(host, part, view).risks();
    if (!part.projects.empty()) {
      risks.resize(part.state == PartFate::State::kProtected || risks.empty() ? 0 : 1);
      for (Objection& one : risks)
        one.text = name + " mounts the data of " + part_name(part) +
                   ", and does not start while a failover has left that data on another host";
    }
    std::ranges::move(risks, std::back_inserter(out));
  }
  return out;
}

/// Lasting objections and a first copy come before those of the host.
void add_own(const Objections& own, ProjectStatus& status) {
  auto lead = status.objections.begin();
  for (const Objection& one : own)
    if (!one.passing || one.code == kFirstCopyObjection)
      lead = std::next(status.objections.insert(lead, one));
  for (const Objection& one : own) {
    if (one.passing && one.code != kFirstCopyObjection) status.objections.push_back(one);
    status.state = std::max(status.state, one.passing      ? ProjectState::kSyncing
                                          : is_outage(one) ? ProjectState::kDown
                                                           : ProjectState::kAtRisk);
  }
}

/// It is left or held, or no standby could run it. Waiting does not change that, whereas a standby
/// keeps trying to fetch an image.
bool needs_owner(const Project& host, const std::string& name, const Objections& own,
                 const ClusterView& view) {
  const auto is_refused = [&](const PartFate& part) {
    return (part.projects.contains(name) || part.readers.contains(name)) &&
           part.follows_to.empty() &&
           std::ranges::any_of(host.set->record.standbys, [&](const auto& standby) {
             const CopiesDoc& theirs = copies_on(view, standby.first);
             return !unfit_on(*host.unit, part, &theirs).empty() &&
                    unfit_code(*host.unit, part.projects, theirs) != kImageRefusal;
           });
  };
  const auto lasts = [](const Objection& one) {
    return one.code == kProjectLeft || one.code == kProjectHeld || one.code == "data_in_use";
  };
  return std::ranges::any_of(own, lasts) || std::ranges::any_of(host.set->fates, is_refused);
}

/// `stuck`: as in Objection.
void add_to_host(Objections own, ProjectStatus& host, const std::string& stuck = {}) {
  for (Objection& one : own) {
    one.stuck = stuck;
    if (std::ranges::count(host.objections, one.text, &Objection::text) == 0)
      host.objections.push_back(one);
    host.state = std::max(host.state, one.passing ? ProjectState::kSyncing : ProjectState::kAtRisk);
  }
}

/// The host's lag is the longest of its parts', and its first copy is their sum. A part leaves that
/// sum only when its copy has ended.
void sum_up_parts(const Project& host, const ClusterView& view, ProjectStatus& out) {
  bool complete = true;
  bool advances = false;
  for (const PartFate& part : host.set->fates) {
    if (!runs_on_primary(part)) continue;
    const PartVerdict verdict(host, part, {}, view);
    complete = complete && part.state != PartFate::State::kFirstCopy;
    out.lag = std::max(out.lag, verdict.lag());
    out.backlog += verdict.backlog();
    advances = advances || verdict.copying().has_value();
    const auto copying = verdict.copying(true);
    if (!copying) continue;
    if (!out.copying) out.copying = ProjectStatus::FirstCopy{};
    out.copying->read_bytes += copying->read_bytes;
    out.copying->total_bytes += copying->total_bytes;
  }
  if (!complete) out.lag.reset();
  if (!advances && host.set->has_fates()) out.copying.reset();
}

/// `whole`, with what describes this project.
ProjectStatus member_status(const Project& host, const std::string& name, ProjectStatus whole,
                            const ClusterView& view) {
  const UnitProject& project = host.unit->projects.at(name);
  ProjectStatus out = std::move(whole);
  out.name = name;
  out.unit = host.name;
  out.containers = project.containers;
  out.services.clear();
  out.data_on = out.primary;
  if (out.setting) out.setting->directory = project.folder;
  for (const UnitPort& port : project.ports)
    if (port.protocol == "tcp" && port.address.empty()) out.ports.insert(port.number);
  if (awaits_first_copy(*host.unit, name)) out.lag.reset();
  if (const PartFate* part = part_of(host, name)) {
    const PartVerdict verdict(host, *part, name, view);
    out.fate = to_string(part->state);
    out.lag = verdict.lag();
    out.backlog = verdict.backlog();
    if (runs_on_primary(*part)) out.copying = verdict.copying();
  }
  // That includes data which it reads, and no project writes.
  for (const PartFate& part : host.set->fates)
    if (part.state == PartFate::State::kLeft && part.users().contains(name))
      out.fate = to_string(part.state), out.data_on = view.name_of(part.host);
  return out;
}

}  // namespace

const HostUnit& unit_or_empty(const Project& project) {
  return unit_or_empty(project.unit);
}

std::map<std::string, std::string> container_failures(const UnitProject& project) {
  std::map<std::string, std::string> out = project.failures;
  for (const auto& [name, ailment] : project.not_up)
    if (ailment != Ailment::kStopped)
      out.emplace(name, ailment == Ailment::kRestarting ? "keeps restarting" : "is unhealthy");
  return out;
}

const char* running_state(size_t containers, size_t stopped, bool fails) {
  if (stopped == containers) return fails ? "down" : "stopped";
  return fails ? "degraded" : "up";
}

bool is_outage(const Objection& objection) {
  return objection.code == kProjectStarting || objection.code == kContainerDown ||
         objection.code == kProjectLeft || objection.code == kProjectHeld;
}

Objections unit_project_objections(const Project& host, const std::string& name,
                                   const ClusterView& view) {
  const UnitProject& project = host.unit->projects.at(name);
  const PartFate* part = part_of(host, name);
  const Objection starting{kProjectStarting, name + " is starting", true};
  if (project.trouble.starts_with(kStoppedForRestore) &&
      (part == nullptr || part->state != PartFate::State::kLeft))
    return {restore_objection(host, name, view)};
  if (part != nullptr) {
    if (const auto outage = PartVerdict(host, *part, name, view).outage()) return {*outage};
    if (awaits_promotion(*host.set, *part)) return {starting};
  }
  const bool reported = is_reported(host, view);
  if (reported && project.trouble.ends_with(kSilentPath))
    return {{"path_silent", name + " is not being copied, because " + project.trouble}};
  if (const PartFate* needed = awaited_by(*host.set, name); needed && !project.trouble.empty())
    if (auto outage = verdict_for_reader(host, *needed, view).outage())
      return {{outage->code, name + " does not start: " + project.trouble + ". " + outage->text}};
  if (reported && !project.trouble.empty()) return {{kContainerDown, project.trouble}};
  if (!reported || project.starting) return {starting};
  Objections out;
  if (part != nullptr) out = PartVerdict(host, *part, name, view).risks();
  std::ranges::move(reader_risks(host, name, view), std::back_inserter(out));
  std::ranges::move(standby_objections(host, name, view), std::back_inserter(out));
  if (host.set->phase == CopySet::Phase::kServing && awaits_first_copy(*host.unit, name))
    out.push_back({kFirstCopyObjection,
                   "the first copy of new data is under way. Until it ends, a failover finds " +
                       name + " as it was before",
                   true});
  return out;
}

Objections check_gate(const CheckedHost& host) {
  const auto& facts = host.answer.host;
  if (facts && !facts->gate_fault.empty())
    return {{kGateFailed, "On " + host.name + ", " + facts->gate_fault, false, host.name}};
  if (!facts || facts->gate_proven) return {};
  return {{kGateUntested, host.name + " has yet to test its gate", true, host.name}};
}

ProjectStatus unit_status(const Project& host, const ProjectStatus& whole,
                          const ClusterView& view) {
  using enum ProjectState;
  const bool idle = whole.state == kDown || whole.state == kStopped;
  ProjectStatus out = whole;
  out.unit = host.name;
  out.data_on = out.primary;
  sum_up_parts(host, view, out);
  for (const auto& [name, project] : host.unit->projects) {
    ProjectStatus& one = out.members.emplace_back(member_status(host, name, whole, view));
    if (out.members.size() > 1) one.away.clear();
    if (awaits_first_copy(*host.unit, name)) out.lag.reset();
    const Objections own = unit_project_objections(host, name, view);
    const bool stranded =
        !own.empty() && (own.front().code == kProjectLeft || own.front().code == kProjectHeld);
    if (idle && !stranded) continue;
    add_own(own, one);
    add_to_host(own, out, needs_owner(host, name, own, view) ? name : "");
    if (!project.runs && one.objections.empty()) one.state = kStopped;
    if (stranded || !is_reported(host, view)) continue;
    for (const auto& [container, ailment] : project.not_up)
      one.not_up[container] = to_string(ailment);
    for (std::string& text : failing_containers(project))
      one.objections.push_back({kContainerFailing, std::move(text)});
  }
  if (const Objections files = idle ? Objections{} : file_objections(host, view); !files.empty()) {
    add_to_host(files, out);
    // Status and doctor list only the members.
    for (ProjectStatus& one : out.members)
      if (!host.unit->projects.at(one.name).files.empty()) add_own(files, one);
  }
  for (const auto& [name, why] : host.unit->behind) {
    const auto on = host.unit->behind_on.find(name);
    ProjectStatus& one =
        out.members.emplace_back(ProjectStatus{.name = name, .unit = host.name, .behind = why});
    one.primary = one.data_on = on != host.unit->behind_on.end()
                                    ? view.name_of(on->second)
                                    : host.setting.value_or(Protection{}).home;
    if (!host.unit->accepted.contains(name))
      one.objections = {{"project_behind", stays_behind(*host.unit, name, view)}};
  }
  return out;
}

std::string unit_away(const Project& host, const NodeView& home, const ClusterView& view) {
  const CopySet& set = *host.set;
  const CopiesDoc& theirs = copies_on(view, home.id);
  std::string out = "The projects of " + home.name + " run on " + view.name_of(set.primary) +
                    ", so scripts on " + home.name + " do not find their data";
  if (const std::string refusal = unfit_part(set, &theirs); !refusal.empty())
    return out + ". They cannot return, because " + refusal +
           (projects_to_leave(set, theirs).empty()
                ? ""
                : ". To bring the others back, run " + host.subject().move_command(home.name));
  if (const std::string why = way_home_obstacle(set, home, theirs);
      !why.empty() && !host.unit->stay &&
      !moved_on_purpose(set, view.last_move(set.slot()), copies_on(view, set.primary)))
    out += ". Their return waits, because " + why;
  if (kept_before_move(theirs, set.items) != nullptr) return out;
  return out + ". To bring them back now, run " + host.subject().move_command(home.name);
}

std::vector<Symptom> unit_symptoms(const Project& host, const ClusterView& view) {
  const HostUnit& unit = unit_or_empty(host);
  std::vector<Symptom> out;
  for (const auto& [name, project] : unit.projects) {
    for (const Objection& one : unit_project_objections(host, name, view)) {
      if (one.passing) continue;
      Symptom& symptom = out.emplace_back(Symptom{one.code, name, {}, {}, one.host, {}, name});
      symptom.text = is_outage(one) ? one.text : name + " is at risk. " + one.text;
      symptom.local = one.code == kCopySlowed;
      if (one.code != kContainerDown) continue;
      symptom.text = "a container of " + name + " has not come up. `kith doctor` shows why";
      symptom.output = one.text;
    }
    const PartFate* part = part_of(host, name);
    if (!is_reported(host, view) || (part != nullptr && !runs_on_primary(*part))) continue;
    // Each further one is a new consequence, and so needs a subject of its own.
    const std::vector<std::string> failing = failing_containers(project);
    const auto stopped = std::ranges::count_if(
        project.not_up, [](const auto& one) { return one.second == Ailment::kStopped; });
    const char* state =
        running_state(project.containers.size(), static_cast<size_t>(stopped), true);
    for (size_t i = 0; i < failing.size(); ++i)
      out.push_back({.code = kContainerFailing,
                     .subject = i == 0 ? name : name + "/" + std::to_string(i + 1),
                     .text = name + " is " + state + ", because " + failing[i],
                     .project = name});
  }
  for (const auto& [name, why] : unit.behind)
    if (!unit.accepted.contains(name))
      out.push_back({.code = "project_behind",
                     .subject = name,
                     .text = stays_behind(unit, name, view),
                     .project = name});
  return out;
}

}  // namespace kith
