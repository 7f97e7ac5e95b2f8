#include "volumes/tree/rechecks.h"

#include <algorithm>
#include <limits>
#include <string>

#include "base/hash.h"

namespace kith::volumes {
namespace {

constexpr uint64_t kHoursPerRecheck = 24;

WallTime earlier(WallTime time, Duration by) {
  return {time.ms - std::chrono::duration_cast<std::chrono::milliseconds>(by).count()};
}

}  // namespace

Rechecks::Rechecks(Now now)
    : committed_(now), pending_(now), next_share_(now.mono + std::chrono::hours(1)) {}

void Rechecks::restart(Now now) {
  committed_ = pending_ = now;
}

WallTime Rechecks::unconfirmed_from(Now now) const {
  // The second is earlier if the clock has stepped back since.
  return earlier(std::min(committed_.wall, earlier(now.wall, now.mono - committed_.mono)),
                 kLongestStall);
}

Imager::Pass Rechecks::for_round(Now now, bool all) {
  pending_ = committed_;
  Imager::Pass pass = now.mono >= committed_.mono + kStallInterval ? for_move(now) : Imager::Pass{};
  const Duration offset = std::chrono::milliseconds(now.wall.ms) - now.mono.time_since_epoch();
  const bool stepped = offset_ && offset < *offset_ - std::chrono::seconds(1);
  offset_ = offset;
  if (all || stepped) {
    pass.recheck = [](const std::string&) { return true; };
  } else if (now.mono >= next_share_) {
    next_share_ = now.mono + std::chrono::hours(1);
    pass.recheck = [share = ++hour_ % kHoursPerRecheck](const std::string& path) {
      return stable_hash(path) % kHoursPerRecheck == share;
    };
  }
  pass.unconfirmed_from = unconfirmed_from(now);
  return pass;
}

Imager::Pass Rechecks::for_move(Now now) {
  pending_ = now;
  return {.unconfirmed_from = unconfirmed_from(now),
          .confirm_before = earlier(now.wall, kLongestStall)};
}

Imager::Pass Rechecks::for_handover(Now now) const {
  return {.unconfirmed_from = unconfirmed_from(now),
          .confirm_before = WallTime{std::numeric_limits<int64_t>::max()}};
}

}  // namespace kith::volumes
