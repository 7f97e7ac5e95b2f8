#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace kith {

/// An input or forward chain of the host's own nftables firewall that has `policy drop` and no
/// rule for kith's bridges. kith cannot override it. Chains of iptables are HostFirewall's job.
struct DroppingChain {
  std::string name;  ///< as nft takes it: `inet filter forward`
  bool forward = false;
  /// No rule can accept a new connection to a published port. False when that is uncertain.
  bool blocks_ports = false;
};

/// `ingress`: the name of the bridge that published ports route to.
[[nodiscard]] Result<std::vector<DroppingChain>> dropping_chains(const std::string& ingress);

}  // namespace kith
