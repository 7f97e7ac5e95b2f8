#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/instant.h"
#include "base/ipv4.h"
#include "base/result.h"

namespace kith {

/// A macvlan or ipvlan network, which each host creates on its own LAN interface.
struct LanSettings {
  std::string driver;
  std::string config_from = {};  ///< each host's config-only network; then there is no subnet
  std::optional<Ipv4Prefix> range = {};              ///< the part of the subnet for containers
  std::map<std::string, std::string> reserved = {};  ///< Docker's auxiliary addresses, by name
};

/// What somebody asks for.
struct NewNetwork {
  std::string name;
  bool attachable = false;  ///< for containers that belong to no service
  bool internal = false;
  std::map<std::string, std::string> labels;
  std::map<std::string, std::string> options;
  std::optional<Ipv4Prefix> subnet;     ///< none: one of the pool
  std::optional<Ipv4> gateway;          ///< none: the first address
  std::optional<LanSettings> lan = {};  ///< none: an overlay network
};

/// The option of a network that says how large its packets may be.
constexpr std::string_view kMtuOption = "com.docker.network.driver.mtu";
/// Of a link without jumbo frames.
constexpr uint32_t kEthernetMtu = 1500;
/// As in Docker, it turns encryption on whatever its value is.
constexpr const char* kEncryptedOption = "encrypted";

/// `network/<name>`: an overlay network. overlay/address_plan.h says who has which address in it.
struct NetworkDoc {
  std::string id;  ///< 25 characters of base 36
  std::string name;
  bool attachable = false;
  bool internal = false;
  std::map<std::string, std::string> labels;
  std::map<std::string, std::string> options;
  Ipv4Prefix subnet;
  uint8_t slice_bits = 24;  ///< each host has a network of so many bits of it
  Ipv4 gateway;             ///< as shown; every host's bridge answers at it
  uint32_t vni = 0;         ///< as wished for when it was made: address_plan.h settles clashes
  WallTime created;
  /// If set, this is no overlay network. Its id is its name, so a service treats it like any
  /// network of the host's own. It has no slices and no VNI.
  std::optional<LanSettings> lan = {};
  /// Of a subnet that is too small to divide: the range that is cut into slices instead. Only the
  /// hosts' bridges have addresses there.
  std::optional<Ipv4Prefix> bridges = {};
  /// The automatic MTU takes a larger link for one of this size, so that any host can join later.
  /// 0: no limit, as for a network of 0.5.0, which must keep its size.
  uint32_t max_link_mtu = 0;
  /// Whether the automatic MTU leaves room for WireGuard. A bridge drops larger frames, so hosts
  /// that create the network later must give it the same. Unset: see Ways::older_fit_tunnels.
  std::optional<bool> fits_tunnels = {};
  std::string unknown;  ///< JSON object of fields this version does not know

  [[nodiscard]] bool small() const { return bridges.has_value(); }
  [[nodiscard]] Ipv4Prefix sliced() const { return bridges.value_or(subnet); }
  [[nodiscard]] bool encrypted() const { return options.contains(kEncryptedOption); }
};

constexpr std::string_view kNetworkPrefix = "network/";
[[nodiscard]] std::string network_key(std::string_view name);

[[nodiscard]] std::string to_json(const NetworkDoc& doc);
[[nodiscard]] Result<NetworkDoc> network_from_json(std::string_view json);

}  // namespace kith
