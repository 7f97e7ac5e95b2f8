#pragma once

// The WireGuard tunnels between hosts: docs/design/overlay.md. A node works out a MeshPlan, its
// driver answers with MeshFacts, and the overlay follows the resulting Ways.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/ipv4.h"
#include "state/mesh_record.h"

namespace kith {

constexpr const char* kMeshDevice = "kith-wg";
/// 244.0.0.0/6. It is reserved (RFC 1112), so it overlaps no network of a user.
constexpr Ipv4Prefix kMeshRange{{0xf4000000}, 6};
/// The VXLAN port of encrypted networks. It is open only inside the tunnels.
constexpr uint16_t kEncryptedVxlanPort = 7122;
/// WireGuard's own header, UDP and IPv6.
constexpr uint32_t kWireguardOverhead = 80;

/// A host's address inside the tunnels. It is reached directly or through a relay.
[[nodiscard]] Ipv4 mesh_address(const NodeId& node);
/// Its second address, which is never relayed, so that a ping tests the direct path.
[[nodiscard]] inline Ipv4 direct_address(const NodeId& node) {
  return {mesh_address(node).value + 1};
}
[[nodiscard]] bool in_mesh(const std::string& address);

struct MeshPeer {
  NodeId node;
  WireguardKey key = {};
  std::vector<Endpoint> endpoints = {};  ///< numeric, the likeliest first
  bool apart = false;                    ///< NAT is between the two hosts
  bool present = false;                  ///< its agent runs
  /// As the record of the host with the lower id says; none: no relay.
  NodeId relay = {};
  std::vector<NodeId> relays = {};  ///< hosts that say they reach it, the best first

  bool operator==(const MeshPeer&) const = default;
};

struct MeshPlan {
  bool wanted = false;
  bool complete = false;  ///< else what an earlier agent set up stays, beside `peers`
  uint32_t mtu = 0;       ///< of the tunnel device; 0: not known yet
  std::vector<MeshPeer> peers = {};
  std::set<std::string> names = {};  ///< to resolve
  bool closed = false;         ///< the plain VXLAN port takes and sends nothing outside the tunnels
  bool proves = false;         ///< see MeshProof
  bool carries_plain = false;  ///< networks without the option `encrypted` use them, or will

  bool operator==(const MeshPlan&) const = default;
};

/// The tunnel to one peer.
struct MeshLink {
  bool tested = false;
  bool up = false;      ///< on the path that is in use
  bool direct = false;  ///< the direct path works
  NodeId relay = {};
  Endpoint endpoint = {};  ///< with which the direct path last worked

  bool operator==(const MeshLink&) const = default;
};

struct MeshFacts {
  bool tried = false;      ///< a wanted plan was carried out at least once
  bool guarded = false;    ///< the rules and the route that keep clear text out are in place
  bool addressed = false;  ///< the device has this host's mesh address
  bool userspace = false;
  std::string fault = {};     ///< why this host cannot encrypt
  std::string firewall = {};  ///< why iptables was not opened for the tunnels
  std::map<NodeId, MeshLink> links = {};
  std::map<std::string, std::string> names = {};  ///< their addresses
  std::set<NodeId> heard = {};  ///< while the plan `proves`: VXLAN from these would arrive

  bool operator==(const MeshFacts&) const = default;
};

/// How the packets of networks without the option `encrypted` go to another host.
enum class Way : uint8_t {
  kPlain,
  kUnknown,    ///< not at all, until it is known that no NAT is in between
  kEncrypted,  ///< through the tunnel, because one of the two hosts encrypts every network
  kApart,      ///< through the tunnel, because of NAT
};

struct Ways {
  std::map<NodeId, Way> to = {};  ///< without those that are kPlain
  std::set<NodeId> down = {};     ///< the tunnel to these does not work
  bool settled = true;            ///< false: something is still being found out after a start
  bool any_tunnelled = false;     ///< some two hosts of the cluster have a tunnelled way
  bool all_tunnelled = false;     ///< every way of this host is, now and for hosts that join
  bool guarded = false;           ///< as in MeshFacts
  std::string fault = {};         ///< likewise
  bool encrypts_all = false;      ///< as in this host's MeshRecord
  bool expects_tunnels = false;   ///< any plain way may turn into a tunnel, at either end first
  /// The MTU of a network without NetworkDoc::fits_tunnels leaves room for them, as 0.6.0 decides.
  bool older_fit_tunnels = false;
  bool always_closed = false;                ///< they do because 0.6.0 has encrypted all traffic
  std::optional<bool> new_fit_tunnels = {};  ///< unset while a host would ignore that field

  bool operator==(const Ways&) const = default;
  [[nodiscard]] Way of(const NodeId& node) const {
    const auto at = to.find(node);
    return at != to.end() ? at->second : all_tunnelled ? Way::kEncrypted : Way::kPlain;
  }
  [[nodiscard]] bool tunnelled(const NodeId& node) const { return of(node) >= Way::kEncrypted; }
};

}  // namespace kith
