#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"

namespace kith {

/// Finds out, for each other member, whether the two hosts reach each other at their own addresses.
/// It asks the member which address its question came from.
///
/// While both agents run, a verdict only moves down the list of Verdict, so it cannot flap.
class NatWatch {
 public:
  static constexpr Duration kQuickPause = std::chrono::milliseconds(250);
  static constexpr unsigned kQuickAsks = 8;
  /// Also keeps the NAT router's mapping open.
  static constexpr Duration kSlowPause = std::chrono::seconds(5);

  enum class Verdict : uint8_t { kUnknown, kSilent, kTranslated, kDirect };

  /// What is kept over a restart.
  struct Finding {
    Verdict verdict = Verdict::kUnknown;
    bool hides_self = false;  ///< it sees this host at another address
    bool foreign = false;     ///< its datagrams come from another address than its own

    bool operator==(const Finding&) const = default;
  };

  struct Peer {
    Endpoint address;
    Finding finding = {};
    uint64_t boot = 0;
    bool present = false;
    bool current = false;   ///< the finding was made since both agents last started
    Endpoint seen_at = {};  ///< the source of its last foreign datagram
    unsigned asks = 0;
    Instant ask_at = kNever;

    [[nodiscard]] bool proven_direct() const {
      return current && finding.verdict == Verdict::kDirect;
    }
  };

  explicit NatWatch(std::string own_address) : own_(std::move(own_address)) {}

  /// A finding from the disk. It counts until a new one is made.
  void remember(const NodeId& node, const Endpoint& address, Finding finding);
  void know(const NodeId& node, const Endpoint& address, uint64_t boot, bool present, Instant now);
  void forget(const NodeId& node);

  /// An authentic datagram that did not come through a tunnel.
  void datagram_from(const NodeId& node, const Endpoint& source);
  /// `seen_as`: the address that the member saw the question come from.
  void answered(const NodeId& node, const Endpoint& source, const std::string& seen_as);

  /// Whom to ask now.
  [[nodiscard]] std::vector<NodeId> advance(Instant now);
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] const std::map<NodeId, Peer>& peers() const { return peers_; }
  [[nodiscard]] const Peer* find(const NodeId& node) const;
  /// Grows with each change of a finding or of a `seen_at`.
  [[nodiscard]] uint64_t changes() const { return changes_; }

 private:
  void conclude(Peer& peer, Finding finding);

  std::string own_;
  std::map<NodeId, Peer> peers_;
  uint64_t changes_ = 0;
};

}  // namespace kith
