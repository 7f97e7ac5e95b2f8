#include "node/copies/fitness.h"

#include <algorithm>
#include <utility>

#include "node/copies/primary_role.h"

namespace kith {

void Fitness::set_held(bool held, Instant now) {
  if (!std::exchange(writes_held_, held) && held) next_probe_ = std::min(next_probe_, now);
}

void Fitness::probe_sent(Instant now) {
  ++unanswered_;
  asked_at_ = std::min(asked_at_, now);
  next_probe_ = now + kPatience / 2;
}

void Fitness::probe_ended(const CopyJobEnd* end, Instant now) {
  unanswered_ = std::max(unanswered_ - 1, 0);
  if (end != nullptr && end->lasting) since_ = std::min(since_, asked_at_);  // it hung since then
  asked_at_ = kNever;
  next_probe_ = next_probe(now);
  if (end != nullptr) probed_ = *end;
}

void Fitness::update(const CopySet& set, const Facts& facts, Instant now) {
  std::string cause = probed_.lasting || !facts.runs ? probed_.error : "";
  if (cause.empty()) cause = facts.lost;
  // A container outlives Docker and the copier, and a slow disk is no reason to stop it.
  if (cause.empty() && !facts.runs) cause = facts.cannot_start;
  if (cause.empty() && !facts.runs && silent(now)) cause = kSilence;
  if (!unfit_ || unfit_->stage != Unfit::Stage::kFenced)
    disk_failed_ = probed_.lasting || facts.cannot_store;
  // A promotion can take long, and would set aside what this host wrote meanwhile.
  if (cause.empty() && unfit_ && unfit_->stage == Unfit::Stage::kFenced && facts.heir_at_work)
    cause = unfit_->cause;
  if (cause.empty()) {
    unfit_.reset();
    since_ = kNever;
    return;
  }
  since_ = std::min(since_, now);
  if (writes_held_ && (probed_.lasting || !facts.lost.empty()) &&
      now - since_ >= kPatienceWhileHeld)
    since_ = std::min(since_, now - kPatience);
  Unfit::Stage stage = Unfit::Stage::kWatching;
  if (set.owner() == facts.self && now - since_ >= kPatience) {
    const bool fenced = facts.stopped || (unfit_ && unfit_->stage == Unfit::Stage::kFenced);
    stage = set.relieved && fenced ? Unfit::Stage::kFenced : Unfit::Stage::kGivenUp;
  }
  if (stage == Unfit::Stage::kFenced) held_until_ = now + PrimaryRole::kToHear;
  cause.resize(std::min(cause.size(), kMaxUnfitCause));
  unfit_ = {set.name(), std::move(cause), stage};
}

}  // namespace kith
