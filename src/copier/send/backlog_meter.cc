#include "copier/send/backlog_meter.h"

#include <algorithm>
#include <utility>

namespace kith::copier {

void BacklogMeter::begin_round(Instant now) {
  round_begun_ = now;
  largest_ = 0;
  cause_ = Backlog::Cause::kNone;
}

void BacklogMeter::begin_pass(const Work& work, Instant now) {
  using enum Backlog::Cause;
  constexpr int64_t kLittle = 1 << 20;
  // As much has changed during a long pass as that has sent, so the copy does not catch up.
  const bool loses_ground = long_pass_ && work.link_was_slow && work.bytes >= total_ / 10 * 9;
  if (work.bytes >= largest_ || loses_ground)
    cause_ = work.first_copy                          ? kFirstCopy
             : loses_ground                           ? kSlowLink
             : work.unwatched && work.bytes < kLittle ? kFewWatches
             : work.growth > work.bytes / 2           ? kNewFiles
             : work.link_was_slow                     ? kSlowLink
                                                      : kChangedFiles;
  largest_ = std::max(largest_, work.bytes);
  total_ = work.bytes;
  read_ = sent_ = measured_ = 0;
  long_pass_ = false;
  pass_begun_ = measured_at_ = now;
  if (backlog_) backlog_ = {cause_, total_, static_cast<int64_t>(rate_)};
}

/// Ops that were held during a freeze are sent without being read.
int64_t BacklogMeter::done() const {
  return std::max(read_, sent_);
}

bool BacklogMeter::advance(int64_t read, int64_t sent, Instant now) {
  constexpr double kSecondsAveraged = 10;
  const auto seconds = [](Duration time) { return std::chrono::duration<double>(time).count(); };
  read_ += read;
  sent_ += sent;
  if (now - measured_at_ < std::chrono::seconds(1) || cause_ == Backlog::Cause::kNone) return false;
  const double span = seconds(now - std::exchange(measured_at_, now));
  const double rate = static_cast<double>(done() - std::exchange(measured_, done())) / span;
  // The first second also fills the buffers of the link, so it is soon forgotten.
  const double averaged = std::min(kSecondsAveraged, seconds(now - pass_begun_) / 2);
  rate_ += (rate - rate_) * std::min(1.0, span / averaged);
  long_pass_ = now - pass_begun_ >= kShowsAfter;
  if (!backlog_ && now - round_begun_ < kShowsAfter) return false;
  backlog_ = {cause_, std::max<int64_t>(0, total_ - done()), static_cast<int64_t>(rate_)};
  return true;
}

void BacklogMeter::end_round(Instant now) {
  // After a long round the standby still lacks what was written meanwhile.
  if (now - round_begun_ >= kShowsAfter && cause_ != Backlog::Cause::kNone) {
    backlog_ = {cause_};
    return;
  }
  backlog_ = {};
  rate_ = 0;
}

void BacklogMeter::stall(Backlog::Cause cause) {
  backlog_ = {cause, cause_ == Backlog::Cause::kNone ? backlog_.bytes_left
                                                     : std::max<int64_t>(0, total_ - done())};
  cause_ = Backlog::Cause::kNone;
  long_pass_ = false;
  rate_ = 0;
}

}  // namespace kith::copier
