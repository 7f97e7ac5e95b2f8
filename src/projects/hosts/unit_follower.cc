#include "projects/hosts/unit_follower.h"

#include <algorithm>

namespace kith {
namespace {

constexpr Duration kMisfitRests = std::chrono::minutes(10);
/// For a project that is protected otherwise.
constexpr Duration kUnfitRests = std::chrono::seconds(20);

std::set<StorageItem> items_with_copies(const std::vector<NodeId>& nodes, const ClusterView& view) {
  std::set<StorageItem> out;
  for (const StorageView::Host& host : view.placement->storage.hosts)
    if (host.copies != nullptr && std::ranges::count(nodes, host.id) != 0)
      for (const auto& [item, record] : host.copies->copies) out.insert(item);
  return out;
}

std::set<StorageItem> data_of(const UnitProject& project) {
  std::set<StorageItem> out = project.items;
  out.insert(project.files.begin(), project.files.end());
  return out;
}

bool lists(const HostUnit& unit, const std::string& name, const std::set<StorageItem>& data) {
  return unit.projects.contains(name) &&
         std::ranges::includes(data_of(unit.projects.at(name)), data);
}

}  // namespace

std::optional<UnitFollower::Inquiry> UnitFollower::begin(const HostUnit& unit,
                                                         const UnitCandidates& found,
                                                         const std::string& task, WallTime since,
                                                         const ClusterView& view) {
  const Project project = project_named(view, unit.name);
  if (!may_follow_changes(project, view)) return std::nullopt;
  std::erase_if(rehearsed_, [&](const auto& one) { return unit.projects.contains(one.first); });
  std::erase_if(refusals_, [&](const auto& one) { return !rehearsed_.contains(one.first); });
  // A project that needs a container of a fixed one has stayed behind with that.
  const auto is_fixed = [&](const std::string& name) {
    return std::ranges::any_of(rehearsed_, [&](const auto& one) {
      if (one.second != Rehearsed::kFixed || !found.contains(one.first)) return false;
      const std::set<std::string>& containers = found.at(one.first).summary.containers;
      return one.first == name ||
             (found.contains(name) &&
              std::ranges::any_of(found.at(name).partners, [&](const auto& partner) {
                return containers.contains(partner);
              }));
    });
  };
  HostUnit asking = unit;
  std::erase_if(asking.accepted, is_fixed);
  Inquiry out{changes_of(asking, found, project, view, since)};
  out.changes.next.task = task;
  // The owner's fix may have brought the next reason to light.
  for (auto& [name, why] : out.changes.next.behind)
    if (refusals_.contains(name) && why.find(refusals_.at(name)) == std::string::npos)
      why = refusals_.at(name);
  for (const auto& [node, state] : project.set->record.standbys) out.standbys.push_back(node);
  out.copies = items_with_copies(out.standbys, view);
  out.reached = std::ranges::any_of(out.standbys, [&](auto& node) { return view.reaches(node); });
  std::erase_if(misfits_, [&](const auto& one) {
    const bool edit_lost = one.second.listed && !lists(unit, one.first, one.second.data);
    return view.now.mono >= one.second.until || one.second.reached != out.reached || edit_lost ||
           is_fixed(one.first);
  });
  std::erase_if(out.changes.added, [&](const auto& one) {
    return (unit.behind.contains(one.first) || unit.unfit.contains(one.first)) &&
           misfits_.contains(one.first) &&
           misfits_.at(one.first).data == data_of(one.second.summary);
  });
  return out;
}

Result<HostUnit> UnitFollower::decide(const Inquiry& inquiry, const SurveyOutcome& outcome,
                                      const ClusterView& view) {
  const auto& [changes, standbys, reached, copies] = inquiry;
  if (!outcome.answers.contains(view.self) ||
      !may_follow_changes(project_named(view, changes.next.name), view))
    return fail(ErrorCode::kConflict, "it is changing hosts");
  // A host that has just returned sets its old copies aside. Its answer may still show their data,
  // which would now count as its own.
  if (!std::ranges::includes(items_with_copies(standbys, view), copies))
    return fail(ErrorCode::kConflict, "the standby's copies have changed meanwhile");
  HostUnit next = plan_unit(changes.next, changes.added, standbys, view, outcome).unit;
  // A standby that has just come back may not have answered yet.
  const bool answered =
      std::ranges::any_of(standbys, [&](auto& node) { return outcome.answers.contains(node); });
  for (const auto& [name, candidate] : changes.added) {
    if (!(next.behind.contains(name) || next.unfit.contains(name)) || (!answered && reached))
      continue;
    const std::set<StorageItem> data = data_of(candidate.summary);
    const bool listed = lists(next, name, data);
    // This host's own refusal may pass without a standby, and leaves the list outdated meanwhile.
    const bool soon = next.unfit.contains(name) && (reached || !listed);
    misfits_[name] = {data, view.now.mono + (soon ? kUnfitRests : kMisfitRests), reached, listed};
  }
  for (auto& [name, state] : rehearsed_)
    if (state == Rehearsed::kFixed && next.behind.contains(name)) state = Rehearsed::kAccepted;
  return next;
}

std::set<std::string> UnitFollower::to_rehearse(const HostUnit& unit,
                                                const UnitCandidates& found) const {
  std::set<std::string> out;
  for (const auto& [name, why] : unit.behind)
    if (found.contains(name) && !found.at(name).unseen &&
        (!rehearsed_.contains(name) || rehearsed_.at(name) == Rehearsed::kRefused))
      out.insert(name);
  return out;
}

void UnitFollower::note_rehearsal(const std::map<std::string, std::string>& verdicts) {
  for (const auto& [name, refusal] : verdicts) {
    Rehearsed& state = rehearsed_.try_emplace(name, Rehearsed::kAccepted).first->second;
    refusals_[name] = refusal;
    if (!refusal.empty())
      state = Rehearsed::kRefused;
    else if (state == Rehearsed::kRefused)
      state = Rehearsed::kFixed;
  }
}

Result<HostUnit> edited_unit(const HostUnit& before, HostUnit next, const ClusterView& view) {
  const Project project = project_named(view, next.name);
  if (project.unit ? *project.unit != before : !before.projects.empty())
    return fail(ErrorCode::kConflict, "its containers have changed meanwhile. Try again");
  return settled_unit(before, std::move(next), project, view);
}

}  // namespace kith
