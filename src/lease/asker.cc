#include "lease/asker.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "base/hash.h"

namespace kith {
namespace {

constexpr Duration kResend = std::chrono::milliseconds(300);
/// Of a holder, whose containers are fenced if it gets no answer.
constexpr Duration kUrgentResend = std::chrono::milliseconds(100);
constexpr Duration kShortestPause = std::chrono::seconds(1);  ///< between two rounds
constexpr uint64_t kSpreadMs = 2'000;
/// Voters before 0.3.0 ignore renewals. A long lease that is this old takes a whole round too.
constexpr Duration kLateRenewal = renewal_interval(kLeaseTime) + kUrgentResend;

Instant lease_end(Instant asked, Duration length) {
  return asked + (defective(Defect::kLeaseNoClockMargin) ? length : lease_run(length));
}

}  // namespace

// --- One slot ----------------------------------------------------------------------------------

LeaseAsker::Standing LeaseAsker::Slot::standing(Instant now) const {
  if (now < until) return Standing::kHeld;
  if (!occupied) return Standing::kSeeking;
  return until == Instant::min() ? Standing::kLost : Standing::kLapsed;
}

Instant LeaseAsker::Slot::round_due(Instant now) const {
  const Standing is = standing(now);
  if (is == Standing::kLost) return kNever;
  if (round && round->standing != is) return now;
  if (is != Standing::kHeld) return next_try;
  return kind.length < kLeaseTime ? until
                                  : std::min(until, std::max(next_try, renewed + kLateRenewal));
}

Instant LeaseAsker::Slot::resend_due() const {
  if (!round) return kNever;
  return round->sent + (round->standing == Standing::kHeld ? kUrgentResend : kResend);
}

void LeaseAsker::Slot::end_term() {
  until = next_try = Instant::min();
  round.reset();
}

void LeaseAsker::Slot::count(const Vote& vote, const VoterList& list) {
  const auto known = std::ranges::find(votes, vote.voter, &Vote::voter);
  (known == votes.end() ? votes.emplace_back() : *known) = vote;
  if (votes.size() < list.majority()) return;
  const auto refusals = std::ranges::count(votes, Instant::min(), &Vote::until);
  if (std::cmp_greater_equal(refusals, list.majority())) return end_term();
  const auto of_majority = [&](auto field) {
    std::ranges::sort(votes, std::greater{}, field);
    return votes[list.majority() - 1].*field;
  };
  confirmed = std::max(confirmed, of_majority(&Vote::counter));
  until = std::max(until, of_majority(&Vote::until));
  if (const Instant asked = of_majority(&Vote::asked); asked > renewed) {
    renewed = asked;
    next_try = Instant::min();
    round.reset();
  }
}

void LeaseAsker::want(const std::map<LeaseKey, LeaseWant>& slots, const VoterList& list,
                      Outgoing& out) {
  std::erase_if(slots_, [&](const auto& item) {
    if (slots.contains(item.first)) return false;
    for (const NodeId& voter : list.voters)
      out.words.push_back({voter, {LeaseSay::kRelease, item.first, counter_, boot_, 0, 0}});
    return true;
  });
  for (const auto& [key, want] : slots) {
    const auto [at, fresh] = slots_.try_emplace(key);
    Slot& slot = at->second;
    if (fresh) slot.until = want.until;
    if (fresh || want.kind.length > slot.kind.length) {
      slot.held_from = counter_;
      slot.renewed = Instant::min();
      slot.votes.clear();
    }
    slot.kind = want.kind;
    slot.occupied = want.occupied;
  }
}

// --- Rounds ------------------------------------------------------------------------------------

Duration LeaseAsker::pause() {
  return kShortestPause + std::chrono::milliseconds(rng_.below(kSpreadMs));
}

void LeaseAsker::ask(LeaseKey key, Slot& slot, const VoterList& list, Instant now, Outgoing& out) {
  slot.round = Round{};
  slot.round->standing = slot.standing(now);
  slot.round->counter = ++counter_;
  slot.round->length = slot.kind.length;
  slot.next_try = now + pause();
  send(key, slot, list, now, out);
}

/// To whoever has not answered yet.
void LeaseAsker::send(LeaseKey key, Slot& slot, const VoterList& list, Instant now,
                      Outgoing& out) const {
  Round& round = *slot.round;
  round.sent = now;
  const bool continues = round.standing != Standing::kSeeking;
  if (!round.proposed) {
    const LeaseSay say = continues ? LeaseSay::kResume : LeaseSay::kPrepare;
    for (const NodeId& voter : list.voters)
      if (!round.promises.contains(voter))
        out.words.push_back({voter, {say, key, round.counter, boot_, 0, 0}});
    return;
  }
  for (const auto& [voter, start] : round.promises)
    if (!round.accepts.contains(voter))
      out.words.push_back(
          {voter,
           {LeaseSay::kPropose, key, round.counter, boot_, start, 0, round.length, continues}});
}

void LeaseAsker::refused(Slot& slot, const LeaseWord& word, Instant now) {
  const Round& round = *slot.round;
  if (round.standing != Standing::kSeeking) {
    if (word.highest > word.counter) slot.next_try = now;
  } else if (round.proposed) {
    return;
  } else if (word.span > Duration{}) {
    // A freezing lease has one heir. Several rivals that ask at one moment would split the votes.
    if (slot.kind.freezes) slot.next_try = std::min(slot.next_try, now + word.span);
  } else if (word.highest >= word.counter && !std::exchange(slot.outbid, true)) {
    slot.next_try = now;
  }
}

void LeaseAsker::judge_doubts(Slot& slot, const VoterList& list, Instant now) {
  const Round& round = *slot.round;
  if (round.standing == Standing::kSeeking || round.proposed) return;
  if (round.doubters.size() > list.voters.size() - list.majority()) return slot.end_term();
  if (round.standing != Standing::kLapsed ||
      round.doubters.size() + round.promises.size() < list.majority())
    return;
  slot.doubted_since = std::min(slot.doubted_since, now);
  if (now >= slot.doubted_since + kDoubt) slot.end_term();
}

void LeaseAsker::won(Slot& slot, Instant now) const {
  const Round round = *std::exchange(slot.round, std::nullopt);
  const Instant from = defective(Defect::kLeaseTimedFromReply) ? now : *round.proposed;
  slot.next_try = Instant::min();
  if (now >= lease_end(from, round.length)) return;
  slot.until = std::max(slot.until, lease_end(from, round.length));
  slot.renewed = round.length < slot.kind.length ? Instant::min() : from;
  slot.held_from = counter_;
  slot.votes.clear();
  slot.outbid = false;
  if (round.standing == Standing::kSeeking)
    slot.inherited = round.announced.value_or(LeaseAnnouncement{});
  slot.doubted_since = kNever;
}

void LeaseAsker::hear(const NodeId& from, const LeaseWord& word, const VoterList& list, Instant now,
                      Outgoing& out, const LeaseAnnouncement& announced) {
  const auto at = slots_.find(word.slot);
  if (at == slots_.end() || word.boot != boot_ || !list.has(from)) return;
  Slot& slot = at->second;
  counter_ = std::max(counter_, word.highest);
  if (!slot.round || slot.round->standing != slot.standing(now)) return;
  Round& round = *slot.round;
  if (defective(Defect::kLeaseAnyReplyIsContact) && round.standing == Standing::kHeld)
    slot.until = lease_end(now, round.length);
  if (word.counter != round.counter && !defective(Defect::kLeaseAnyRoundsReply)) return;
  const bool refusal = word.say == LeaseSay::kRefuse || word.say == LeaseSay::kTaken;
  if (refusal && (!round.proposed || round.promises.contains(from))) refused(slot, word, now);
  // Any other term began after `until`, and a majority has seen it begin.
  const bool unconfirmed = word.say == LeaseSay::kPromise && round.standing == Standing::kLapsed &&
                           word.span <= on_a_fast_clock(now - slot.until) &&
                           !defective(Defect::kThawUnconfirmed);
  if (word.say == LeaseSay::kTaken || unconfirmed) {
    round.doubters.insert(from);
    return judge_doubts(slot, list, now);
  }
  // It gets the proposal too, in case a quicker voter never accepts.
  if (word.say == LeaseSay::kPromise && round.proposed)
    round.promises.try_emplace(from, word.voter);
  if (refusal || (word.say == LeaseSay::kAccepted) != round.proposed.has_value()) return;
  round.doubters.erase(from);
  if (round.proposed)
    round.accepts.insert(from);
  else
    round.promises[from] = word.voter;
  if (!round.proposed) {
    if (!round.announced) round.announced = announced;
    std::erase_if(*round.announced,
                  [&](uint64_t one) { return std::ranges::count(announced, one) == 0; });
  }
  ++round.replies;
  size_t count = round.proposed ? round.accepts.size() : round.promises.size();
  if (defective(Defect::kLeaseCountsReplies)) count = round.replies;
  if (count < list.majority()) return;
  if (round.proposed) return won(slot, now);
  round.proposed = now;
  round.replies = 0;
  slot.next_try = now + pause();
  send(word.slot, slot, list, now, out);
}

// --- Renewals ----------------------------------------------------------------------------------

Instant LeaseAsker::renewal_due(Instant now) const {
  Instant due = kNever;
  for (const auto& [key, slot] : slots_)
    if (now < slot.until)
      due = std::min(due, slot.confirmed < announced_from_
                              ? Instant::min()
                              : slot.renewed + renewal_interval(slot.kind.length));
  return sent_.empty() || sent_.back().renewal.counter < announced_from_
             ? due
             : std::max(due, sent_.back().at + kUrgentResend);
}

void LeaseAsker::renew(const VoterList& list, Instant now, Outgoing& out) {
  std::erase_if(sent_, [&](const Sent& one) { return now >= one.at + one.renewal.kind.length; });
  std::map<LeaseKind, std::vector<Renewal>> by_kind;
  uint64_t announced = 0;
  for (const uint64_t one : announced_) announced = hash_combine(announced, one);
  for (const auto& [key, slot] : slots_) {
    if (now >= slot.until) continue;
    std::vector<Renewal>& all = by_kind[slot.kind];
    if (all.empty() || all.back().slots.size() + announced_.size() == kMaxRenewed)
      all.push_back(
          {Renewal::Say::kRenew, ++counter_, boot_, announced, slot.kind, {}, announced_});
    all.back().slots.push_back(key);
    all.back().batch = hash_combine(all.back().batch, key);
  }
  for (auto& [kind, all] : by_kind)
    for (Renewal& renewal : all) {
      const bool known = std::ranges::any_of(
          sent_, [&](const Sent& one) { return one.renewal.batch == renewal.batch; });
      sent_.push_back({now, renewal});
      if (known) renewal.slots.clear(), renewal.announced.clear();
      for (const NodeId& voter : list.voters) out.renewals.emplace_back(voter, renewal);
    }
}

void LeaseAsker::hear(const NodeId& from, const Renewal& answer, const VoterList& list, Instant now,
                      Outgoing& out) {
  const auto sent =
      std::ranges::find(sent_, answer.counter, [](const Sent& one) { return one.renewal.counter; });
  if (sent == sent_.end() || answer.boot != boot_ || !list.has(from)) return;
  if (answer.say == Renewal::Say::kUnknown) {
    out.renewals.emplace_back(from, sent->renewal);
    return;
  }
  const Instant asked = defective(Defect::kLeaseTimedFromReply) ? now : sent->at;
  const Vote granted{from, asked, lease_end(asked, sent->renewal.kind.length), answer.counter};
  const Vote denied{from, Instant::min(), Instant::min()};
  for (const LeaseKey key : sent->renewal.slots) {
    const auto at = slots_.find(key);
    if (at == slots_.end() || answer.counter <= at->second.held_from) continue;
    // Only a lease without a gap shows that nobody else has had it.
    if (now < at->second.until || defective(Defect::kLeaseRenewsLapsed))
      at->second.count(std::ranges::count(answer.slots, key) == 0 ? granted : denied, list);
  }
}

void LeaseAsker::announce(LeaseAnnouncement announced) {
  assert(announced.size() <= kMaxAnnounced);
  if (announced == announced_) return;
  announced_ = std::move(announced);
  announced_from_ = counter_ + 1;
}

bool LeaseAsker::is_announced(LeaseKey slot) const {
  const auto at = slots_.find(slot);
  return at != slots_.end() && at->second.confirmed >= std::max<uint64_t>(announced_from_, 1);
}

bool LeaseAsker::lags(LeaseKey slot, const NodeId& voter) const {
  const auto at = slots_.find(slot);
  if (at == slots_.end()) return false;
  const Slot& held = at->second;
  const auto vote = std::ranges::find(held.votes, voter, &Vote::voter);
  return vote != held.votes.end() &&
         vote->asked + 2 * renewal_interval(held.kind.length) < held.renewed;
}

bool LeaseAsker::inherits(LeaseKey slot, uint64_t announced) const {
  const auto at = slots_.find(slot);
  return at != slots_.end() && std::ranges::count(at->second.inherited, announced) != 0;
}

// --- Time --------------------------------------------------------------------------------------

void LeaseAsker::advance(const VoterList& list, Instant now, Outgoing& out) {
  seen_ = now;
  if (now >= renewal_due(now)) renew(list, now, out);
  for (auto& [key, slot] : slots_) {
    if (slot.standing(now) == Standing::kLost) slot.round.reset();
    if (now >= slot.round_due(now))
      ask(key, slot, list, now, out);
    else if (now >= slot.resend_due())
      send(key, slot, list, now, out);
  }
}

Instant LeaseAsker::next_deadline() const {
  Instant next = renewal_due(seen_);
  for (const auto& [key, slot] : slots_)
    next = std::min({next, slot.round_due(seen_), slot.resend_due()});
  return next;
}

void LeaseAsker::begin_anew() {
  sent_.clear();
  for (auto& [key, slot] : slots_) {
    slot.round.reset();
    slot.votes.clear();
    if (slot.occupied) slot.next_try = Instant::min();
  }
}

Instant LeaseAsker::until(LeaseKey slot) const {
  const auto at = slots_.find(slot);
  return at == slots_.end() ? Instant::min() : at->second.until;
}

bool LeaseAsker::lost(LeaseKey slot) const {
  const auto at = slots_.find(slot);
  return at != slots_.end() && at->second.standing(seen_) == Standing::kLost;
}

}  // namespace kith
