#include "node/copies/fitness.h"

#include <algorithm>
#include <utility>

#include "node/copies/primary_role.h"

namespace kith {

void Fitness::set_held(bool held, Instant now) {
  if (!std::exchange(writes_held_, held) && held) next_probe_ = std::min(next_probe_, now);
}

void Fitness::probe_sent(Instant now, int64_t copied) {
  busy_ = std::exchange(copied_, copied) != copied;
  ++unanswered_;
  asked_at_ = std::min(asked_at_, now);
  next_probe_ = now + kPatience / 2;
}

void Fitness::probe_ended(const CopyJobEnd* end, Instant now) {
  unanswered_ = std::max(unanswered_ - 1, 0);
  if (end != nullptr && end->lasting) since_ = std::min(since_, asked_at_);  // it hung since then
  const auto is_new = [&](const auto& item) { return !probed_.failed.contains(item.first); };
  if (end != nullptr &&
      ((end->lasting && !probed_.lasting) || std::ranges::any_of(end->failed, is_new))) {
    found_at_ = now;
    sought_at_ = std::min(asked_at_, now);
    failed_at_ = sought_at_ - (sought_at_ - std::max(answered_at_, sought_at_ - kProbeEvery)) / 2;
  }
  asked_at_ = kNever;
  answered_at_ = now;
  next_probe_ = next_probe(now);
  if (end != nullptr) probed_ = *end;
}

std::vector<std::string> Fitness::failed_users(const CopySet& set) const {
  std::vector<std::string> out;
  const auto has_failed = [&](const StorageItem& item) { return probed_.failed.contains(item); };
  for (const PartFate& part : set.fates)
    if (std::ranges::any_of(part.items, has_failed))
      out.insert(out.end(), part.projects.begin(), part.projects.end());
  if (probed_.lasting && out.empty()) {
    if (set.policy.unit)
      for (const auto& [name, project] : set.policy.unit->projects) out.push_back(name);
    else
      for (const SlotKey& member : set.members) out.push_back(member.service);
  }
  out.resize(std::min(out.size(), kMaxUnfitFailed));
  return out;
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
  // The plan shows a lost part a moment after the probe, which may have hung for long.
  if (!facts.lost.empty() && found_at_ > now - kProbeEvery) since_ = std::min(since_, sought_at_);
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
  std::vector<std::string> failed = failed_users(set);
  uint32_t unnoticed_ms = 0;
  if (!failed.empty())
    unnoticed_ms = unfit_ && !unfit_->failed.empty()
                       ? unfit_->unnoticed_ms
                       : static_cast<uint32_t>(std::min<int64_t>(
                             (now - failed_at_) / std::chrono::milliseconds(1), UINT32_MAX));
  unfit_ = {set.name(), std::move(cause), stage, std::move(failed), unnoticed_ms};
  if (stage != Unfit::Stage::kFenced) return;
  unfit_->complete = facts.complete;
  unfit_->complete.resize(std::min(facts.complete.size(), kMaxUnfitFailed));
}

}  // namespace kith
