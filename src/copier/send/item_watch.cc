#include "copier/send/item_watch.h"

#include <algorithm>

namespace kith::copier {

void ItemWatch::failed(const Error& error, Instant now) {
  constexpr Duration kShortestRest = std::chrono::seconds(5);
  constexpr Duration kLongestRest = std::chrono::seconds(20);
  error_ = error;
  retry_at_ = now + rest_;
  rest_ = std::clamp(2 * rest_, kShortestRest, kLongestRest);
}

std::optional<Error> ItemWatch::resting(Instant now) const {
  return now < retry_at_ ? error_ : std::nullopt;
}

bool ItemWatch::holds_back(const std::function<bool()>& lost_writes) {
  if (!holds_back_) holds_back_ = lost_writes();
  return *holds_back_;
}

void ItemWatch::captured(bool idle) {
  holds_back_.reset();
  kept_in_stop_ = kept_in_stop_ && idle;
  error_.reset();
  rest_ = {};
  racing_since_ = kNever;
  keeping_ = false;
}

bool ItemWatch::accepts_race(const std::string& outsider, Instant now) {
  // An asynchronous write of a frozen service looks the same, but does not keep happening.
  const Duration patience = std::chrono::seconds(outsider.empty() ? 5 : 1);
  constexpr Duration kReportedFor = std::chrono::seconds(20);
  racing_since_ = std::min(racing_since_, now);
  if (now - racing_since_ < patience) return false;
  raced_until_ = now + kReportedFor;
  racer_ = outsider.empty() ? "a program outside its services" : "container " + outsider;
  return true;
}

std::string ItemWatch::racer(Instant now) const {
  return now < raced_until_ ? racer_ : "";
}

bool ItemWatch::wants_keeping(const Changes::Moved& moved, bool stopped, Instant now) {
  constexpr int64_t kManyNames = 1000;
  constexpr Duration kKeepEvery = std::chrono::hours(1);
  const int64_t removed = moved.removed + (now < removed_until_ ? removed_ : 0);
  const bool wiped = moved.emptied || (removed >= kManyNames && moved.renamed == 0);
  if (stopped ? !kept_in_stop_ && (moved.removed != 0 || moved.rewritten)
              : wiped && now >= keep_again_at_) {
    keeping_ = true;
    kept_in_stop_ = stopped;
    if (!stopped) keep_again_at_ = now + kKeepEvery;
  }
  return keeping_;
}

bool ItemWatch::may_be_wiped(const Changes::Moved& moved, Instant now) {
  constexpr int64_t kFewNames = 16;
  if (now >= removed_until_) removed_ = 0, removed_until_ = now + std::chrono::seconds(1);
  if (moved.removed > kFewNames || wants_keeping(moved, false, now)) return true;
  removed_ += moved.removed;
  return false;
}

}  // namespace kith::copier
