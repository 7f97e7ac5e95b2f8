#include "node/copies/part_checks.h"

#include <algorithm>

#include "failover/next_step.h"
#include "failover/part_fates.h"
#include "state/storable_text.h"

namespace kith {
namespace {

constexpr size_t kMaxItemTrouble = 240;
/// It names an image twice, once with its digest.
constexpr size_t kMaxBlockedText = 600;

}  // namespace

void describe_blocked(const CopySet& set, const PartFate& part, const std::string& why,
                      const CopiesDoc* primary, CopiesDoc& doc) {
  const HostUnit& unit = *set.policy.unit;
  doc.troubles.emplace(part.items.front().name, why);
  if (primary == nullptr || part.state == PartFate::State::kLeft ||
      !unfit_on(unit, part, &doc).empty())
    return;
  for (const std::string& project : part.projects)
    if (const PublishedCopy* source = primary->find(unit.definition(project));
        source == nullptr || !source->standbys.contains(doc.node) ||
        source->standbys.at(doc.node) != StandbyState::kCurrent) {
      doc.unfit[unit.definition(project)] =
          refusal_entry(kImageRefusal, storable_text(doc.name + " " + why, kMaxBlockedText));
      return;
    }
}

ItemsByProject unit_items_by_project(const CopySet& set) {
  ItemsByProject out;
  if (!set.has_fates())
    for (const auto& [project, summary] : set.policy.unit->projects) out[project] = set.items;
  for (const PartFate& part : set.fates) {
    if (part.state == PartFate::State::kLeft || part.users().empty()) continue;
    for (const std::string& project : part.projects) out[project] = part.items;
    if (part.projects.empty()) out[part.items.front().name] = part.items;
  }
  return out;
}

void PartChecks::resumed(const std::vector<StorageItem>& items, const CopyJobEnd& end) {
  if (!end.error.empty()) return;
  for (const StorageItem& item : items) held_.erase(item);
  held_.insert(end.failed.begin(), end.failed.end());
}

bool PartChecks::probed(const CopyJobEnd& end) {
  return end.error.empty() && std::exchange(of_probe_, end.failed) != end.failed;
}

std::vector<StorageItem> PartChecks::held() const {
  std::vector<StorageItem> out;
  for (const auto& [item, why] : held_) out.push_back(item);
  return out;
}

void PartChecks::describe(const CopySet& set, const CopierFacts& facts, CopiesDoc& doc,
                          const std::function<std::string(const NodeId&)>& name_if_up) {
  const bool leads = set.primary == doc.node;
  // An earlier agent has held these, and its task may still run.
  if (!std::exchange(begun_, true))
    for (const auto& [item, record] : doc.copies)
      if (!record.trouble.empty() && set.fate_of(item) != nullptr) held_[item] = record.trouble;
  std::erase_if(held_, [&](const auto& one) {
    // The plan can show a rival's side for a moment, while the task goes on here.
    const PublishedCopy* own = doc.find(one.first);
    return leads ? !std::ranges::binary_search(set.items, one.first)
                 : own == nullptr || own->copy.role != CopyRole::kPrimary;
  });
  link_fails_ = false;
  for (const PartFate& part : set.fates) {
    if (part.state == PartFate::State::kLeft) continue;
    std::string trouble;
    for (const StorageItem& item : part.items) {
      if (const auto at = doc.copies.find(item); at != doc.copies.end()) {
        const Failures& failures = held_.contains(item) ? held_ : of_probe_;
        at->second.trouble =
            failures.contains(item) ? storable_text(failures.at(item), kMaxItemTrouble) : "";
      }
      if (of_job_.contains(item)) trouble = of_job_.at(item);
      for (const auto& [node, state] : set.record.standbys) {
        const CopyLink* link = leads ? part_link(facts, set, node, &item) : nullptr;
        if (link == nullptr || !trouble.empty() || (link->error.empty() && link->flaw.empty()))
          continue;
        if (const std::string name = name_if_up(node); !name.empty())
          trouble = "copying to " + name + ": " + (link->error.empty() ? link->flaw : link->error);
      }
    }
    link_fails_ = link_fails_ || !trouble.empty();
    if (!trouble.empty()) doc.troubles[part.items.front().name] = std::move(trouble);
  }
}

std::string lost_part(const CopySet& set, const NodeId& host) {
  const auto runs = [&](const std::string& name) {
    const auto project = set.policy.unit->projects.find(name);
    return project != set.policy.unit->projects.end() && project->second.runs;
  };
  for (const PartFate& part : set.fates)
    if (set.primary == host && set.fails_over() && part.state == PartFate::State::kHeld &&
        !part.follows_to.empty() && std::ranges::any_of(part.users(), runs))
      return part.why;
  return {};
}

}  // namespace kith
