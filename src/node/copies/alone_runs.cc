#include "node/copies/alone_runs.h"

#include <algorithm>
#include <utility>

#include "node/copies/primary_role.h"
#include "node/store/work.h"

namespace kith {

bool AloneRuns::has_majority(const CopySet& set) const {
  const std::span<const NodeId> voters = leases_.voters_of(set);
  if (voters.empty()) return quorum_of(ctx_.work.nodes()) == Quorum::kMajority;
  const auto stores = [&](const NodeId& voter) {
    const NodeInfo* info = ctx_.catalog.info(voter);
    return !ctx_.work.hidden(voter) && info != nullptr && info->store_fault.empty();
  };
  return 2 * std::ranges::count_if(voters, stores) > std::ssize(voters);
}

/// `since`: when the majority returned.
bool AloneRuns::is_over(const CopySet& set, const CopiesDoc& doc, Instant since) const {
  const Instant now = ctx_.now.mono;
  if (since > now - PrimaryRole::kToHear || set.heir == ctx_.self()) return false;
  if (set.alone == ctx_.self()) return !leases_.waived(set) || since <= now - kLeasePatience;
  return set.primary == ctx_.self() ||
         std::ranges::none_of(set.items, [&](const StorageItem& item) {
           return doc.find(item) != nullptr && doc.find(item)->copy.role == CopyRole::kPrimary;
         });
}

void AloneRuns::update(CopiesDoc& doc) {
  note_lost_branches(doc);
  const auto before = std::exchange(majority_since_, {});
  if (doc.alone.empty()) return;
  std::map<std::string, const CopySet*> sets;
  for (const auto& [name, service] : ctx_.catalog.services())
    if (doc.alone.contains(service->id))
      sets[service->id] = ctx_.work.storage().copy_set_of({name, 1, {}});
  std::erase_if(doc.alone,
                [&](const auto& one) { return one.second.ended && !sets.contains(one.first); });
  for (auto& [id, start] : doc.alone) {
    const CopySet* set = sets[id];
    start.ended = start.ended || set == nullptr;
    if (start.ended) continue;
    const Instant since = before.contains(id) ? before.at(id) : kNever;
    majority_since_[id] = has_majority(*set) ? std::min(since, ctx_.now.mono) : kNever;
    start.ended = is_over(*set, doc, majority_since_[id]);
  }
}

bool AloneRuns::lost_through_one(const CopySet& set, const Copy& own) const {
  if (own.role != CopyRole::kPrimary || set.primary == ctx_.self() ||
      !own.rank.below(set.record.copy.rank))
    return false;
  for (const SlotKey& member : set.members)
    for (const auto& [node, doc] : ctx_.catalog.copies())
      if (const auto start = doc->alone.find(ctx_.catalog.services().at(member.service)->id);
          start != doc->alone.end() &&
          (!start->second.ended || start->second.decisions > own.rank.decisions))
        return true;
  return false;
}

/// Before the copy is set aside, so that a crash in between hides nothing.
void AloneRuns::note_lost_branches(CopiesDoc& doc) const {
  std::erase_if(doc.lost_branches, [&](uint64_t branch) {
    return std::ranges::count(doc.kept, branch, &KeptCopy::branch) == 0;
  });
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    for (const StorageItem& item : set.items)
      if (const PublishedCopy* own = doc.find(item);
          own != nullptr && lost_through_one(set, own->copy) &&
          std::ranges::count(doc.lost_branches, own->copy.lineage.branch()) == 0)
        doc.lost_branches.push_back(own->copy.lineage.branch());
}

}  // namespace kith
