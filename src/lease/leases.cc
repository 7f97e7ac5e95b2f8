#include "lease/leases.h"

#include <algorithm>
#include <utility>

namespace kith {
namespace {

/// Between tries of who forgot. A proposal is pursued for a little less.
constexpr Duration kAskAnew = std::chrono::seconds(12);

}  // namespace

Leases::Leases(const Voter& self, VoterList list, ByteView kept, Rng rng, Instant now)
    : group_(self.group),
      self_(self.self),
      epoch_(self.epoch),
      list_(std::move(list)),
      list_since_(now),
      voter_(self.boot, self.started),
      asker_(self.boot, rng.split()),
      succession_(self.self, self.boot, list_, rng.split()) {
  voter_.vouch_from(now);
  if (kept.empty() || defective(Defect::kVotesForgotten)) return;
  const auto state = decode_succession_state(kept);
  if (!state) ask_anew_ = now;
  if (!state || state->base.number < list_.number) return;
  list_ = state->base;
  succession_.restore(*state);
}

// --- Out ---------------------------------------------------------------------------------------

void Leases::send(const LeaseAsker::Outgoing& asked, LeaseEffects& out) const {
  for (const auto& [to, renewal] : asked.renewals) {
    out.sends.push_back({to, message()});
    out.sends.back().message.renewal = renewal;
  }
  std::map<NodeId, std::vector<LeaseWord>> by_node;
  const auto flush = [&](const NodeId& to, std::vector<LeaseWord>& some) {
    LeaseSend sending{to, message()};
    sending.message.words = std::exchange(some, {});
    out.sends.push_back(std::move(sending));
  };
  for (const auto& [to, word] : asked.words) {
    std::vector<LeaseWord>& some = by_node[to];
    some.push_back(word);
    if (some.size() == kMaxLeaseWords) flush(to, some);
  }
  for (auto& [to, some] : by_node)
    if (!some.empty()) flush(to, some);
}

void Leases::send(const std::vector<Succession::Outgoing>& words, LeaseEffects& out) const {
  for (const Succession::Outgoing& one : words) {
    LeaseSend sending{one.to, message()};
    sending.message.succession = one.word;
    out.sends.push_back(std::move(sending));
  }
}

void Leases::want(const std::map<LeaseKey, LeaseWant>& slots, LeaseEffects& out) {
  LeaseAsker::Outgoing words;
  asker_.want(slots, list_, words);
  send(words, out);
}

void Leases::advance(Instant now, LeaseEffects& out) {
  LeaseAsker::Outgoing words;
  asker_.advance(list_, now, words);
  send(words, out);
  std::vector<Succession::Outgoing> proposals;
  succession_.advance(now, proposals);
  send(proposals, out);
  conclude(out);
  if (now >= ask_anew_) remember(now, out);
}

/// Who forgot what it said about lists of voters may have helped to choose one that nobody here has
/// heard of. It says nothing meanwhile, so a list that is chosen now is by others alone, and if
/// none of them had accepted another before, nothing was chosen behind the present one: the new one
/// is later than all that was forgotten.
void Leases::remember(Instant now, LeaseEffects& out) {
  ask_anew_ = now + kAskAnew;
  if (!succession_.proposing()) (void)propose(list_.voters, now, out);
}

/// Says what came of a proposal, whoever settled it.
void Leases::conclude(LeaseEffects& out) {
  if (!proposed_to_ || succession_.proposing()) return;
  if (list_.number != *proposed_to_)
    out.proposed = list_.voters == wish_
                       ? Status{}
                       : Status{fail(ErrorCode::kConflict,
                                     "another change of the voters came first; try again")};
  else
    out.proposed =
        fail(ErrorCode::kUnavailable,
             "too few of the " + std::to_string(list_.voters.size()) +
                 " voters agreed in time: more than half have to, and none does within 20 s of its "
                 "start, or of the change before; try again");
  proposed_to_.reset();
}

Instant Leases::next_deadline() const {
  return std::min({asker_.next_deadline(), succession_.next_deadline(), ask_anew_});
}

// --- In ----------------------------------------------------------------------------------------

void Leases::hear(const NodeId& from, const LeaseMessage& message, Instant now, LeaseEffects& out) {
  if (message.group != group_) return;
  if (message.newer) adopt(*message.newer, now);
  if (message.list != list_.number && !defective(Defect::kLeaseMixesLists)) {
    // Whoever holds the earlier list is told the later one, or asks for it by showing its own.
    LeaseSend answer{from, this->message()};
    if (message.list < list_.number) answer.message.newer = list_;
    out.sends.push_back(std::move(answer));
    return;
  }
  hear_words(from, message, now, out);
  if (message.succession) hear_succession(from, *message.succession, now, out);
}

void Leases::hear_words(const NodeId& from, const LeaseMessage& message, Instant now,
                        LeaseEffects& out) {
  LeaseSend answer{from, this->message()};
  LeaseAsker::Outgoing asked;
  const bool votes = list_.has(self_) && ask_anew_ == kNever;
  const LeaseVoter::Sender sender{from, message.epoch};
  if (message.renewal && message.renewal->say != Renewal::Say::kRenew)
    asker_.hear(from, *message.renewal, list_, now, asked);
  else if (message.renewal && votes)
    answer.message.renewal = voter_.renew(sender, *message.renewal, now);
  for (const LeaseWord& word : message.words) {
    const bool of_voter = word.say == LeaseSay::kPromise || word.say == LeaseSay::kAccepted ||
                          word.say == LeaseSay::kRefuse || word.say == LeaseSay::kTaken;
    if (of_voter) asker_.hear(from, word, list_, now, asked, message.announced);
    const auto said = !of_voter && votes ? voter_.hear(sender, word, now) : std::nullopt;
    if (!said) continue;
    LeaseSend alone{from, this->message()};
    if (word.say == LeaseSay::kPrepare && said->say == LeaseSay::kPromise)
      alone.message.announced = voter_.announced(word.slot);
    (alone.message.announced.empty() ? answer : out.sends.emplace_back(std::move(alone)))
        .message.words.push_back(*said);
  }
  if (!answer.message.words.empty() || answer.message.renewal)
    out.sends.push_back(std::move(answer));
  send(asked, out);
}

/// A voter takes part only after it has had the present list for as long as a lease lasts: what was
/// granted under the one before has run out then.
void Leases::hear_succession(const NodeId& from, const SuccessionWord& word, Instant now,
                             LeaseEffects& out) {
  if (word.say != SuccessionSay::kPrepare && word.say != SuccessionSay::kAccept) {
    const bool first = succession_.first();  // the proposal may be over in a moment
    std::vector<Succession::Outgoing> words;
    const auto chosen = succession_.hear(from, word, now, words);
    send(words, out);
    if (!chosen) return;
    settle(*chosen, now, out);
    if (ask_anew_ == kNever || !first) return;
    ask_anew_ = kNever;
    out.keeps.push_back({encode(succession_.state()), {}});
    return;
  }
  const bool long_enough = now >= list_since_ + kLeaseTime || defective(Defect::kVotersAtOnce);
  if (!list_.has(self_) || voter_.silent(now) || !long_enough || ask_anew_ != kNever) return;
  if (word.say == SuccessionSay::kAccept && !may_follow(list_, word.next)) return;
  LeaseSend answer{from, message()};
  answer.message.succession = succession_.answer(from, word);
  out.keeps.push_back({encode(succession_.state()), {std::move(answer)}});
}

void Leases::settle(const VoterList& chosen, Instant now, LeaseEffects& out) {
  std::vector<NodeId> told = list_.voters;
  told.insert(told.end(), chosen.voters.begin(), chosen.voters.end());
  std::sort(told.begin(), told.end());
  told.erase(std::unique(told.begin(), told.end()), told.end());
  adopt(chosen, now);
  for (const NodeId& node : told) {
    if (node == self_) continue;
    LeaseSend news{node, message()};
    news.message.newer = chosen;
    out.sends.push_back(std::move(news));
  }
  conclude(out);
}

// --- Lists -------------------------------------------------------------------------------------

void Leases::adopt(const VoterList& list, Instant now) {
  if (list.number <= list_.number) return;
  list_ = list;
  list_since_ = now;
  voter_.vouch_from(now);
  asker_.begin_anew();
  succession_.begin(list);
}

Status Leases::propose(std::vector<NodeId> next, Instant now, LeaseEffects& out) {
  if (succession_.proposing())
    return fail(ErrorCode::kConflict, "another change of the voters is under way; try again");
  if (!may_follow(list_, next))
    return fail(ErrorCode::kInvalid, "voters change one at a time, and there are " +
                                         std::to_string(kFewestVoters) + " to " +
                                         std::to_string(kMostVoters));
  wish_ = next;
  proposed_to_ = list_.number;
  std::vector<Succession::Outgoing> words;
  succession_.propose(std::move(next), now, words);
  send(words, out);
  return {};
}

}  // namespace kith
