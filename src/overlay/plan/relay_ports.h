#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <vector>

#include "overlay/plan/nft_ruleset.h"
#include "state/service_spec.h"

namespace kith {

/// RFC 1918, link-local and loopback. Clients with any other address are relayed by default.
constexpr std::array<Ipv4Prefix, 5> kPrivateRanges = {
    Ipv4Prefix{{0x0a000000}, 8}, Ipv4Prefix{{0xac100000}, 12}, Ipv4Prefix{{0xc0a80000}, 16},
    Ipv4Prefix{{0xa9fe0000}, 16}, kLoopbackRange};

[[nodiscard]] bool is_public_client(Ipv4 address);

/// No outside client can reach it, or its service has opted out.
[[nodiscard]] bool hides_clients(const ServiceSpec& spec, const PortSpec& port);
/// On any port that every host publishes.
[[nodiscard]] bool shows_public_clients(const ServiceSpec& spec);
constexpr const char* kHideClientsFix =
    "With the label io.kith.preserve-client-ip=false they are answered, but appear with a private "
    "address";

/// A port that hosts relay to each other.
struct RelayWish {
  const PortSpec* port = nullptr;
  bool keeps_number = false;  ///< hosts relay it under its published number in any case
};

/// The receiving host tells services apart by port alone. A port is relayed under its published
/// number, unless another has that number on another address. Then it gets a free one from a hash
/// of its address, so that hosts whose views differ for a moment do not mix the services up. A
/// range for which there is no room is left out.
[[nodiscard]] std::map<const PortSpec*, uint16_t> relay_ports(const std::vector<RelayWish>& wishes);

}  // namespace kith
