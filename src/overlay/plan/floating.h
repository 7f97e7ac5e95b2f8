#pragma once

// Which host should hold a floating address: docs/design/overlay.md, "Floating addresses".

#include <span>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/ipv4.h"
#include "state/records.h"

namespace kith {

/// A live host with a link in the address's subnet.
struct FloatingCandidate {
  NodeId node;
  Ipv4 own_address;   ///< in that subnet
  size_t serves = 0;  ///< how many of the address's services have a healthy task there
  bool draining = false;
  bool ready = true;
  uint64_t term = 0;  ///< see FloatingState
};

/// The one that serves most; then one that is not draining; then the latest holder; then one that
/// is ready; then by hash. Null if there is no candidate.
[[nodiscard]] const FloatingCandidate* best_holder(std::span<const FloatingCandidate> candidates,
                                                   Ipv4 floating);

/// How a host treats the holders on the other side of a partition, which clients may reach too.
enum class FloatingStance : uint8_t {
  kNeutral,  ///< no host is lost, or neither side is better
  kInsist,   ///< it takes the address although they answer for it, and keeps announcing it
  kYield,    ///< it holds the address only while it hears none of them
};

/// What one side of a partition knows about an address. A lost host may also be off.
struct FloatingSide {
  /// A service with data that requests to the address can reach.
  struct Backend {
    bool fails_over = false;  ///< without a user
    bool here = false;        ///< it has a healthy task on this side
    bool there = false;       ///< a lost host had a task of it
  };
  bool majority = false;
  bool minority = false;               ///< neither: exactly half of the hosts
  bool serves = false;                 ///< one of the address's services has a healthy task here
  std::vector<Backend> backends = {};  ///< in the same order on every host
};

/// At most one side insists, if both knew where the backends ran when they parted.
[[nodiscard]] FloatingStance stance_of(FloatingSide side);

/// A floating address that this host is to take or keep.
struct FloatingWish {
  Ipv4 address;
  Ipv4 from = {};  ///< the member that hands it over; none: it is taken once nobody answers for it
  /// A holder announces the address whenever this changes, because clients may have learned another
  /// holder meanwhile. 0: it is about to give the address up, and announces nothing.
  uint64_t round = 1;
  bool alone = false;  ///< no other host could take it
  bool first = false;  ///< no member is known to have held it, so it may be another device's
  FloatingStance stance = FloatingStance::kNeutral;
  std::vector<Mac> rivals = {};  ///< of the lost hosts with a link in its subnet

  bool operator==(const FloatingWish&) const = default;
};

struct FloatingPlan {
  std::vector<FloatingWish> wishes;
  std::vector<Mac> members;  ///< whoever else answers ARP is another device

  bool operator==(const FloatingPlan&) const = default;
};

/// A macvlan or ipvlan network that this host's Docker is to have.
struct LanNetwork {
  std::string name;
  std::string document;  ///< its NetworkDoc as JSON

  bool operator==(const LanNetwork&) const = default;
};

}  // namespace kith
