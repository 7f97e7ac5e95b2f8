#pragma once

// What a host asks of a cluster before its agent runs. These calls block.

#include <set>
#include <string>
#include <vector>

#include "agent/config.h"
#include "gossip/identity.h"
#include "setup/invitation.h"

namespace kith::setup {

/// Some host in `join` accepts the key. Returns the address from which this host reached it.
/// That host becomes the first in `join`, whose route decides `node.address: auto`. The ones before
/// it are dropped if this host has their address itself.
[[nodiscard]] Result<std::string> reach_cluster(Config& config);
/// Uses the invitation up.
[[nodiscard]] Result<Config> redeem(const SingleUse& invitation);
/// Whether a host in `join` knows this identity as removed or banned.
[[nodiscard]] bool is_shut_out(const Config& config, const Identity& identity);
/// Whether a host in `join` has this identity on its roster, or has had one of these keys. Hosts
/// before 0.5.0 do not tell.
[[nodiscard]] bool shares_history(const Config& config, const Identity& identity,
                                  const std::vector<ClusterKey>& keys);
/// The names of the hosts that answer with a kith older than kOldestPeer, among those in `join` and
/// the members that data_dir remembers.
[[nodiscard]] std::set<std::string> outdated_hosts(const Config& config);

}  // namespace kith::setup
