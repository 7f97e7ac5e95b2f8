#pragma once

#include <array>
#include <functional>
#include <map>
#include <set>

#include "overlay/plan/nft_ruleset.h"

namespace kith {

/// systemd-resolved's, 127.0.0.53 and .54. No port is published there, because a service that
/// publishes port 53 asks that resolver in the end.
constexpr std::array<uint32_t, 2> kHostResolvers = {0x7f000035, 0x7f000036};

constexpr size_t kMaxOccupied = 1024;  ///< TCP first, then the lowest ports

/// Ruleset::occupied. `is_local`: whether this host has the address in its argument.
[[nodiscard]] std::map<HostListener, PortKey> occupied_ports(
    const Ruleset& rules, const std::set<HostListener>& listeners,
    const std::function<bool(const HostListener&)>& is_local);

}  // namespace kith
