#pragma once

// Labels of a request for an overlay network that guide its creation. They are not stored.

#include <string_view>

namespace kith {

/// Followed by a fixed address that the network must allow.
constexpr std::string_view kFixedAddressPrefix = "kith.fixed-address.";
/// Followed by the subnet of Compose's bridge, which is removed before the network is created.
constexpr std::string_view kFreedSubnetPrefix = "kith.freed-subnet.";

}  // namespace kith
