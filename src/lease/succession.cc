#include "lease/succession.h"

#include <algorithm>
#include <iterator>

namespace kith {
namespace {

constexpr Duration kBallotResend = std::chrono::milliseconds(300);
constexpr Duration kRound = std::chrono::milliseconds(1'500);
constexpr uint64_t kBallotSpreadMs = 1'000;
constexpr Duration kGiveUp = std::chrono::seconds(10);

}  // namespace

bool may_follow(const VoterList& base, const std::vector<NodeId>& next) {
  if (next.size() < kFewestVoters || next.size() > kMostVoters) return false;
  std::vector<NodeId> changed;
  std::set_symmetric_difference(base.voters.begin(), base.voters.end(), next.begin(), next.end(),
                                std::back_inserter(changed));
  return changed.size() <= 1 || defective(Defect::kVotersTwoAtOnce);
}

Succession::Succession(NodeId self, uint64_t boot, const VoterList& base, Rng rng)
    : self_(self), boot_(boot), rng_(rng) {
  state_.base = base;
}

void Succession::begin(const VoterList& base) {
  state_ = {};
  state_.base = base;
  proposal_.reset();
  highest_ = 0;
}

// --- The voter ---------------------------------------------------------------------------------

SuccessionWord Succession::answer(const NodeId& from, const SuccessionWord& word) {
  const Ballot ballot{word.counter, from, word.boot};
  SuccessionWord out{SuccessionSay::kRefuse, word.counter, word.boot, {}, {}};
  if (ballot < state_.promised) {
    out.accepted = state_.promised;  // so that the next try is a higher one
    return out;
  }
  if (word.say == SuccessionSay::kPrepare) {
    out.say = SuccessionSay::kPromise;
    out.accepted = state_.accepted;
    out.next = state_.next;
  } else {
    out.say = SuccessionSay::kAccepted;
    state_.accepted = ballot;
    state_.next = word.next;
  }
  state_.promised = ballot;
  return out;
}

// --- Who proposes ------------------------------------------------------------------------------

void Succession::propose(std::vector<NodeId> next, Instant now, std::vector<Outgoing>& out) {
  proposal_ = Proposal{};
  proposal_->wish = std::move(next);
  proposal_->since = now;
  ask(now, out);
}

void Succession::ask(Instant now, std::vector<Outgoing>& out) {
  Proposal& mine = *proposal_;
  mine.counter = ++highest_;
  mine.next = mine.wish;
  mine.newest = {};
  mine.accepting = mine.refused = false;
  mine.answered.clear();
  mine.asked = now + std::chrono::milliseconds(rng_.below(kBallotSpreadMs));
  send(now, out);
}

void Succession::send(Instant now, std::vector<Outgoing>& out) {
  proposal_->sent = now;
  SuccessionWord word{SuccessionSay::kPrepare, proposal_->counter, boot_, {}, {}};
  if (proposal_->accepting) {
    word.say = SuccessionSay::kAccept;
    word.next = proposal_->next;
  }
  for (const NodeId& voter : state_.base.voters)
    if (!proposal_->answered.contains(voter)) out.push_back({voter, word});
}

std::optional<VoterList> Succession::hear(const NodeId& from, const SuccessionWord& word,
                                          Instant now, std::vector<Outgoing>& out) {
  if (word.say == SuccessionSay::kRefuse) highest_ = std::max(highest_, word.accepted.counter);
  if (!proposal_ || word.boot != boot_ || word.counter != proposal_->counter) return std::nullopt;
  if (!state_.base.has(from)) return std::nullopt;
  Proposal& mine = *proposal_;
  const SuccessionSay awaited = mine.accepting ? SuccessionSay::kAccepted : SuccessionSay::kPromise;
  mine.refused = mine.refused || word.say == SuccessionSay::kRefuse;
  if (word.say != awaited) return std::nullopt;
  // What may have been chosen already stays chosen.
  if (!mine.accepting && word.accepted > mine.newest && !word.next.empty()) {
    mine.newest = word.accepted;
    mine.next = word.next;
  }
  mine.answered.insert(from);
  const size_t enough = defective(Defect::kVotersByWriter) ? 1 : state_.base.majority();
  if (mine.answered.size() < enough) return std::nullopt;
  if (mine.accepting) {
    VoterList chosen{state_.base.number + 1, std::move(mine.next)};
    proposal_.reset();
    return chosen;
  }
  mine.accepting = true;
  mine.answered.clear();
  send(now, out);
  return std::nullopt;
}

void Succession::advance(Instant now, std::vector<Outgoing>& out) {
  if (!proposal_) return;
  if (now >= proposal_->since + kGiveUp)
    proposal_.reset();
  else if (proposal_->refused && now >= proposal_->asked + kRound)
    ask(now, out);
  else if (now >= proposal_->sent + kBallotResend)
    send(now, out);
}

Instant Succession::next_deadline() const {
  if (!proposal_) return kNever;
  const Instant anew = proposal_->refused ? proposal_->asked + kRound : kNever;
  return std::min(proposal_->sent + kBallotResend, anew);
}

}  // namespace kith
