#include "lease/voter.h"

#include <algorithm>

namespace kith {
namespace {

/// Of what nobody holds or asks for any more; longer than anything of it can be on its way.
constexpr Duration kIdle = 3 * kLeaseTime;

bool same_run(const Ballot& a, const Ballot& b) {
  return a.host == b.host && a.boot == b.boot;
}

}  // namespace

bool VoterList::has(const NodeId& node) const {
  return std::binary_search(voters.begin(), voters.end(), node);
}

size_t VoterList::majority() const {
  return defective(Defect::kLeaseHalfIsEnough) ? (voters.size() + 1) / 2 : voters.size() / 2 + 1;
}

bool LeaseVoter::Grant::runs(Instant now) const {
  return !accepted.host.none() && !released &&
         (now < expires || defective(Defect::kLeaseNeverExpires));
}

/// A running grant never gets shorter, since the holder's watchdog has its deadline.
void LeaseVoter::Grant::give(const Ballot& ballot, uint64_t sender_epoch, Duration length,
                             Instant now) {
  if (!accepted.host.none() && accepted.host != ballot.host) term_began = now;
  const bool keeps = runs(now) && !defective(Defect::kLeaseShortened);
  expires = std::max(keeps ? expires : now, now + length);
  accepted = same_run(accepted, ballot) ? std::max(accepted, ballot) : ballot;
  epoch = sender_epoch;
  granted = now;
  released = false;
}

void LeaseVoter::Grant::announce(const Sender& from, uint64_t counter,
                                 std::shared_ptr<const LeaseAnnouncement> list) {
  const std::pair at(from.epoch, counter);
  // It may be the newest all the same, since epochs begin anew with a restored disk.
  if (from.host == announcer && at < announced_at) return announced.reset();
  announced = std::move(list);
  announcer = from.host;
  announced_at = at;
}

LeaseAnnouncement LeaseVoter::announced(LeaseKey slot) const {
  const auto at = grants_.find(slot);
  return at == grants_.end() || !at->second.announced ? LeaseAnnouncement{} : *at->second.announced;
}

LeaseVoter::LeaseVoter(uint64_t boot, Instant started)
    : boot_(boot),
      silent_until_(defective(Defect::kLeaseGrantsAfterRestart) ? started : started + kLeaseTime),
      vouches_since_(defective(Defect::kLeaseVouchesBeforeStart) ? Instant{} : started) {}

void LeaseVoter::vouch_from(Instant now) {
  if (!defective(Defect::kLeaseVouchesBeforeStart)) vouches_since_ = now;
  for (auto& [slot, grant] : grants_) grant.announced.reset();
}

LeaseVoter::Grant* LeaseVoter::grant_of(LeaseKey slot, Instant now) {
  if (grants_.size() >= kMaxGrants && !grants_.contains(slot)) {
    const auto idle = [&](const auto& item) { return now >= item.second.touched + kIdle; };
    if (std::erase_if(grants_, idle) == 0) return nullptr;
    vouch_from(now);
  }
  Grant& grant = grants_[slot];
  grant.touched = now;
  return &grant;
}

std::optional<LeaseWord> LeaseVoter::hear(const Sender& from, const LeaseWord& word, Instant now) {
  if (word.say == LeaseSay::kRelease) release(from.host, word);
  const bool asks = word.say == LeaseSay::kPrepare || word.say == LeaseSay::kResume ||
                    word.say == LeaseSay::kPropose;
  Grant* grant = asks && !silent(now) ? grant_of(word.slot, now) : nullptr;
  if (grant == nullptr) return std::nullopt;
  LeaseWord answer = word;
  if (word.say == LeaseSay::kPropose)
    propose(*grant, from, now, answer);
  else
    prepare(*grant, {word.counter, from.host, word.boot}, now, answer);
  answer.voter = boot_;
  answer.highest = grant->promised.counter;
  return answer;
}

/// The same host after a start counts as another, unless it knows what it had: a copy of its
/// data_dir may run elsewhere.
Instant LeaseVoter::barred_until(const Grant& grant, const Ballot& ballot, bool resumes,
                                 Instant now) const {
  const bool same_host = grant.accepted.host == ballot.host;
  if (grant.released || (same_host && (resumes || grant.accepted.boot == ballot.boot))) return now;
  if (grant.runs(now)) return now < grant.expires ? grant.expires : now + kLeaseTime;
  const bool favoured = grant.freezes && !same_host && grant.granted <= cut_off_at_;
  return favoured ? cut_off_at_ + kFavour : now;
}

/// While another holds it nothing is promised: who asks in vain would outbid the holder.
void LeaseVoter::prepare(Grant& grant, const Ballot& ballot, Instant now, LeaseWord& word) const {
  const Instant free_at = barred_until(grant, ballot, word.say == LeaseSay::kResume, now);
  const bool barred = now < free_at;
  word.say = barred && grant.accepted.host != ballot.host ? LeaseSay::kTaken : LeaseSay::kRefuse;
  word.span = barred ? std::chrono::ceil<std::chrono::milliseconds>(free_at - now) : Duration{};
  if (ballot < grant.promised || (barred && !defective(Defect::kLeasePromisesWhileGranted))) return;
  grant.promised = ballot;
  if (barred) return;
  word.say = LeaseSay::kPromise;
  word.span = now - std::max(vouches_since_, grant.term_began);
}

/// Only what was promised in this life of the voter: a promise that was forgotten would let a
/// proposal of long ago through, over what was granted since.
void LeaseVoter::propose(Grant& grant, const Sender& from, Instant now, LeaseWord& word) const {
  const Ballot ballot{word.counter, from.host, word.boot};
  const Duration length = std::exchange(word.span, {});
  const bool promised = defective(Defect::kLeaseAcceptsUnpromised)
                            ? ballot >= grant.promised
                            : ballot == grant.promised && word.voter == boot_;
  word.say = promised && length <= kLeaseTime ? LeaseSay::kAccepted : LeaseSay::kRefuse;
  if (word.say == LeaseSay::kRefuse) return;
  grant.promised = ballot;
  // The containers of a new term, or of a new agent, run before the first renewal.
  if ((!word.continues || !same_run(grant.accepted, ballot)) &&
      !defective(Defect::kListOutlivesItsTerm))
    grant.announce(from, word.counter, nullptr);
  grant.give(ballot, from.epoch, length == Duration{} ? kLeaseTime : length, now);
  if (word.continues) return;
  grant.term_began = now;
  // A proposal does not say so, but only a holder that freezes asks for a short lease.
  grant.freezes = length != Duration{} && length < kLeaseTime;
}

std::optional<Renewal> LeaseVoter::renew(const Sender& from, const Renewal& asked, Instant now) {
  if (asked.kind.length > kLeaseTime) return std::nullopt;
  if (!asked.slots.empty()) {
    if (batches_.size() >= kMaxBatches) batches_.clear();  // those in use are sent again
    batches_[{from.host, asked.batch}] = {
        asked.slots, std::make_shared<const LeaseAnnouncement>(asked.announced)};
  }
  Renewal answer{Renewal::Say::kUnknown, asked.counter, asked.boot, asked.batch, asked.kind};
  const auto batch = batches_.find({from.host, asked.batch});
  if (batch == batches_.end()) return answer;
  answer.say = Renewal::Say::kRenewed;
  for (const LeaseKey slot : batch->second.slots)
    if (Grant* grant = grant_of(slot, now); grant == nullptr || !extend(*grant, from, asked, now))
      answer.slots.push_back(slot);
    else  // Before its start, this voter may have confirmed a later one.
      grant->announce(from, asked.counter, silent(now) ? nullptr : batch->second.announced);
  return answer;
}

bool LeaseVoter::extend(Grant& grant, const Sender& from, const Renewal& asked, Instant now) {
  const Ballot ballot{asked.counter, from.host, asked.boot};
  const bool restarted = grant.accepted.host == from.host && from.epoch > grant.epoch;
  if (same_run(grant.accepted, ballot) ? grant.released && ballot <= grant.accepted
                                       : grant.runs(now) && !restarted)
    return false;
  // A rival must not collect promises from voters that each missed other renewals.
  if (!grant.promised.host.none() && !same_run(grant.promised, ballot) &&
      !defective(Defect::kLeaseKeepsPromise))
    grant.promised = {grant.promised.counter + 1, {}, 0};
  grant.give(ballot, from.epoch, asked.kind.length, now);
  grant.freezes = asked.kind.freezes;
  return true;
}

/// Of the same life of the holder and not older than what it holds by: it may have it again.
void LeaseVoter::release(const NodeId& from, const LeaseWord& word) {
  const auto at = grants_.find(word.slot);
  if (at == grants_.end() || at->second.accepted.host != from) return;
  Ballot& held = at->second.accepted;
  const bool same = held.boot == word.boot && held.counter <= word.counter;
  if (!same && !defective(Defect::kLeaseAnyRelease)) return;
  held.counter = word.counter;
  at->second.released = true;
  at->second.announced.reset();
}

}  // namespace kith
