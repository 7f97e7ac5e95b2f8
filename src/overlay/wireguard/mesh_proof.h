#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "base/instant.h"
#include "io/handover.h"
#include "io/readable.h"
#include "overlay/plan/mesh.h"

namespace kith {

/// Shows that VXLAN would arrive through the tunnels. A firewall may admit pings and nothing else,
/// so each host sends the others full-size datagrams to the VXLAN port. The kernel's VXLAN socket
/// discards them, but a raw socket gets a copy once they have passed the firewall.
class MeshProof {
 public:
  static constexpr Duration kValid = std::chrono::seconds(3);

  /// The tunnel device must have its addresses.
  MeshProof(Loop& loop, const NodeId& self, uint16_t vxlan_port);

  /// Best effort.
  void send(const MeshPlan& plan) const;
  /// The peers whose datagrams have arrived within kValid.
  [[nodiscard]] std::set<NodeId> heard(const MeshPlan& plan, Instant now) const;

 private:
  void read();

  Ipv4 own_;
  uint16_t port_;
  std::map<Ipv4, Instant> heard_;
  BoundSocket socket_;
  std::optional<Readable> watch_;
};

}  // namespace kith
