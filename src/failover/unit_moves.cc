#include "failover/unit_moves.h"

#include <algorithm>

#include "failover/part_fates.h"
#include "state/listed_images.h"

namespace kith {
namespace {

/// Completes "It stays, because".
std::string why_it_stays(const CopySet& set, const PartFate& part, const std::string& target,
                         const CopiesDoc* theirs) {
  if (part.state == PartFate::State::kLeft) return "its newest data is not on " + target;
  if (part.state == PartFate::State::kHeld) return "its data cannot be used: " + part.why;
  if (const std::string why = unfit_on(*set.policy.unit, part, theirs); !why.empty())
    return target + " could not run it. " + why;
  if (part.flawed) return "its copy on " + target + " has a flaw";
  return part.state == PartFate::State::kTooOld ? "its copy on " + target + " is too old"
                                                : target + " has no complete copy of it";
}

}  // namespace

MoveOutlook move_outlook(const StorageView& view, const CopySet& set, const NodeId& to,
                         TransferDoc::Mode mode, const std::set<std::string>& leaves) {
  const StorageHosts hosts(view);
  const auto target = hosts.find(to);
  if (!target || set.fates.empty()) return {};
  const CopiesDoc* theirs = hosts[*target].copies;
  const std::vector<StorageItem> taken = mode == TransferDoc::Mode::kPromote
                                             ? inherited_items(hosts, *target, true, set, set.items)
                                             : set.items;
  const bool hands_over = mode == TransferDoc::Mode::kCarry && to != set.primary;
  MoveOutlook out;
  for (const PartFate& part : set.fates) {
    const bool left = part.state == PartFate::State::kLeft;
    if (left && part.host == to) continue;
    if (std::ranges::includes(taken, part.items) &&
        !(hands_over && (part.state == PartFate::State::kHeld || is_among(part, leaves)))) {
      if (theirs != nullptr)
        std::ranges::move(displaced_paths(part, *theirs), std::back_inserter(out.displaced));
      continue;
    }
    if (!left) out.staying.insert(out.staying.end(), part.items.begin(), part.items.end());
    const auto holder = hosts.find(left ? part.host : set.primary);
    for (const std::string& project : part.projects)
      out.stays[project] =
          project + " stays " + (holder ? "on " + hosts.name(*holder) : "on its host") +
          " and does not run, because " + why_it_stays(set, part, hosts.name(*target), theirs);
    for (const std::string& reader : part.readers)
      out.stays.emplace(reader, reader + " does not run, because it mounts the data of " +
                                    part_name(part) + ", which stays");
  }
  std::ranges::sort(out.staying);
  return out;
}

bool awaits_first_record(const CopySet& set, const NodeId& to) {
  return set.primary.none() && set.policy.unit->task.empty() && set.policy.unit->origin != to;
}

std::vector<std::string> displaced_paths(const PartFate& part, const CopiesDoc& theirs) {
  std::vector<std::string> out;
  for (const IgnoredData& data : theirs.ignored) {
    const PublishedCopy* record = theirs.find(data.item);
    if (std::ranges::binary_search(part.items, data.item) &&
        (record == nullptr || !record->copy.at_own_path))
      out.push_back(data.path);
  }
  return out;
}

std::vector<std::string> left_projects(const CopySet& set) {
  std::vector<std::string> out;
  for (const PartFate& part : set.fates) {
    const bool left = part.state == PartFate::State::kLeft;
    if (set.heir.none() ? left
        : left          ? part.host != set.heir
                        : !std::ranges::includes(set.inherits, part.items))
      out.insert(out.end(), part.projects.begin(), part.projects.end());
  }
  std::ranges::sort(out);
  return out;
}

std::string left_projects_text(const CopySet& set) {
  const std::vector<std::string> names = left_projects(set);
  if (names.empty()) return {};
  return listed(names) +
         (names.size() == 1 ? " was left on another host, and does"
                            : " were left on another host, and do") +
         " not run";
}

std::string unprotected_text(const std::vector<std::string>& names) {
  return listed(names) +
         (names.size() == 1 ? " is down, because it is" : " are down, because they are") +
         " not protected";
}

std::string part_name(const PartFate& part) {
  std::vector<std::string> names(part.projects.begin(), part.projects.end());
  if (names.empty())
    for (const StorageItem& item : part.items) names.push_back(item.name);
  return listed(names);
}

bool is_protected_folder(const StorageItem& item, const NodeId& node, const StoragePlan& plan) {
  return item.kind == StorageItem::Kind::kPath && !is_definition(item) &&
         std::ranges::any_of(plan.copy_sets, [&](const CopySet& set) {
           if (!set.policy.unit) return false;
           return std::ranges::binary_search(set.elsewhere, item)
                      ? set.fate_of(item)->host == node
                      : set.primary == node && std::ranges::binary_search(set.items, item);
         });
}

bool lags_behind_unit(const CopySet& set, const NodeId& node) {
  const auto own = set.record.standbys.find(node);
  const auto stays = [&](const PartFate& part) { return !part.follows_to.contains(node); };
  return set.policy.unit && own != set.record.standbys.end() &&
         (own->second != StandbyState::kCurrent || !set.policy.unit->joining.empty() ||
          set.phase != CopySet::Phase::kServing || std::ranges::any_of(set.fates, stays));
}

std::vector<std::string> outdated_projects(const CopySet& set, const NodeInfo* heir) {
  const auto is_there = [&](const UnitImage& image) { return lists_image(heir, image.key); };
  std::vector<std::string> out;
  for (const auto& [name, project] : set.policy.unit->projects)
    if (std::ranges::binary_search(set.inherits, set.policy.unit->definition(name)) &&
        !std::ranges::all_of(project.images, is_there))
      out.push_back(name);
  return out;
}

}  // namespace kith
