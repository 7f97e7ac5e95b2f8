#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "node/context.h"
#include "node/peers/key_manager.h"
#include "node/peers/streams.h"

namespace kith {

/// Finds the cluster's hosts on the LAN. A node that misses a member, or has none, broadcasts
/// announcements with growing pauses. A node that receives one from an absent node dials it for a
/// sync, as it would a seed. Nothing here reads the wall clock.
///
/// Does nothing unless NodeSetup::discovery is set.
class LanDiscovery {
 public:
  static constexpr Duration kFirstPause = std::chrono::milliseconds(250);
  static constexpr Duration kLongestPause = std::chrono::seconds(30);
  /// A member must be missing this long before a cluster that was whole begins to announce.
  static constexpr Duration kGrace = std::chrono::seconds(2);
  /// How long a new node waits to be dialled before it acts as a cluster of one.
  static constexpr Duration kAnswerTime = std::chrono::milliseconds(1500);
  /// Between two dials, however many announcements arrive.
  static constexpr Duration kDialPause = std::chrono::milliseconds(50);
  static constexpr size_t kMaxAnnouncers = 256;
  static constexpr size_t kMaxRemembered = 1024;

  LanDiscovery(Context& ctx, Streams& streams, const KeyManager& key_manager, Now now);

  /// A datagram for which `is_announcement` holds.
  void receive(ByteView datagram, Now now);
  /// A stream to `node` failed before the handshake was complete, and there is no other key to try.
  void dial_failed(const NodeId& node, const Endpoint& address, const Error& why);
  /// The host also listens at these addresses, each on another LAN. The announcement of one is sent
  /// to that address, which stands for its LAN. kBroadcastHost stands for all remaining LANs.
  void announce_also(std::vector<std::string> addresses, Now now);
  void advance(Now now);
  [[nodiscard]] Instant next_deadline() const;

  /// This node is new, and a cluster may be about to answer its first announcements.
  [[nodiscard]] bool awaits_answer(Now now) const;
  void report(StatusReport& report) const;

 private:
  /// An absent node that has announced itself.
  struct Announcer {
    NodeId node = {};
    Instant heard = {};
    Instant dial_at = kNever;
    unsigned failures = 0;
    Error fault = {};
  };
  /// The last announcement that was accepted from one start of an agent.
  struct Last {
    uint64_t boot = 0;
    uint64_t sequence = 0;
  };

  [[nodiscard]] bool misses_somebody() const;
  [[nodiscard]] bool in_touch_with(const NodeId& node) const;
  [[nodiscard]] bool is_fresh(uint64_t boot, uint64_t sequence);
  void follow_members(Now now);
  void announce(Now now);
  void dial_next(Now now);

  Context& ctx_;
  Streams& streams_;
  const KeyManager& key_manager_;
  uint64_t cluster_id_;
  Instant announce_at_;  ///< kNever while the cluster is whole
  Duration pause_ = kFirstPause;
  std::pair<uint64_t, uint64_t> followed_ = {};  ///< the members' and the catalog's changes
  uint64_t sent_ = 0;
  std::vector<std::string> other_addresses_;
  std::map<Endpoint, Announcer> announcers_;
  std::deque<Last> remembered_;  ///< the oldest first
  Instant dial_not_before_ = Instant::min();
};

}  // namespace kith
