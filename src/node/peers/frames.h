#pragma once

#include <cstdint>

namespace kith {

// First byte of a frame on a link.
constexpr uint8_t kMessageFrame = 0;
constexpr uint8_t kSyncFrame = 1;
constexpr uint8_t kRingFrame = 2;
constexpr uint8_t kTunnelFrame = 3;
constexpr uint8_t kGreetingFrame = 4;
/// Follows the greeting, and nothing follows it: the receiver was removed from the cluster.
constexpr uint8_t kRemovedFrame = 5;

/// First byte of the only frame on a stream under the token of a single-use invitation.
enum class InvitationAnswer : uint8_t {
  kGranted,  ///< the invitation's text follows
  kUsed,
  kExpired,
  kRevoked,  ///< by a change of the cluster's key
};

}  // namespace kith
