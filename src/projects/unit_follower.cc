#include "projects/unit_follower.h"

#include <algorithm>

namespace kith {
namespace {

constexpr Duration kMisfitRests = std::chrono::minutes(10);
/// For a project that is protected otherwise.
constexpr Duration kUnfitRests = std::chrono::seconds(20);

}  // namespace

std::optional<UnitFollower::Inquiry> UnitFollower::begin(const HostUnit& unit,
                                                         const UnitCandidates& found,
                                                         const std::string& task, WallTime since,
                                                         const ClusterView& view) {
  const Project project = project_named(view, unit.name);
  if (!may_follow_changes(project, view)) return std::nullopt;
  Inquiry out{changes_of(unit, found, project, view, since)};
  out.changes.next.task = task;
  for (const auto& [node, state] : project.set->record.standbys) out.standbys.push_back(node);
  out.reached = std::ranges::any_of(out.standbys, [&](auto& node) { return view.reaches(node); });
  std::erase_if(misfits_, [&](const auto& one) {
    return view.now.mono >= one.second.until || one.second.reached != out.reached;
  });
  std::erase_if(out.changes.added, [&](const auto& one) {
    return (unit.behind.contains(one.first) || unit.unfit.contains(one.first)) &&
           misfits_.contains(one.first) && misfits_.at(one.first).items == one.second.summary.items;
  });
  return out;
}

Result<HostUnit> UnitFollower::decide(const Inquiry& inquiry, const SurveyOutcome& outcome,
                                      const ClusterView& view) {
  const auto& [changes, standbys, reached] = inquiry;
  if (!outcome.answers.contains(view.self) ||
      !may_follow_changes(project_named(view, changes.next.name), view))
    return fail(ErrorCode::kConflict, "it is changing hosts");
  HostUnit next = plan_unit(changes.next, changes.added, standbys, view, outcome).unit;
  // A standby that has just come back may not have answered yet.
  const bool answered =
      std::ranges::any_of(standbys, [&](auto& node) { return outcome.answers.contains(node); });
  for (const auto& [name, candidate] : changes.added)
    if ((next.behind.contains(name) || next.unfit.contains(name)) && (answered || !reached))
      misfits_[name] = {
          candidate.summary.items,
          view.now.mono + (next.unfit.contains(name) && reached ? kUnfitRests : kMisfitRests),
          reached};
  return next;
}

Result<HostUnit> edited_unit(const HostUnit& before, HostUnit next, const ClusterView& view,
                             bool fates) {
  const Project project = project_named(view, next.name);
  if (project.unit ? *project.unit != before : !before.projects.empty())
    return fail(ErrorCode::kConflict, "its containers have changed meanwhile. Try again");
  return settled_unit(before, std::move(next), project, view, fates);
}

}  // namespace kith
