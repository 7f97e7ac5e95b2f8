#pragma once

// Output commit: after a commit, a part's replies wait until its standbys have that data.
// docs/design/commits.md

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "state/storage.h"

namespace kith {

/// A reply that has waited this long makes its part asynchronous.
constexpr Duration kLongestReplyWait = std::chrono::milliseconds(250);
/// By default, a part is not synchronous with a standby beyond this round trip.
constexpr Duration kNearStandby = std::chrono::milliseconds(5);

enum class AsyncCause : uint8_t {
  kNone,           ///< it is synchronous
  kOff,            ///< by its owner's choice
  kStarting,       ///< its containers have just changed, or kith has
  kNoCurrentCopy,  ///< a standby is missing, does not answer, or has yet to catch up
  kSlowRounds,
  kDistant,
  kSdCard,       ///< of a standby
  kTooMany,      ///< parts on this host
  kUnsupported,  ///< by this host, its file system or a container
};
/// The word in JSON. A later version can add one, which reads as kUnsupported.
[[nodiscard]] std::string_view to_string(AsyncCause cause);
[[nodiscard]] AsyncCause async_cause_from(std::string_view word);

/// What a primary says of one part that runs. The history does not rest on it, but on the voters.
struct PublishedSync {
  StorageItem item;  ///< the part's first
  AsyncCause cause = AsyncCause::kStarting;
  /// kUnsupported: why, with the fix. kNoCurrentCopy, kDistant and kSdCard: that standby's name, if
  /// there is one.
  std::string detail = {};
  WallTime since = {};        ///< it has been synchronous, or has not been
  uint32_t fallbacks = 0;     ///< after kLongestReplyWait, since the agent's start
  bool mostly_waits = false;  ///< replies have waited for over half of the last minutes
  /// It should have been synchronous since then, but has been so only briefly between fallbacks.
  /// Zero: it is not lacking.
  WallTime lacking_since = {};
  /// The standbys that replies are not to wait for, because a better one is the heir.
  std::set<NodeId> passed_over = {};
  bool operator==(const PublishedSync&) const = default;
};

/// The replies of one part are to wait. They go when the order ends.
struct OutputOrder {
  uint64_t id = 0;  ///< an order never changes, and is for the containers that run when it is given
  std::vector<StorageItem> items = {};
  std::vector<NodeId> standbys = {};
  std::vector<std::string> containers = {};  ///< of services. Those of a unit are found by `items`.
  std::vector<std::string> inside = {};      ///< virtual IPs that lead only to those containers
  bool announced = false;  ///< the voters will know of it, so it has to outlast this agent's lease
  bool operator==(const OutputOrder&) const = default;
};
/// Replaces the orders before it. An agent leaves the copier of an earlier one alone until the
/// first, because that may still hold replies that the voters know of.
using OutputOrders = std::vector<OutputOrder>;

struct OutputEvent {
  enum class Kind : uint8_t {
    kInForce,  ///< replies wait, and the standbys have each commit from before
    kLate,     ///< one has waited for kLongestReplyWait
    /// A container has ended or waits to start, or the copier has ended. Replies still wait.
    kOutdated,
    kRefused,  ///< it cannot work, for `obstacle`
  };
  uint64_t order = 0;
  Kind kind = Kind::kInForce;
  std::string obstacle = {};
};

/// How far the copier has come with one order. The numbers of descriptors are the copier's.
struct OutputProgress {
  enum class Stage : uint8_t { kPreparing, kPrepared, kOutdated, kRefused };
  /// The gate appends to this file before it starts a container of one project.
  struct Starts {
    int descriptor = -1;
    int64_t size = 0;  ///< before the containers were listed
    bool operator==(const Starts&) const = default;
  };
  uint64_t order = 0;
  Stage stage = Stage::kPreparing;
  std::string obstacle = {};
  uint32_t slot = 0;
  std::vector<int> queues = {};
  std::vector<uint16_t> queue_numbers = {};
  std::vector<Starts> starts = {};
  Duration waited = {};  ///< in all, with at least one reply in a queue
  bool operator==(const OutputProgress&) const = default;
};

struct OutputFacts {
  int pid = 0;
  int slots = -1;               ///< the map that the kernel, the copier and the agent share
  std::vector<int> marks = {};  ///< they keep the programs on the kernel's tracepoints
  std::vector<OutputProgress> orders = {};
  bool operator==(const OutputFacts&) const = default;
};

}  // namespace kith
