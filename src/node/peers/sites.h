#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "membership/nat_watch.h"
#include "membership/tunnel_watch.h"
#include "node/context.h"
#include "node/peers/streams.h"

namespace kith {

class Transport;

/// Which members this host reaches at their own addresses, and where else the others can be found.
class Sites {
 public:
  Sites(Context& ctx, Transport& transport);

  void arrived(const NodeId& from, const Endpoint& source, ByteView message, Now now);
  /// The node has opened a stream from this address.
  void called(const NodeId& node, const std::string& source, Now now);
  /// The node has answered at this entry of `join`.
  void joined_at(const NodeId& node, const Endpoint& seed);
  void resolved(const std::map<std::string, std::string>& names);
  /// The members behind NAT that have a working tunnel.
  void tunnels_up(const std::set<NodeId>& nodes) { inside_.follow(nodes, ctx_.now.mono); }

  void advance(Now now);
  [[nodiscard]] Instant next_deadline() const {
    return std::min(watch_.next_deadline(), inside_.next_deadline());
  }
  [[nodiscard]] uint64_t changes() const { return watch_.changes() + inside_.changes() + changes_; }

  /// Some member sees this host at another address, or the configuration says so.
  [[nodiscard]] bool behind_nat() const;
  /// Some member has answered from its own address to this host's.
  [[nodiscard]] bool reached_directly() const;
  /// Whether its packets arrive from another address than its own.
  [[nodiscard]] bool foreign(const Member& member) const;
  /// As far as this host can tell by itself. Nothing: it cannot yet.
  [[nodiscard]] std::optional<bool> apart(const Member& member, bool self_behind_nat) const;
  /// Numeric addresses at which it may accept connections from other sites, with its gossip port.
  [[nodiscard]] std::vector<Endpoint> outside(const Member& member) const;
  /// The source of its last datagram that came from another address than its own.
  [[nodiscard]] Endpoint seen_at(const NodeId& node) const;
  /// Without a tunnel. Nothing: its own address is the best that is known.
  [[nodiscard]] std::optional<Detour> detour(const Member& member) const;
  /// Its firewall drops the gossip that comes out of the tunnel.
  [[nodiscard]] bool blocks_inside(const NodeId& node) const { return inside_.blocked(node); }
  /// The host names that `outside` needs.
  [[nodiscard]] std::set<std::string> names() const;
  /// Warns of members on this host's LAN that do not answer at their address, which is not on it.
  void report(StatusReport& report) const;

 private:
  struct Call {
    std::string source;
    Instant at;
  };

  void follow_members(Now now);
  void save_findings();
  [[nodiscard]] std::vector<Endpoint> named_outside(const Member& member) const;

  Context& ctx_;
  Transport& transport_;
  NatWatch watch_;
  TunnelWatch inside_;
  std::map<NodeId, Call> calls_;
  std::map<NodeId, Endpoint> seeds_;
  std::map<std::string, std::string> names_;
  std::map<NodeId, Bytes> saved_;
  std::pair<uint64_t, uint64_t> followed_{};  ///< changes of the members and of the catalog
  uint64_t saved_changes_ = 0;
  uint64_t changes_ = 0;
};

}  // namespace kith
