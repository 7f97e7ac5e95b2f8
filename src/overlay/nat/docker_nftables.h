#pragma once

#include <string>

#include "overlay/nat/nft_socket.h"

namespace kith {

/// Lets connections to published ports through Docker's nftables backend, if that is in use.
///
/// The backend drops what Docker did not publish itself. It has no DOCKER-USER chain, and no other
/// table can override a drop. So this inserts one rule into Docker's chain for the bridge
/// `ingress`. The rule goes when Docker rewrites or removes the chain: call again after a change.
/// The gateway mode nat-unprotected would need the network recreated, and so its tasks restarted.
[[nodiscard]] Status open_docker_nftables(NftSocket& socket, const std::string& ingress);

}  // namespace kith
