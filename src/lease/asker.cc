#include "lease/asker.h"

#include <algorithm>

namespace kith {
namespace {

constexpr Duration kResend = std::chrono::milliseconds(300);
constexpr Duration kShortestPause = std::chrono::seconds(1);  ///< between tries of who has it not
constexpr uint64_t kSpreadMs = 2'000;
/// A renewal that is due so soon goes with the others.
constexpr Duration kTogether = std::chrono::milliseconds(500);
/// A round of the holder's that does not get on is given up after this.
constexpr Duration kPatience = kLeaseRenew;
/// A renewal that is this late is losing packets, and the container stops if it does not succeed.
constexpr Duration kLateRenewal = kLeaseRenew + 2 * kResend;
constexpr Duration kUrgentResend = std::chrono::milliseconds(100);

/// `contact`: what the lease is timed from.
Instant resend_at(Instant sent, Instant contact) {
  const bool urgent = sent >= contact + kLateRenewal && sent < contact + kLeaseHold;
  return sent + (urgent ? kUrgentResend : kResend);
}

}  // namespace

bool LeaseAsker::Slot::held(Instant now) const {
  return contact != Instant::min() && now < contact + kLeaseHold;
}

Instant LeaseAsker::Slot::due(Instant now) const {
  return round && held(now) ? std::max(next_try, round->asked + kPatience) : next_try;
}

void LeaseAsker::want(const std::map<LeaseKey, Instant>& slots, const VoterList& list,
                      std::vector<Outgoing>& out) {
  for (auto at = slots_.begin(); at != slots_.end();) {
    if (slots.contains(at->first)) {
      ++at;
      continue;
    }
    for (const NodeId& voter : list.voters)
      out.push_back({voter, {LeaseSay::kRelease, at->first, at->second.counter, boot_, 0, 0}});
    // Later ballots are to be higher than what was given back.
    given_back_ = std::max(given_back_, at->second.counter);
    at = slots_.erase(at);
  }
  for (const auto& [key, contact] : slots) {
    const auto [at, fresh] = slots_.try_emplace(key);
    if (!fresh) continue;
    at->second.contact = contact;
    at->second.counter = given_back_;
  }
}

void LeaseAsker::ask(LeaseKey key, Slot& slot, const VoterList& list, Instant now,
                     std::vector<Outgoing>& out) {
  slot.round = Round{};
  slot.round->counter = ++slot.counter;
  slot.round->asked = now;
  send(key, slot, list, now, out);
}

/// To whoever has not answered yet.
void LeaseAsker::send(LeaseKey key, Slot& slot, const VoterList& list, Instant now,
                      std::vector<Outgoing>& out) {
  Round& round = *slot.round;
  round.sent = now;
  if (!round.proposed) {
    const bool had = slot.contact != Instant::min();
    for (const NodeId& voter : list.voters)
      if (!round.promises.contains(voter))
        out.push_back(
            {voter,
             {had ? LeaseSay::kResume : LeaseSay::kPrepare, key, round.counter, boot_, 0, 0}});
    return;
  }
  for (const auto& [voter, start] : round.promises)
    if (!round.accepts.contains(voter))
      out.push_back({voter, {LeaseSay::kPropose, key, round.counter, boot_, start, 0}});
}

void LeaseAsker::refused(Slot& slot, const LeaseWord& word, Instant now) {
  slot.counter = std::max(slot.counter, word.highest);
  if (defective(Defect::kLeaseAnyReplyIsContact) && slot.held(now)) slot.contact = now;
  // The holder does not wait for its next renewal to come with a higher one.
  const bool of_this = slot.round && word.counter == slot.round->counter;
  if (!of_this || word.highest <= word.counter || !slot.held(now)) return;
  slot.round.reset();
  slot.next_try = now;
}

/// Whoever grants it to another has seen the grant to this host run out.
void LeaseAsker::hear_taken(Slot& slot, const NodeId& from, const LeaseWord& word,
                            const VoterList& list) {
  if (!slot.round || slot.round->counter != word.counter) return;
  slot.round->taken.insert(from);
  if (slot.round->taken.size() < list.majority()) return;
  slot.taken = true;
  slot.contact = Instant::min();
}

void LeaseAsker::won(Slot& slot, Instant proposed, Instant now) {
  const Instant from = defective(Defect::kLeaseTimedFromReply) ? now : proposed;
  if (now >= from + kLeaseHold) return;
  slot.contact = std::max(slot.contact, from);
  slot.taken = false;
  slot.next_try = from + kLeaseRenew;
}

void LeaseAsker::hear(const NodeId& from, const LeaseWord& word, const VoterList& list, Instant now,
                      std::vector<Outgoing>& out) {
  const auto at = slots_.find(word.slot);
  if (at == slots_.end() || word.boot != boot_ || !list.has(from)) return;
  Slot& slot = at->second;
  if (word.say == LeaseSay::kTaken) hear_taken(slot, from, word, list);
  if (word.say == LeaseSay::kRefuse || word.say == LeaseSay::kTaken)
    return refused(slot, word, now);
  if (word.say != LeaseSay::kPromise && word.say != LeaseSay::kAccepted) return;
  if (!slot.round) return;
  Round& round = *slot.round;
  if (word.counter != round.counter && !defective(Defect::kLeaseAnyRoundsReply)) return;
  if ((word.say == LeaseSay::kAccepted) != round.proposed.has_value()) return;
  if (round.proposed)
    round.accepts.insert(from);
  else
    round.promises[from] = word.voter;
  ++round.replies;
  size_t count = round.proposed ? round.accepts.size() : round.promises.size();
  if (defective(Defect::kLeaseCountsReplies)) count = round.replies;
  if (count < list.majority()) return;
  if (round.proposed) {
    const Instant proposed = *round.proposed;
    slot.round.reset();
    return won(slot, proposed, now);
  }
  round.proposed = now;
  round.replies = 0;
  send(word.slot, slot, list, now, out);
}

void LeaseAsker::advance(const VoterList& list, Instant now, std::vector<Outgoing>& out) {
  seen_ = now;
  const bool any = std::any_of(slots_.begin(), slots_.end(),
                               [&](const auto& item) { return item.second.due(now) <= now; });
  for (auto& [key, slot] : slots_) {
    const bool held = slot.held(now);
    if (slot.due(now) <= (any && held ? now + kTogether : now)) {
      slot.next_try =
          now +
          (held ? kLeaseRenew : kShortestPause + std::chrono::milliseconds(rng_.below(kSpreadMs)));
      ask(key, slot, list, now, out);
    } else if (slot.round && now >= resend_at(slot.round->sent, slot.contact)) {
      send(key, slot, list, now, out);
    }
  }
}

Instant LeaseAsker::next_deadline() const {
  Instant next = kNever;
  for (const auto& [key, slot] : slots_) {
    next = std::min(next, slot.due(seen_));
    if (slot.round) next = std::min(next, resend_at(slot.round->sent, slot.contact));
  }
  return next;
}

void LeaseAsker::begin_anew() {
  for (auto& [key, slot] : slots_) slot.round.reset();
}

Instant LeaseAsker::contact(LeaseKey slot) const {
  const auto at = slots_.find(slot);
  return at == slots_.end() ? Instant::min() : at->second.contact;
}

bool LeaseAsker::taken(LeaseKey slot) const {
  const auto at = slots_.find(slot);
  return at != slots_.end() && at->second.taken;
}

}  // namespace kith
