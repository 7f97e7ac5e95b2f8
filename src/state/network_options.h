#pragma once

// What a service can ask of the network beyond Docker's ServiceSpec. docs/reference/labels.md
// describes each.

#include <cstddef>
#include <string_view>

#include "state/service_spec.h"

namespace kith {
namespace json_read {
class Value;
}

constexpr const char* kFloatingLabel = "io.kith.floating-ip";
constexpr const char* kLinksLabel = "io.kith.links";
constexpr const char* kPortAddressesLabel = "io.kith.port-addresses";
constexpr const char* kClientIpLabel = "io.kith.preserve-client-ip";
/// Like kPortAddressesLabel, but it may name 0.0.0.0 and [::]. It needs no feature: older agents
/// ignore it and open the port on all addresses. They would refuse a name below `io.kith.`.
constexpr const char* kPortFamiliesLabel = "kith.port-families";
/// Among the DriverOpts of a service's network.
constexpr const char* kFixedAddressOption = "io.kith.ipv4-address";
/// Of a stored port that stands for a range: how many ports it has.
constexpr const char* kPortCountField = "KithCount";

constexpr size_t kMaxFloatingPerService = 8;
constexpr size_t kMaxLinks = 256;
constexpr size_t kMaxPortAddresses = 512;

/// Whether one of PortSpec::addresses stands for all addresses of its family.
[[nodiscard]] inline bool is_wildcard_address(std::string_view address) {
  return address == "0.0.0.0" || address == "::";
}

/// Completes `spec`, whose labels and ports have been read from `root`. A range that is bound to an
/// address only in part is split, and the new parts follow all other ports.
void read_network_options(const json_read::Value& root, ServiceSpec& spec);

/// `network`: one of a spec's Networks.
[[nodiscard]] Ipv4 fixed_address_of(const json_read::Value& network);

}  // namespace kith
