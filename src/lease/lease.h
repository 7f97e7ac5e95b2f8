#pragma once

#include <algorithm>
#include <chrono>
#include <compare>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/defects.h"
#include "base/ids.h"
#include "base/instant.h"

namespace kith {

// PaxosLease (Trencseni et al., arXiv 1209.4187) with what tests/models showed to be missing:
// docs/design/failover.md. All times are of the clock of whoever measures them.

/// L: the longest grant.
constexpr Duration kLeaseTime = std::chrono::seconds(20);
constexpr Duration kShortestLease = std::chrono::seconds(2);
constexpr Duration kLeaseGrace = std::chrono::seconds(10);  ///< the longest from SIGTERM to SIGKILL
constexpr Duration kLeaseKill = std::chrono::seconds(2);    ///< the engine has for that
/// A container that cannot be frozen is told to stop this long before its deadline.
constexpr Duration kLeaseStop = kLeaseGrace + kLeaseKill;
constexpr Duration kLeaseStall = std::chrono::milliseconds(500);  ///< the guard is late by at most

/// The most that another clock counts while this one counts `time`.
[[nodiscard]] constexpr Duration on_a_fast_clock(Duration time) {
  return time + time / 20;
}
/// From the request for a grant of `length` until the watchdog fences.
[[nodiscard]] constexpr Duration lease_run(Duration length) {
  return length * 37 / 40 - kLeaseStall;
}
constexpr Duration kLeaseRun = lease_run(kLeaseTime);
static_assert(on_a_fast_clock(kLeaseRun + kLeaseStall) < kLeaseTime);
static_assert(on_a_fast_clock(lease_run(kShortestLease) + kLeaseStall) < kShortestLease);

[[nodiscard]] constexpr Duration renewal_interval(Duration length) {
  return std::min<Duration>(length / 8, std::chrono::seconds(2));
}

/// How long a lease is, and what happens at its deadline.
struct LeaseKind {
  Duration length = kLeaseTime;
  bool freezes = false;  ///< else its containers are stopped, and killed at the deadline
  auto operator<=>(const LeaseKind&) const = default;
};

using LeaseKey = uint64_t;  ///< SlotKey::hash()

/// Totally ordered, and never used twice: `boot` is of that start of the host's agent.
struct Ballot {
  uint64_t counter = 0;
  NodeId host;
  uint64_t boot = 0;
  auto operator<=>(const Ballot&) const = default;
};

constexpr size_t kFewestVoters = 3;
constexpr size_t kMostVoters = 7;

/// Of each number there is one list in a group: `Succession` sees to that.
struct VoterList {
  uint64_t number = 0;
  std::vector<NodeId> voters;  ///< in order
  bool operator==(const VoterList&) const = default;
  [[nodiscard]] bool has(const NodeId& node) const;
  [[nodiscard]] size_t majority() const;
};

enum class LeaseSay : uint8_t {
  kPrepare,
  kPromise,
  kRefuse,
  kPropose,
  kAccepted,
  kRelease,
  kResume,  ///< a prepare of who has had it, maybe in an earlier life: its container is guarded
  kTaken,   ///< refused: another has the lease
};

/// Between who asks for one slot's lease and one voter. The ballot is always of who asks.
struct LeaseWord {
  LeaseSay say = LeaseSay::kPrepare;
  LeaseKey slot = 0;
  uint64_t counter = 0;  ///< of the ballot
  uint64_t boot = 0;     ///< of the ballot
  uint64_t voter = 0;    ///< the start of the voter that promised, or that answers
  uint64_t highest = 0;  ///< counter of what the voter promised last
  /// Proposal: the length of the grant; zero is L. Promise: for how long the voter can say that it
  /// has seen no term begin. Refusal: how long its cause lasts, if that is known.
  Duration span{};
  bool continues = false;  ///< of a proposal: it begins no new term
};

/// Slots and announcements of one renewal, so that it fits a datagram.
constexpr size_t kMaxRenewed = 120;
constexpr size_t kMaxAnnounced = 100;

/// What a holder has the voters tell its successor, as numbers: docs/design/commits.md.
using LeaseAnnouncement = std::vector<uint64_t>;

/// Renews many leases of one kind in one round trip.
struct Renewal {
  enum class Say : uint8_t {
    kRenew,    ///< `slots` is empty if the voter should know them by `batch`
    kRenewed,  ///< all but `slots`, which others have
    kUnknown,  ///< the voter does not know `batch`
  };
  Say say = Say::kRenew;
  uint64_t counter = 0;
  uint64_t boot = 0;
  uint64_t batch = 0;  ///< a hash of the slots and of `announced`
  LeaseKind kind;
  std::vector<LeaseKey> slots = {};
  LeaseAnnouncement announced = {};  ///< only with the slots of kRenew
};

enum class SuccessionSay : uint8_t { kPrepare, kPromise, kRefuse, kAccept, kAccepted };

/// Between who proposes the next list and one voter of the present one.
struct SuccessionWord {
  SuccessionSay say = SuccessionSay::kPrepare;
  uint64_t counter = 0;
  uint64_t boot = 0;
  Ballot accepted;           ///< promise: under which `next` was accepted before; none: nothing was
  std::vector<NodeId> next;  ///< accept: what is proposed; promise: what was accepted
};

constexpr size_t kMaxLeaseWords = 24;  ///< so that a message fits a datagram

struct LeaseMessage {
  uint64_t group = 0;  ///< whose lists these are
  uint64_t list = 0;   ///< the sender holds
  std::vector<LeaseWord> words;
  std::optional<SuccessionWord> succession;
  std::optional<VoterList> newer;  ///< for who holds an earlier one
  uint64_t epoch = 0;              ///< of the sender; it orders the starts of its agent
  std::optional<Renewal> renewal = {};
  /// With a single word, which is a promise: by the slot's last holder.
  LeaseAnnouncement announced = {};
};

}  // namespace kith
