#pragma once

// What a standby copy lacks, and why: docs/design/volumes.md.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/instant.h"

namespace kith {

struct Backlog {
  /// Where several apply, the later one is shown.
  enum class Cause : uint8_t {
    kNone,
    kOther,         ///< a later version has published it
    kChangedFiles,  ///< reading them takes the time
    kNewFiles,
    kFirstCopy,
    kSlowLink,    ///< files change faster than the link or the standby's disk takes them
    kFewWatches,  ///< each round walks the tree
    kLongFreeze,  ///< a round would have to freeze the writers for too long
    kFault,       ///< the connection has an error
    kNoRoom,
    kWantsRoom,   ///< the data fits only if the standby gives up its whole copy, as it will
    kNeededRoom,  ///< the standby has done so, and its copy is incomplete
  };
  Cause cause = Cause::kNone;
  int64_t bytes_left = 0;        ///< of the changes that the primary has found so far
  int64_t bytes_per_second = 0;  ///< zero: nothing flows, or it is not measured yet
  bool operator==(const Backlog&) const = default;

  explicit operator bool() const { return cause != Cause::kNone; }
  /// Of two connections that run side by side.
  Backlog& operator+=(const Backlog& other);
  [[nodiscard]] std::optional<Duration> time_left() const;
  /// Whole sentences with the cause, the figures and the fix. The last has no full stop.
  [[nodiscard]] std::string text() const;
};

/// `new_files`, `slow_link`, `no_room`, ...; empty for kNone.
[[nodiscard]] std::string_view to_string(Backlog::Cause cause);
[[nodiscard]] Backlog::Cause backlog_cause_from(std::string_view word);

}  // namespace kith
