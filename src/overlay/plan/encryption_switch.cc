#include "overlay/plan/encryption_switch.h"

#include <algorithm>

namespace kith {
namespace {

EncryptionStage first_stage(EncryptSetting setting, const MeshRecord* stored) {
  using enum EncryptionStage;
  const EncryptionStage before = stored != nullptr ? stage_of(*stored) : kUndecided;
  if (setting == EncryptSetting::kPerNetwork) return kOff;
  return setting == EncryptSetting::kAll ? std::max(before, kClosed) : before;
}

bool sends_clear_text(EncryptionStage stage) {
  return stage != EncryptionStage::kUndecided && stage < EncryptionStage::kSending;
}

}  // namespace

EncryptionStage stage_of(const MeshRecord& record) {
  using enum EncryptionStage;
  return record.stage == kUnstated && record.encrypts_all ? kAlwaysClosed : record.stage;
}

EncryptionSwitch::EncryptionSwitch(EncryptSetting setting, const MeshRecord* stored)
    : stage_(first_stage(setting, stored)), opted_out_(setting == EncryptSetting::kPerNetwork) {}

void EncryptionSwitch::advance(const Facts& facts, Instant now) {
  using enum EncryptionStage;
  if (opted_out_) return;
  const auto all_at_least = [&](EncryptionStage least) {
    return std::ranges::all_of(facts.others, [&](EncryptionStage one) { return one >= least; });
  };
  if (stage_ == kUnstated || stage_ == kOff) stage_ = facts.overlay ? kClear : kUndecided;
  if (!facts.known) return;
  if (stage_ == kUndecided && facts.overlay) {
    const auto encrypts = [](EncryptionStage one) { return one >= kSending; };
    const bool joins_clear_text = std::ranges::any_of(facts.others, sends_clear_text) &&
                                  std::ranges::none_of(facts.others, encrypts);
    stage_ = joins_clear_text ? kClear : kClosed;
  }
  if (stage_ == kClear || stage_ == kProven)
    stage_ = !facts.proven ? kClear : all_at_least(kProven) ? kSending : kProven;
  const bool closes = stage_ == kSending && all_at_least(kSending);
  closes_at_ = closes ? std::min(closes_at_, now + kLinger) : kNever;
  if (now < closes_at_) return;
  stage_ = kClosed;
  closes_at_ = kNever;
}

}  // namespace kith
