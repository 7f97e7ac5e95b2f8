#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/ipv4.h"
#include "base/result.h"
#include "state/network_doc.h"
#include "state/records.h"

namespace kith {

// Who has which address: a pure function of the records. A network's subnet is cut into slices of
// NetworkDoc::slice_bits. Slice 0 is nobody's but for the gateway; slice k is that of the node with
// index k; the last one is for services.

constexpr uint32_t kMaxIndex = 254;
constexpr uint32_t kFirstVni = 4096;
constexpr uint32_t kVniCount = (1U << 24) - kFirstVni;

/// The highest node index that has a slice.
[[nodiscard]] uint32_t last_index(const NetworkDoc& network);
/// Nothing if the network has no slice for this index.
[[nodiscard]] std::optional<Ipv4Prefix> slice_of(const NetworkDoc& network, uint32_t index);
/// The address of the bridge on the host that has this slice: what Docker calls the gateway there.
[[nodiscard]] Ipv4 bridge_address(const Ipv4Prefix& slice);
/// What containers may have of a slice: from `first` on, `count` of them.
struct AddressRange {
  Ipv4 first;
  uint32_t count = 0;
  [[nodiscard]] bool contains(Ipv4 address) const {
    return address.value - first.value < count;  // wraps around below it
  }
};
[[nodiscard]] AddressRange container_range(const Ipv4Prefix& slice);

/// A host whose slice is full borrows from slices that no host has, if the slices are small.
[[nodiscard]] bool lends_slices(const NetworkDoc& network);
/// The index of the slice that an address of the network is in.
[[nodiscard]] uint32_t index_at(const NetworkDoc& network, Ipv4 address);
/// The slices that the host with index `own` may borrow from, in the order to try them. High ones
/// come first, because new hosts claim low indexes, and each host begins at another one.
[[nodiscard]] std::vector<Ipv4Prefix> spare_slices(const NetworkDoc& network,
                                                   const std::set<uint32_t>& claimed, uint32_t own);

/// The last slice.
[[nodiscard]] Ipv4Prefix service_slice(const NetworkDoc& network);
/// What services may have of it.
[[nodiscard]] AddressRange service_range(const NetworkDoc& network);
/// Where names are asked for: the same on every host, the last address before the broadcast's.
/// In a small subnet it is the gateway.
[[nodiscard]] Ipv4 resolver_address(const NetworkDoc& network);

/// One that wants a number of a range for itself.
struct Wish {
  std::optional<uint32_t> wished;  ///< its offset
  uint64_t hash = 0;               ///< where it looks from if it cannot have that
};
/// To each a number below `count` that no other has, if there are enough. First all get what they
/// wish for, in the order given; then the rest the next free one from their hash on. So whoever has
/// a number keeps it, whatever comes after it.
[[nodiscard]] std::vector<std::optional<uint32_t>> grant(std::span<const Wish> wishes,
                                                         uint32_t count);

using Networks = std::map<std::string, std::shared_ptr<const NetworkDoc>>;  ///< by name
using Services = std::map<std::string, std::shared_ptr<const ServiceDoc>>;  ///< by name

/// Null: there is no network of that id.
[[nodiscard]] std::shared_ptr<const NetworkDoc> network_by_id(const Networks& networks,
                                                              std::string_view id);
/// By id of the network: of two that wish for one, the elder has it.
[[nodiscard]] std::map<std::string, uint32_t> settle_vnis(const Networks& networks);
/// What a new network should wish for.
[[nodiscard]] uint32_t free_vni(const Networks& networks, std::string_view id);

/// It has an address of its own in the network.
[[nodiscard]] bool has_address_in(const ServiceSpec& spec, std::string_view network_id);
/// By id of the service: of two that wish for one, the elder has it.
[[nodiscard]] std::map<std::string, Ipv4> service_addresses(const NetworkDoc& network,
                                                            const Services& services);

/// The ServiceDoc::addresses of services that were removed, by name, oldest first.
using FormerAddresses = std::vector<std::pair<std::string, std::map<std::string, Ipv4>>>;
constexpr size_t kMaxFormerServices = 256;

/// The virtual IP that a service should wish for when it joins the network: the one that its name
/// had before, or else one that follows from its name. Proxies may still use the address of another
/// removed service, so such a one comes last. Nothing: all are taken.
[[nodiscard]] std::optional<Ipv4> free_service_address(const NetworkDoc& network,
                                                       const Services& services,
                                                       const std::string& name,
                                                       const FormerAddresses& former);

/// Something that no subnet may overlap, and what to call it: `route 10.0.0.0/24 (eth0) of node
/// n1`.
struct TakenPrefix {
  Ipv4Prefix prefix;
  std::string name;
};
/// Of each member's routes and the other networks.
[[nodiscard]] std::vector<TakenPrefix> taken_prefixes(const Networks& networks,
                                                      std::span<const NodeInfo* const> members);
/// Whether any address of the network is in the range.
[[nodiscard]] bool occupies(const NetworkDoc& network, const Ipv4Prefix& range);
/// What overlaps it first; null: nothing.
/// One whose subnet an older one has too, whole or in part, as those of two sides of a split may;
/// null: there is none.
[[nodiscard]] const NetworkDoc* displaced(const Networks& networks);
[[nodiscard]] const TakenPrefix* overlapped(const Ipv4Prefix& subnet,
                                            std::span<const TakenPrefix> taken);

/// How many bits a slice of such a subnet has: that of the configuration, or less where the subnet
/// is small, but kSmallSlice at most. Nothing: it is too small for any.
constexpr uint8_t kSmallSlice = 28;
constexpr uint8_t kFewestSliceBits = 4;
struct OverlayConfig;
[[nodiscard]] std::optional<uint8_t> slice_bits_of(const OverlayConfig& config,
                                                   const Ipv4Prefix& subnet);

/// What OverlayConfig::mtu may be at least: RFC 791, and what VXLAN over IPv6 adds. A member that
/// says less of its link is not believed.
constexpr uint32_t kLeastMtu = 576 + 70;

enum class EncryptSetting : uint8_t {
  kAuto,  ///< like kAll, but a cluster that sends clear text proves its tunnels first
  kAll,
  kPerNetwork,
};

/// `overlay` of the configuration: the same on every host.
struct OverlayConfig {
  Ipv4Prefix pool{{0x0AC00000}, 10};  ///< 10.192.0.0/10
  uint8_t network_prefix = 16;
  uint8_t node_prefix = 24;
  uint16_t port = 7119;
  uint32_t mtu = 0;      ///< of the underlay; 0: as found
  bool shortcut = true;  ///< overlay/shortcut.h
  EncryptSetting encrypt = EncryptSetting::kAuto;
  uint16_t wireguard_port = 7121;  ///< hosts may differ
};
/// Of the pool, what overlaps nothing; which one follows from the id, so that two halves of a split
/// seldom choose the same. The message names the keys to change.
[[nodiscard]] Result<Ipv4Prefix> choose_subnet(const OverlayConfig& config, std::string_view id,
                                               std::span<const TakenPrefix> taken);

}  // namespace kith
