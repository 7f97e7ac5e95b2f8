#include "projects/operations/update_plan.h"

#include <algorithm>

#include "base/listed.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/stack_data.h"
#include "projects/operations/steps.h"
#include "snapshots/definitions.h"

namespace kith {
namespace {

void note_lack(UpdateOrder& order, UpdateOrder::Backup next, const std::string& why) {
  if (order.backup < next) order.backup = next, order.lacks = why;
}

bool has_standby_up(const CopySet& set, const ClusterView& view) {
  return std::ranges::any_of(set.record.standbys,
                             [&](const auto& standby) { return view.reaches(standby.first); });
}

/// Gives what speaks against it, or nothing.
std::string prepare_member(const Project& host, UpdateOrder& order, const ClusterView& view) {
  using enum UpdateOrder::Backup;
  const std::string& name = order.member;
  const UnitProject& member = host.unit->projects.at(name);
  const PartFate* part = fate_of_member(host, name);
  if (member.folder.empty()) return "it was not started by Docker Compose";
  if (part == nullptr || host.set->phase != CopySet::Phase::kServing ||
      host.set->primary != view.self)
    return "it is starting or changing hosts. Try again when that is over";
  for (const Objection& one : unit_project_objections(host, name, view))
    if (is_outage(one)) return one.text;
  if (member.writes_share) note_lack(order, kNone, "it writes to a network share");
  if (std::set<std::string> others = part->projects; others.erase(name), !others.empty())
    note_lack(order, kNone,
              listed(std::vector(others.begin(), others.end())) + " writes to the same data");
  if (part->state == PartFate::State::kFirstCopy || !has_standby_up(*host.set, view))
    note_lack(order, kSnapshot, "no standby is ready to keep a restore point");
  for (const StorageItem& item : user_items(part->items)) order.written.insert(item);
  order.ports = ports_of_member(host, name);
  return {};
}

/// The same.
std::string prepare_stack(const Project& project, UpdateOrder& order, const ClusterView& view) {
  using enum UpdateOrder::Backup;
  const Project own{project.name, updated_services(project, order.member)};
  for (const auto& [name, json] : order.pins)
    if (own.service(name) == nullptr || image_pin_from_json(json).value_or(ImagePin{}).pending())
      return name + " is none of its services, or its new image is not known";
  const StackData data = stack_data(project, order.member, view);
  if (!data.any) return order.backup = kNeedless, "";
  // It would migrate the data at its next start, with nobody watching.
  std::erase_if(order.pins,
                [&](const auto& one) { return is_stopped(own.service(one.first)->doc.spec); });
  if (std::ranges::all_of(own.services, [](const auto* one) { return is_stopped(one->doc.spec); }))
    return "it is stopped. Start it first";
  for (const auto* list : {&own.services, &project.one_offs})
    for (const ServiceEntry* service : *list)
      if ((is_job(service->doc.spec) || is_scheduled(service->doc.spec) ||
           (list != &own.services && project.name != kClusterProject)) &&
          op::unended_task(view, service->doc.name) != nullptr)
        return service->doc.name + " runs on its data. Try again when that has ended";
  for (const ServiceHealth& health : own.health(view))
    if (health.state == ServiceState::kUpdating || health.problem == ServiceProblem::kWaiting)
      return health.reason.substr(0, health.reason.find_last_not_of('.') + 1);
  if (data.set != nullptr && data.set->phase != CopySet::Phase::kServing)
    return "it is starting or changing hosts. Try again when that is over";
  if (!data.beyond_undo.empty()) note_lack(order, kNone, data.beyond_undo);
  if (data.set == nullptr) note_lack(order, kSnapshot, "no standby has all of its data");
  if (data.set != nullptr && !has_standby_up(*data.set, view))
    note_lack(order, kSnapshot, "no standby is ready to keep a restore point");
  order.written = data.written;
  order.ports = ports_of_stack(own, view);
  return {};
}

}  // namespace

const PartFate* fate_of_member(const Project& host, const std::string& member) {
  if (host.set == nullptr || !unit_or_empty(host).projects.contains(member)) return nullptr;
  return host.set->fate_of(host.unit->definition(member));
}

Result<Project> project_to_update(const std::string& name, bool of_host, const ClusterView& view) {
  std::map<std::string, Project> all = all_projects(view);
  for (const auto& [key, project] : all)
    if (of_host ? unit_or_empty(project).projects.contains(name)
                : key == name && project.unit == nullptr && !project.services.empty())
      return project;
  if (!of_host && all[kClusterProject].service(name) != nullptr) return all[kClusterProject];
  return fail(ErrorCode::kNotFound,
              (of_host ? "no protected host has the project '" : "there is no stack or service '") +
                  name + "'");
}

UpdateSeat update_seat(const Operation& update, const Project& project, const ClusterView& view) {
  if (update.of_host) {
    const PartFate* part = fate_of_member(project, update.update.member);
    if (part == nullptr)
      return {project.set == nullptr ? update.owner : project.set->primary, false};
    return {project.set->primary, project.set->phase == CopySet::Phase::kServing &&
                                      part->state != PartFate::State::kLeft};
  }
  const StackData data = stack_data(project, update.update.member, view);
  // Without standby copies, no other host could go on with it.
  if (!data.host.none() && (data.set != nullptr || update.owner.none())) return {data.host};
  return {update.owner.none() ? view.self : update.owner};
}

Result<Operation> plan_update(const Project& project, UpdateOrder asked, const ClusterView& view) {
  const std::string name = asked.member;
  const bool of_host = project.unit != nullptr;
  if (Status free = view.operations.check(Activity::kUpdate, project.name); !free)
    return fail(free.error());
  if (const std::string why = (of_host ? prepare_member : prepare_stack)(project, asked, view);
      !why.empty())
    return fail(ErrorCode::kConflict, name + " cannot be updated: " + why);
  if (asked.without_backup) note_lack(asked, UpdateOrder::Backup::kNone, "it was declined");
  if (const Operation* last = view.operations.last_update(project.name, name)) {
    if (last->active())
      return fail(ErrorCode::kConflict, last->title() +
                                            " has not ended. `kith operation follow -p " +
                                            project.subject().name + "` follows it");
    asked.rejected = last->update.rejected;
  }
  Operation out{.project = project.name,
                .kind = Operation::Kind::kUpdate,
                .of_host = of_host,
                .update = std::move(asked)};
  if (project.name == kClusterProject) out.services = {name};
  return out;
}

std::optional<Operation> take_over_update(const Operation& update, const ClusterView& view) {
  const UpdateSeat seat = update_seat(update, project_named(view, update.project), view);
  if (seat.host != view.self || !seat.ready) return std::nullopt;
  Operation out = update;
  out.update.taken_from = update.owner_name;
  return out;
}

std::string way_back_text(const UpdateOrder& order) {
  return order.snapshot.empty()
             ? ""
             : ". " + order.restore_command() + " brings back the old version with its data";
}

}  // namespace kith
