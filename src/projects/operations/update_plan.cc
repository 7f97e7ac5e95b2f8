#include "projects/operations/update_plan.h"

#include <algorithm>

#include "base/listed.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/drill_plan.h"

namespace kith {
namespace {

/// Empty if nothing speaks against it.
std::string update_obstacle(const Project& host, const std::string& name, const ClusterView& view) {
  const UnitProject& member = host.unit->projects.at(name);
  const PartFate* part = fate_of_member(host, name);
  const std::string by_hand = ". Update it with Docker Compose";
  if (member.folder.empty()) return "it was not started by Docker Compose";
  if (part == nullptr || host.set->phase != CopySet::Phase::kServing ||
      host.set->primary != view.self)
    return "it is starting or changing hosts. Try again when that is over";
  for (const Objection& one : unit_project_objections(host, name, view))
    if (is_outage(one)) return one.text;
  if (member.writes_share)
    return "it writes to a network share, which kith could not bring back" + by_hand;
  if (std::set<std::string> others = part->projects; others.erase(name), !others.empty())
    return "an undo would also revert " + listed(std::vector(others.begin(), others.end())) +
           ", which writes to the same data" + by_hand;
  if (part->state == PartFate::State::kFirstCopy ||
      std::ranges::none_of(host.set->record.standbys,
                           [&](const auto& standby) { return view.reaches(standby.first); }))
    return "no standby is ready to keep its restore point. `kith status` shows why";
  return {};
}

}  // namespace

const PartFate* fate_of_member(const Project& host, const std::string& member) {
  if (host.set == nullptr || !unit_or_empty(host).projects.contains(member)) return nullptr;
  return host.set->fate_of(host.unit->definition(member));
}

Result<Operation> plan_update(const Project& host, UpdateOrder asked, const ClusterView& view) {
  const std::string name = asked.member;
  if (Status free = view.operations.check(Activity::kUpdate, host.name); !free)
    return fail(free.error());
  if (const std::string why = update_obstacle(host, name, view); !why.empty())
    return fail(ErrorCode::kConflict, name + " cannot be updated: " + why);
  if (const Operation* last = view.operations.last_update(host.name, name)) {
    if (last->active())
      return fail(ErrorCode::kConflict, last->title() +
                                            " has not ended. `kith operation follow -p " +
                                            host.subject().name + "` follows it");
    asked.rejected = last->update.rejected;
  }
  asked.ports = ports_of_member(host, name);
  return Operation{.project = host.name,
                   .kind = Operation::Kind::kUpdate,
                   .of_host = true,
                   .update = std::move(asked)};
}

std::optional<Operation> take_over_update(const Operation& update, const ClusterView& view) {
  const Project host = project_named(view, update.project);
  const PartFate* part = fate_of_member(host, update.update.member);
  if (part == nullptr || part->state == PartFate::State::kLeft ||
      host.set->phase != CopySet::Phase::kServing || host.set->primary != view.self)
    return std::nullopt;
  Operation out = update;
  out.update.taken_from = update.owner_name;
  return out;
}

}  // namespace kith
