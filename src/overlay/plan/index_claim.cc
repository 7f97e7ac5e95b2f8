#include "overlay/plan/index_claim.h"

#include <algorithm>
#include <tuple>
#include <vector>

#include "base/defects.h"
#include "base/hash.h"

namespace kith {
namespace {

constexpr size_t kSpare = 2;

uint64_t who_claims_what(const Claims& claims) {
  uint64_t out = claims.size();
  for (const auto& [node, claim] : claims)
    out = hash_combine(hash_combine(out, stable_hash(ByteView(node.key))), claim.index);
  return out;
}

}  // namespace

bool goes_before(const ClaimDoc& a, const ClaimDoc& b) {
  return std::tuple(b.ordinal, b.settled, a.since, a.node) <
         std::tuple(a.ordinal, a.settled, b.since, b.node);
}

std::map<uint32_t, NodeId> index_owners(const Claims& claims,
                                        const std::function<bool(const NodeId&)>& counts) {
  std::map<uint32_t, NodeId> out;
  for (const auto& [node, claim] : claims) {
    if (!counts(node)) continue;
    const auto [at, fresh] = out.emplace(claim.index, node);
    if (!fresh && goes_before(claim, claims.at(at->second))) at->second = node;
  }
  return out;
}

std::optional<ClaimDoc> IndexClaim::look(const Sight& sight, Now now) {
  due_ = kNever;
  const auto mine = sight.claims.find(self_);
  const bool claimed = mine != sight.claims.end() && mine->second.index <= sight.last_index;
  const auto outranks_mine = [&](const auto& other) {
    return other.second.index == mine->second.index && goes_before(other.second, mine->second) &&
           sight.rostered(other.first) && !defective(Defect::kClaimNotReread);
  };
  if (!claimed || std::ranges::any_of(sight.claims, outranks_mine)) {
    index_.reset();
    held_ = 0;
    return pick(sight, now);
  }
  const ClaimDoc& claim = mine->second;
  none_free_ = false;
  if (held_ != claim.index) {
    index_.reset();
    held_ = claim.index;
    held_since_ = now.mono;
    known_ = 0;
  }
  if (claim.settled) {
    index_ = claim.index;
    return std::nullopt;
  }
  if (!index_) {
    if (const uint64_t known = who_claims_what(sight.claims); known != known_) {
      known_ = known;
      known_since_ = now.mono;
    }
    const Instant due = std::min(known_since_ + kSettle, held_since_ + kSettleAtMost);
    if (now.mono < due) {
      due_ = due;
      return std::nullopt;
    }
  }
  index_ = claim.index;
  if (!sight.most_seen) return std::nullopt;
  ClaimDoc settled = claim;
  settled.settled = true;
  return settled;
}

/// One that nobody ever claimed; else one of a node that was removed. A low one, for which small
/// subnets have slices too, but not the lowest, which all of the nodes without one would take.
std::optional<ClaimDoc> IndexClaim::pick(const Sight& sight, Now now) {
  std::vector<uint64_t> ordinals(sight.last_index + 1);  // the next; 0: never claimed
  std::vector<bool> taken(sight.last_index + 1, false);
  for (const auto& [node, claim] : sight.claims) {
    if (claim.index > sight.last_index) continue;
    uint64_t& next = ordinals[claim.index];
    next = std::max(next, claim.ordinal + 1);
    if (!taken[claim.index] && node != self_ && sight.rostered(node)) taken[claim.index] = true;
  }
  std::vector<uint32_t> fresh;
  std::vector<uint32_t> left;
  for (uint32_t index = 1; index <= sight.last_index; ++index)
    if (!taken[index]) (ordinals[index] != 0 ? left : fresh).push_back(index);
  const std::vector<uint32_t>& from = fresh.empty() ? left : fresh;
  none_free_ = from.empty();
  if (none_free_) return std::nullopt;
  const size_t owned = sight.last_index - fresh.size() - left.size();
  const size_t without = sight.roster - std::min(sight.roster, owned);
  ClaimDoc claim;
  claim.node = self_;
  const uint64_t hash = hash_combine(stable_hash(ByteView(self_.key)), picks_++);
  claim.index = from[hash % std::min(from.size(), 2 * without + kSpare)];
  claim.ordinal = ordinals[claim.index];
  claim.since = now.wall;
  return claim;
}

}  // namespace kith
