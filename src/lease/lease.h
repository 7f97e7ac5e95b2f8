#pragma once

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
// docs/design/leases.md. All times are of the clock of whoever measures them.

constexpr Duration kLeaseTime = std::chrono::seconds(20);  ///< L: how long a voter's grant lasts
/// Without contact to a majority for this long, the container is told to stop.
constexpr Duration kLeaseHold = std::chrono::seconds(6);
constexpr Duration kLeaseGrace = std::chrono::seconds(10);  ///< the longest from SIGTERM to SIGKILL
constexpr Duration kLeaseKill = std::chrono::seconds(2);    ///< the engine has for that
constexpr Duration kLeaseStall = std::chrono::milliseconds(500);  ///< the guard is late by at most
constexpr Duration kLeaseRun = kLeaseHold + kLeaseGrace + kLeaseKill;
// Of two clocks one may be faster by a twentieth.
static_assert((kLeaseRun + kLeaseStall) * 105 <= kLeaseTime * 100);
constexpr Duration kLeaseRenew = std::chrono::seconds(2);

/// Until when a container may run whose host had contact at `contact`: then the guard ends it.
[[nodiscard]] inline Instant lease_end(Instant contact) {
  return contact + (defective(Defect::kLeaseNoClockMargin) ? kLeaseTime : kLeaseRun);
}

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
};

}  // namespace kith
