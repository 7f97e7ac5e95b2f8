#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/ipv4.h"
#include "base/rng.h"

namespace kith {

/// A host that has containers on a network that has some here too, and its bridge there.
struct PathPeer {
  NodeId node;
  std::string name;
  std::string network;
  Ipv4 local;
  Ipv4 remote;
  uint32_t mtu = 0;  ///< of the network: bytes of the largest packet that a container sends
  bool tunnelled = false;
  bool operator==(const PathPeer&) const = default;
};

/// A network that is up here, by its bridge's address: who asks there, of that network, is
/// answered.
using PathSites = std::map<Ipv4, Ipv4Prefix>;

/// What is known of a path.
struct PathState {
  PathPeer peer;
  bool tested = false;
  uint32_t passes = 0;   ///< bytes of the largest packet that came back; 0: none did
  bool hears = false;    ///< what the peer asks arrives here
  bool spoiled = false;  ///< none did but those without a checksum
  bool testing = false;  ///< the round that `retest` began is under way
  [[nodiscard]] bool faulty() const { return tested && passes < peer.mtu; }
};

/// Finds out whether packets of a network's full size go from this host to each other one and
/// back, over the network itself, and if not, which do (RFC 8899 does so for a protocol's own
/// packets). A datagram asks, one of the same size answers. TCP may hide such a fault: it goes on
/// with smaller segments, or with none from one side only. A fault is one that two rounds found: an
/// agent that is just starting does not answer.
class PathProbe {
 public:
  static constexpr size_t kMaxPeers = 256;
  static constexpr size_t kMaxAnswers = 256;  ///< in a second
  static constexpr int kTries = 3;
  static constexpr Duration kPatience = std::chrono::seconds(1);
  static constexpr Duration kHurriedPatience = std::chrono::milliseconds(300);
  static constexpr Duration kAgain = std::chrono::seconds(60);
  static constexpr Duration kAgainIfFaulty = std::chrono::seconds(10);
  static constexpr Duration kStart = std::chrono::seconds(2);  ///< the network may be on its way
  static constexpr Duration kHeardFor = std::chrono::seconds(90);
  static constexpr uint32_t kSmallest = 68;  ///< RFC 791: what every link carries
  static constexpr uint32_t kExact = 8;      ///< how closely the largest is looked for

  struct Send {
    Ipv4 from;
    Ipv4 to;
    Bytes datagram;
    bool summed = true;  ///< with UDP's checksum
  };

  explicit PathProbe(Rng rng) : rng_(rng) {}

  /// Those that stay keep what is known of them. Beyond kMaxPeers none is asked.
  void set_peers(std::vector<PathPeer> peers, Instant now);
  void set_sites(PathSites sites) { sites_ = std::move(sites); }
  /// Begins a quick round on the path to `remote`, or on all, whose result counts by itself.
  void retest(std::optional<Ipv4> remote, Instant now);

  /// The smallest request. Its answer belongs to no round.
  [[nodiscard]] static Bytes heartbeat();
  [[nodiscard]] static bool is_answer(ByteView datagram);

  /// What came to `at` from `from`.
  void received(Ipv4 at, Ipv4 from, ByteView datagram, Instant now, std::vector<Send>& out);
  void advance(Instant now, std::vector<Send>& out);
  [[nodiscard]] Instant next_deadline() const;

  /// As the last round found it; ordered by node.
  [[nodiscard]] std::vector<PathState> states(Instant now) const;

 private:
  /// One round looks for the largest packet that passes: first the full size, then what the last
  /// round found or the smallest, then between. If none does, one without a checksum is tried.
  struct Path {
    PathPeer peer;
    bool in_round = false;
    bool hurried = false;
    uint32_t passes = 0;   ///< in this round
    uint32_t refused = 0;  ///< the smallest that did not pass
    uint32_t asked = 0;    ///< bytes; 0: nothing yet
    bool summed = true;    ///< what is asked
    int tries = 0;
    uint64_t nonce = 0;
    Instant deadline;
    int bad_rounds = 0;  ///< one after the other
    bool known = false;  ///< a round ended well, or two did not
    uint32_t found = 0;  ///< by the last round
    bool spoiled = false;
    Instant heard = Instant::min();
  };

  void ask(Path& path, uint32_t bytes, bool summed, Instant now, std::vector<Send>& out);
  static void send(Path& path, Instant now, std::vector<Send>& out);
  void go_on(Path& path, Instant now, std::vector<Send>& out);
  void settle(Path& path, bool spoiled, Instant now);

  [[nodiscard]] bool may_answer(Ipv4 at, Ipv4 from, Instant now);

  Rng rng_;
  using Paths = std::map<std::pair<NodeId, Ipv4>, Path>;  ///< by node and remote address
  Paths paths_;
  PathSites sites_;
  Instant answering_since_ = Instant::min();  ///< the second that is counted
  size_t answered_ = 0;
};

}  // namespace kith
