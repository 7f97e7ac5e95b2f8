#include "node/leases/witness_screen.h"

#include <algorithm>
#include <utility>

#include "lease/succession.h"
#include "node/store/voter_presence.h"

namespace kith {
namespace {

/// No honest count of ballots gets there, and one from there on never overflows.
constexpr uint64_t kHighestBallot = uint64_t{1} << 48;

bool is_present_member(const Context& ctx, const NodeId& node) {
  return ctx.catalog.witness(node) == nullptr && present_voter(ctx, node);
}

/// A promise can name a list that the voter has accepted before, and the proposer must adopt it.
bool is_harmless(const Context& ctx, const VoterList& list, const std::vector<NodeId>& next) {
  const auto is_known = [&](const NodeId& node) {
    return list.has(node) || is_enrolled(ctx, node);
  };
  const auto is_dropped = [&](const NodeId& node) {
    return is_present_member(ctx, node) && std::ranges::count(next, node) == 0;
  };
  return next.size() >= kFewestVoters && std::ranges::all_of(next, is_known) &&
         std::ranges::none_of(list.voters, is_dropped) &&
         (list.voters.empty() || may_follow(list, next));
}

}  // namespace

void screen_witness(const Context& ctx, const NodeId& witness, const VoterList* list,
                    LeaseMessage& message) {
  message.newer.reset();
  if (message.renewal && message.renewal->say == Renewal::Say::kRenew) message.renewal.reset();

  const VoterList voters = list == nullptr ? VoterList{} : *list;
  const bool is_needed = std::cmp_less(
      std::ranges::count_if(voters.voters,
                            [&](const NodeId& one) { return is_present_member(ctx, one); }),
      voters.majority());
  // No term begins with its vote before its mail is merged.
  const bool is_read = present_voter(ctx, witness);
  std::erase_if(message.words, [&](LeaseWord& word) {
    const bool refuses = word.say == LeaseSay::kRefuse || word.say == LeaseSay::kTaken;
    // As of no round, a refusal only raises the next ballot, and restarts nothing.
    if (refuses && !is_needed) word.counter = 0;
    return !is_read || word.highest > kHighestBallot ||
           (!refuses && word.say != LeaseSay::kPromise && word.say != LeaseSay::kAccepted);
  });

  if (const auto& word = message.succession;
      word && (word->say == SuccessionSay::kPrepare || word->say == SuccessionSay::kAccept ||
               !is_read || word->accepted.counter > kHighestBallot ||
               (!word->next.empty() && (!is_needed || !is_harmless(ctx, voters, word->next)))))
    message.succession.reset();
}

}  // namespace kith
