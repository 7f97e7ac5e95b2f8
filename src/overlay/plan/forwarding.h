#pragma once

#include <array>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/ipv4.h"
#include "overlay/plan/overlay_view.h"

namespace kith {

/// Of a host: 4 or 16 bytes, as packets have them.
struct UnderlayAddress {
  std::array<uint8_t, 16> bytes{};
  uint8_t size = 0;  ///< 0: none
  auto operator<=>(const UnderlayAddress&) const = default;
  [[nodiscard]] ByteView view() const { return {bytes.data(), size}; }
  [[nodiscard]] std::string text() const;
  [[nodiscard]] static UnderlayAddress of(ByteView bytes);              ///< none if of another size
  [[nodiscard]] static UnderlayAddress parse(const std::string& text);  ///< none if not numeric
};

/// Something on another host: frames to `mac` go there, and nobody need ask who has `address`.
struct RemoteEntry {
  Ipv4 address;
  Mac mac;
  UnderlayAddress peer;
  auto operator<=>(const RemoteEntry&) const = default;
};

/// A container of no service that has to have another address.
struct ContainerMove {
  std::string container;  ///< id
  Ipv4 address;
  Mac mac;
  std::vector<std::string> aliases;
  bool operator==(const ContainerMove&) const = default;
};

/// One overlay network as it should be on this host: a bridge of the engine's network, and a VXLAN
/// port in it.
struct HostNetwork {
  std::string id;
  std::string name;
  std::string bridge;  ///< names of devices
  std::string port;
  uint32_t vni = 0;
  Ipv4Prefix subnet;
  Ipv4Prefix slice;
  bool internal = false;
  uint32_t mtu = 0;
  std::vector<Ipv4> addresses;         ///< of the bridge besides its own, each as /32
  std::vector<UnderlayAddress> flood;  ///< where frames to nobody in particular go; in order
  std::vector<RemoteEntry> remotes;    ///< by address
  std::vector<ContainerMove> moves;
  std::string fault;  ///< why it cannot be here; empty: it can
  /// Of its VXLAN packets, if not HostOverlay::local. kSourceByRoute: only some go through tunnels.
  std::string source = {};
  bool encrypted = false;    ///< it uses kEncryptedVxlanPort
  Ipv4Prefix sliced = {};    ///< what `slice` is a part of
  Ipv4 shared_gateway = {};  ///< of a small subnet: the same on every host
  bool operator==(const HostNetwork&) const = default;

  [[nodiscard]] bool small() const { return !shared_gateway.none(); }
  /// Of this host's containers.
  [[nodiscard]] Ipv4 gateway() const { return small() ? shared_gateway : bridge_address(slice); }
  /// The IP range of Docker's network.
  [[nodiscard]] Ipv4Prefix engine_range() const { return small() ? subnet : slice; }
};

constexpr const char* kSourceByRoute = "0.0.0.0";

/// All that should be here; what is not in it should not.
struct HostOverlay {
  std::string local;  ///< numeric address that VXLAN packets come from
  uint16_t port = 0;
  std::vector<HostNetwork> networks;  ///< by id
  bool evict = false;                 ///< whoever is on a network that goes is taken off it
  /// Names of networks whose documents this agent cannot decode. They stay as they are.
  std::set<std::string> unreadable = {};
  uint32_t tunnelled_mtu = 0;  ///< the largest packet of a container that fits through WireGuard
  bool operator==(const HostOverlay&) const = default;
};

/// Device names of a network: 15 characters at most.
constexpr std::string_view kBridgePrefix = "kbr";
constexpr std::string_view kPortPrefix = "kvx";
[[nodiscard]] std::string bridge_name(const std::string& network_id);
[[nodiscard]] std::string port_name(const std::string& network_id);

/// What VXLAN adds to a packet: outer Ethernet, IP and UDP, and its own header. RFC 7348 section 5.
[[nodiscard]] uint32_t vxlan_overhead(const std::string& underlay_address);
/// Of a network's containers. A member's smaller MTU counts: what is too large for its link would
/// be lost there without a word. `tunnelled`: its packets may pass through WireGuard.
[[nodiscard]] uint32_t network_mtu(const NetworkDoc& network, const OverlayConfig& config,
                                   uint32_t underlay_mtu, const std::string& underlay_address,
                                   bool tunnelled = false);
/// The warning for a network whose packets of `mtu` bytes do not fit the link of `peer`, with its
/// fix. Empty if they fit.
[[nodiscard]] std::string oversize_text(const NetworkDoc& network, const OverlayConfig& config,
                                        uint32_t mtu, const NodeInfo& peer);
/// Of the WireGuard device.
[[nodiscard]] uint32_t mesh_mtu(const OverlayConfig& config, uint32_t underlay_mtu);

/// `needed`: ids of the networks that this host has containers on. `underlay_mtu`: the smallest of
/// all members'.
[[nodiscard]] HostOverlay host_overlay(const OverlayView& view, const OverlayConfig& config,
                                       const std::set<std::string>& needed, uint32_t underlay_mtu);

}  // namespace kith
