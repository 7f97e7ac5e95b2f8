#include "state/lineage.h"

#include <algorithm>

#include "base/defects.h"
#include "state/in_place.h"

namespace kith {

bool Lineage::ancestor_of(const Lineage& other) const {
  uint64_t shared = other.sequence;
  for (const Branch& theirs : other.branches) {
    if (theirs.id == branch()) return seed == other.seed && sequence <= shared;
    shared = theirs.fork;
  }
  return false;
}

bool may_follow(const Copy& own, const CopyRank& source) {
  if (own.role == CopyRole::kPrimary) return own.rank.below(source);
  return !own.whole() || !source.below(own.rank);
}

bool rewind_to(Copy& own, const Hash128& found, const Lineage& source) {
  if (!own.whole()) return true;
  const bool unchanged = found == own.digest || defective(Defect::kUncapturedWritesIgnored);
  if (!defective(Defect::kAnyCopyOverwritten) && !(unchanged && own.lineage.ancestor_of(source))) {
    // The capture at a fork may have been taken by another link, or not be recorded here.
    const auto fork = std::ranges::find(source.branches, found, &Branch::digest);
    if (own.lineage.seed != source.seed || source.branches.end() - fork < 2) return false;
    own.lineage = {source.seed, {fork + 1, source.branches.end()}, fork->fork};
    own.digest = found;
  }
  if (own.role != CopyRole::kPrimary) return true;
  own.role = CopyRole::kClosed;
  own.round = own.lineage.branch();  // its items may stem from different captures
  return true;
}

bool promotable(const Copies& copies, std::span<const StorageItem> items) {
  const bool in_parts = std::ranges::any_of(items, is_definition);
  const Copy* first = nullptr;
  for (const StorageItem& item : items) {
    const auto at = copies.find(item);
    if (at == copies.end()) return false;
    if (defective(Defect::kPartialCopyPromoted)) continue;
    const Copy& copy = at->second;
    if (first == nullptr) first = &copy;
    const bool primary = copy.role == CopyRole::kPrimary;
    if (!copy.whole() || primary != (first->role == CopyRole::kPrimary) ||
        (!primary && !in_parts && copy.round != first->round))
      return false;
  }
  return !items.empty();
}

void make_primary(Copy& copy, const CopyRank& rank, Rng& rng) {
  Lineage& lineage = copy.lineage;
  if (lineage.branches.empty()) lineage.seed = rng.next();
  if (lineage.branches.empty() || copy.role != CopyRole::kPrimary)
    lineage.branches.insert(lineage.branches.begin(),
                            {rng.next() | 1U, lineage.sequence, copy.digest});
  if (lineage.branches.size() > Lineage::kMaxBranches) lineage.branches.pop_back();
  if (copy.role != CopyRole::kPrimary) copy.inode = {};
  if (copy.role != CopyRole::kPrimary && !copy.at_own_path) copy.mount = copy.disk = {};
  copy.at_own_path = false;
  copy.role = CopyRole::kPrimary;
  copy.rank = rank;
  copy.successor = {};
}

void note_restore(Copy& copy, const CopyRank& highest, Rng& rng) {
  copy.role = CopyRole::kClosed;
  make_primary(copy, {highest.decisions + 1, highest.generation + 1}, rng);
  copy.restored = copy.rank.decisions;
}

void hand_over_to(Copy& copy, const NodeId& successor, uint64_t decisions, uint64_t round) {
  copy.role = CopyRole::kClosed;
  copy.successor = successor;
  copy.rank = {std::max(decisions, copy.rank.decisions), copy.rank.generation};
  copy.round = round;
}

void note_capture(Copy& copy, const Hash128& digest) {
  if (digest == copy.digest) return;
  copy.digest = digest;
  ++copy.lineage.sequence;
}

}  // namespace kith
