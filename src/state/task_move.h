#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/instant.h"

namespace kith {

enum class MoveCause : uint8_t {
  kNone,
  kHostDown,
  kDrained,
  kUnfit,      ///< the host no longer qualifies
  kFailed,     ///< the task could not start there
  kRequested,  ///< by a user, or by the way home of a protected host
  kSpread,
  kShare,  ///< for load: the new host has joined or returned
  kPreferred,
  kApart,
  kDisplaced,  ///< a more important task has its room
  kMakesRoom,  ///< for a less important task that waits
};

/// How a slot came to its host. Restarts and updates there keep it.
struct TaskMove {
  MoveCause cause = MoveCause::kNone;
  std::string from = {};  ///< the name of the former host
  WallTime at = {};
  /// How often the slot has lately lost a host to which it had moved for a wish.
  uint32_t setbacks = 0;

  [[nodiscard]] bool for_wish() const {
    return cause == MoveCause::kPreferred || cause == MoveCause::kApart ||
           cause == MoveCause::kMakesRoom;
  }
  /// `from h1 to h2, because h1 was drained`
  [[nodiscard]] std::string words(const std::string& to) const;
  /// For records and container labels: `CAUSE,AT,SETBACKS,FROM`. Empty for kNone.
  [[nodiscard]] std::string text() const;
  /// kNone unless this version can read it.
  [[nodiscard]] static TaskMove parse(std::string_view text);
  bool operator==(const TaskMove&) const = default;
};

/// A task moves to a host for a wish once that host has been available for `stable_wait(setbacks)`.
constexpr uint32_t kMaxSetbacks = 6;
[[nodiscard]] constexpr Duration stable_wait(uint32_t setbacks) {
  return std::chrono::minutes(1) * (1 << (setbacks < kMaxSetbacks ? setbacks : kMaxSetbacks));
}

/// TaskMove::setbacks of `next`, the move after `last`.
[[nodiscard]] uint32_t setbacks_after(const TaskMove& last, const TaskMove& next);

}  // namespace kith
