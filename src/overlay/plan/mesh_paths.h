#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/instant.h"
#include "base/rng.h"
#include "overlay/plan/mesh.h"
#include "overlay/plan/wireguard_peers.h"

namespace kith {

/// Keeps a working path to each WireGuard peer. It pings through the tunnels, tries one endpoint
/// after the other where the direct path is down, and chooses relays. The peer's kernel answers the
/// pings, so a path stays as it is while that host's agent is down.
class MeshPaths {
 public:
  static constexpr Duration kPingPause = std::chrono::seconds(1);
  /// Without NAT there is no other path to choose, and the overlay has its own heartbeats.
  static constexpr Duration kLanPingPause = std::chrono::seconds(10);
  static constexpr Duration kQuickPingPause = std::chrono::milliseconds(400);
  /// Unanswered pings after which a path is down. A count, so that a stalled agent blames nobody.
  static constexpr unsigned kMisses = 5;
  /// Between two endpoints, each of which begins a handshake.
  static constexpr Duration kAttemptPause = std::chrono::milliseconds(2500);
  static constexpr Duration kAbsentAttemptPause = std::chrono::seconds(6);
  /// The direct path has to work so long before it replaces a relay, and twice as long each time it
  /// has failed soon after.
  static constexpr Duration kProven = std::chrono::seconds(2);
  static constexpr Duration kLongestProof = std::chrono::seconds(64);
  /// A relay has so long to work, and is then passed over for kShunned.
  static constexpr Duration kRelayPatience = std::chrono::seconds(5);
  static constexpr Duration kShunned = std::chrono::seconds(30);
  static constexpr uint16_t kKeepaliveSeconds = 25;

  struct Ping {
    Ipv4 from;
    Ipv4 to;
  };

  MeshPaths(const NodeId& self, Rng rng) : self_(self), rng_(rng) {}

  void set_peers(const std::vector<MeshPeer>& peers, Instant now);
  void answered(Ipv4 from, Duration round_trip, Instant now);
  /// What the device has now.
  void observe(const std::vector<WireguardPeer>& there, Instant now);
  [[nodiscard]] std::vector<Ping> advance(Instant now);
  [[nodiscard]] Instant next_deadline() const;

  /// What the device should have.
  [[nodiscard]] std::vector<WireguardPeer> wanted() const;
  /// The resets in `wanted` were handed to the device.
  void resets_taken();
  [[nodiscard]] std::map<NodeId, MeshLink> links() const;
  /// On the path that is in use; nothing if that is down.
  [[nodiscard]] std::optional<Duration> round_trip(const NodeId& node) const;

 private:
  struct Probe {
    bool tested = false;
    bool up = false;
    unsigned misses = 0;
    Instant since = {};  ///< of `up`
    Instant sent = {};
    Instant due = kNever;
    Duration round_trip = {};

    /// True if a ping is to be sent.
    bool advance(Instant now);
    void answered(Duration took, Duration pause, Instant now);
  };
  struct Path {
    MeshPeer peer;
    Probe direct = {};
    Probe relayed = {};
    NodeId relay = {};
    NodeId abandoned = {};  ///< a failed relay that the peer's record still names
    Endpoint worked = {};
    Endpoint trying = {};
    unsigned attempts = 0;
    bool reset = false;
    uint64_t received = 0;
    Instant quiet_since = {};  ///< the last attempt, or when something last arrived
    Duration jitter = {};
    Duration proof = kProven;
    Instant left_relay = Instant::min();
    std::map<NodeId, Instant> shunned = {};  ///< relays, until when

    [[nodiscard]] const Probe& in_use() const { return relay.none() ? direct : relayed; }
  };

  [[nodiscard]] static Instant next_attempt(const Path& path);
  void attempt(Path& path, Instant now);
  [[nodiscard]] bool may_relay(const Path& path, const NodeId& relay) const;
  void follow_relay(Path& path, Instant now);
  void choose_relay(Path& path, Instant now);
  static void use_relay(Path& path, const NodeId& relay, Instant now);

  NodeId self_;
  Rng rng_;
  Duration pause_ = kPingPause;
  std::map<NodeId, Path> paths_;
  std::map<Ipv4, NodeId> by_address_;
};

}  // namespace kith
