#pragma once

#include <string_view>

#include "overlay/nat/nft_batch.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// What the table consists of whatever the services: sets and maps, still empty, and the rules that
// read them.

constexpr std::string_view kAddressSet = "addresses";    ///< of services
constexpr std::string_view kPublishedSet = "published";  ///< protocol and port
constexpr std::string_view kVacantSet = "vacant";        ///< addresses that lead to nobody
constexpr std::string_view kVacantPortSet = "vacant-ports";
constexpr std::string_view kOwnSet = "own";           ///< replicas on this host
constexpr std::string_view kSelfSet = "self";         ///< the same, as source and destination
constexpr std::string_view kMemberSet = "members";    ///< who may send to the VXLAN port
constexpr std::string_view kServiceMap = "services";  ///< address -> chain
constexpr std::string_view kPortMap = "ports";        ///< protocol and port -> chain

constexpr std::string_view kMaskedSet = "masked";
constexpr std::string_view kUnmaskedSet = "unmasked";
constexpr std::string_view kRelaySet = "relays";
constexpr std::string_view kResolverSet = "resolvers";
// Chains with a rule for each range and each port that is bound to an address.
constexpr std::string_view kListedPorts = "listed-ports";
constexpr std::string_view kListedInput = "listed-input";
constexpr std::string_view kRelayedPorts = "relayed-ports";
constexpr std::string_view kOutsidePorts = "outside-ports";
/// Accepts, unchanged, what is for a program of the host.
constexpr std::string_view kOccupiedPorts = "occupied-ports";

/// Into a table that was just made.
void write_frame(NftBatch& batch, const Ruleset& rules);

}  // namespace kith
