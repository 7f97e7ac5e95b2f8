#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.h"
#include "base/ipv4.h"
#include "state/mesh_record.h"

namespace kith {

/// A peer as a WireGuard device has it, or should have it.
struct WireguardPeer {
  WireguardKey key = {};
  Endpoint endpoint = {};  ///< wanted: only for a peer that is added, since WireGuard learns others
  std::set<Ipv4> addresses = {};
  uint16_t keepalive = 0;  ///< seconds; 0: none
  uint64_t received = 0;   ///< bytes
  /// Wanted: remove it and add it again, unless the device has received more than `received`.
  bool reset = false;

  bool operator==(const WireguardPeer&) const = default;
};

/// One step from what a device has to what it should have.
struct WireguardChange {
  WireguardKey key = {};
  bool remove = false;
  Endpoint endpoint = {};
  std::optional<uint16_t> keepalive = {};
  bool replace_addresses = false;
  std::set<Ipv4> addresses = {};  ///< to add; WireGuard takes each from the peer that has it

  bool operator==(const WireguardChange&) const = default;
};

/// `prune`: peers and addresses that are not wanted go.
[[nodiscard]] std::vector<WireguardChange> wireguard_changes(
    const std::vector<WireguardPeer>& there, const std::vector<WireguardPeer>& wanted, bool prune);

}  // namespace kith
