#include "overlay/nat/nft_binding.h"

#include <linux/netfilter/nf_tables.h>

#include <algorithm>
#include <array>
#include <iterator>

#include "overlay/nat/nft_isolation.h"

namespace kith {
namespace {

constexpr std::string_view kBoundPortSet = "bound-ports";
constexpr std::string_view kConfinedPortSet = "confined-ports";
constexpr std::string_view kOtherPortSet = "other-ports";
constexpr std::string_view kPortMacSet = "port-macs";
constexpr std::string_view kPortAddressSet = "port-addresses";
constexpr std::string_view kTakenSet = "taken";
constexpr std::string_view kLocalTaskSet = "local-tasks";
constexpr std::string_view kKnownOnly = "known-only";
/// Leads to kKnownOnly while a task of internal networks has no bound port, and is empty otherwise.
constexpr std::string_view kWhileConfining = "while-confining";

// Offsets in the Ethernet header, with its VLAN tag if it has one.
constexpr uint32_t kDestinationMacAt = 0;
constexpr uint32_t kSourceMacAt = 6;
constexpr uint32_t kEtherTypeAt = 12;

/// A kind of frame, and where it names its sender's IP address.
struct SenderField {
  uint16_t ether_type;
  uint32_t offset;
};
constexpr SenderField kIpSender{0x0800, kIpSource};
constexpr SenderField kArpSender{0x0806, 14};

void only_ether_type(NftBatch& batch, uint16_t type) {
  batch.link_header(kEtherTypeAt, sizeof type);
  batch.equals(big_endian16(type));
}

void port_in(NftBatch& batch, std::string_view set) {
  batch.meta(NFT_META_IIFNAME);
  batch.in(set);
}

void only_to_host(NftBatch& batch, const OverlayBridge& ingress) {
  const Mac host = Mac::of(ingress.address);
  batch.link_header(kDestinationMacAt, sizeof host.bytes);
  batch.equals(host.bytes);
}

/// Addresses that kith does not assign may go to this host, as on any Docker bridge: they are a
/// container's own on a host-local network, or those of a VPN's clients.
void write_bound(NftBatch& batch, const Ruleset& rules) {
  constexpr std::string_view kOwnMac = "own-mac";
  batch.add_chain(kOwnMac);
  for (const SenderField& sender : {kIpSender, kArpSender})
    batch.rule(kOwnMac, [&] {
      only_ether_type(batch, sender.ether_type);
      batch.meta(NFT_META_IIFNAME);
      batch.network_header(sender.offset, sizeof(uint32_t), NftRegister::k4);
      batch.in(kPortAddressSet);
      batch.accept();
    });
  for (const SenderField& sender : {kIpSender, kArpSender}) {
    batch.rule(kOwnMac, [&] {
      only_ether_type(batch, sender.ether_type);
      batch.address_in(kHostSet, sender.offset);
      batch.drop();
    });
    for (const OverlayBridge& bridge : rules.bridges)
      batch.rule(kOwnMac, [&] {
        only_ether_type(batch, sender.ether_type);
        batch.within(bridge.subnet, sender.offset);
        batch.drop();
      });
  }
  batch.rule(kOwnMac, [&] {
    port_in(batch, kConfinedPortSet);
    batch.drop();
  });
  batch.rule(kOwnMac, [&] {
    only_ether_type(batch, kArpSender.ether_type);
    batch.accept();
  });
  batch.rule(kOwnMac, [&] {
    only_ether_type(batch, kIpSender.ether_type);
    only_to_host(batch, *rules.ingress_bridge());
    batch.accept();
  });
  batch.rule(kOwnMac, [&] { batch.drop(); });

  batch.add_chain("bound");
  batch.rule("bound", [&] {
    batch.meta(NFT_META_IIFNAME);
    batch.link_header(kSourceMacAt, sizeof(Mac::bytes), NftRegister::k4);
    batch.in(kPortMacSet);
    batch.go_to(kOwnMac);
  });
  batch.rule("bound", [&] { batch.drop(); });
}

/// Under an unused address, a task of internal networks would have a route out.
void write_known_only(NftBatch& batch, const OverlayBridge& ingress) {
  batch.add_chain(kKnownOnly);
  batch.rule(kKnownOnly, [&] {
    batch.address_in(kLocalTaskSet, kIpSource);
    batch.accept();
  });
  batch.rule(kKnownOnly, [&] {
    only_to_host(batch, ingress);
    batch.drop();
  });
  batch.rule(kKnownOnly, [&] {
    batch.within(ingress.subnet, kIpDestination);
    batch.drop();
  });
  batch.add_chain(kWhileConfining);
}

bool is_confining(const Ruleset& rules) {
  if (!rules.isolation) return false;
  std::set<Ipv4> waiting;
  for (const Ipv4 address : rules.isolation->confined)
    if (rules.ingress_bridge()->subnet.contains(address) &&
        !rules.isolation->remote.contains(address))
      waiting.insert(address);
  for (const auto& [port, container] : rules.isolation->ports) waiting.erase(container.address);
  return !waiting.empty();
}

/// A container runs before Docker tells whose port it has, and not every kernel can match a frame's
/// bridge. To drop all would delay each task's first connection by a second, so a new port on any
/// bridge is only refused the addresses that others have on the ingress.
void write_unbound(NftBatch& batch) {
  constexpr uint32_t kEndOfSourceMac = 8;  // kith's MAC addresses end in the IP address
  batch.add_chain("unbound");
  batch.rule("unbound", [&] {
    port_in(batch, kOtherPortSet);
    batch.accept();
  });
  for (const SenderField& sender : {kIpSender, kArpSender})
    batch.rule("unbound", [&] {
      only_ether_type(batch, sender.ether_type);
      batch.address_in(kTakenSet, sender.offset);
      batch.drop();
    });
  batch.rule("unbound", [&] {
    batch.link_header(kEndOfSourceMac, sizeof(uint32_t));
    batch.in(kTakenSet);
    batch.drop();
  });
  // A container accepts VLAN 0 as untagged, and br_netfilter skips it.
  for (const uint16_t tag : {uint16_t{0x8100}, uint16_t{0x88a8}})
    batch.rule("unbound", [&] {
      only_ether_type(batch, tag);
      batch.link_header(kEtherTypeAt + sizeof tag, sizeof(uint16_t));
      batch.mask(big_endian16(0x0fff));
      batch.equals(big_endian16(0));
      batch.drop();
    });
  batch.rule("unbound", [&] {
    only_ether_type(batch, kIpSender.ether_type);
    batch.go_to(kWhileConfining);
  });
}

/// The elements of each set.
std::map<std::string_view, std::set<Bytes>> binding_keys(const IngressIsolation& isolation) {
  std::map<std::string_view, std::set<Bytes>> out = {
      {kBoundPortSet, {}}, {kConfinedPortSet, {}}, {kPortMacSet, {}}, {kPortAddressSet, {}}};
  out[kOtherPortSet] = device_keys(isolation.other_ports);
  std::set<Bytes>& taken = out[kTakenSet];
  for (const std::set<Ipv4>* addresses : {&isolation.hosts, &isolation.remote})
    for (const Ipv4 address : *addresses) taken.insert(big_endian(address.value));
  for (const auto& [port, container] : isolation.ports) {
    const Bytes name = device_key(port);
    const auto with_port = [&](ByteView value) {
      Bytes key = name;
      std::ranges::copy(value, std::back_inserter(key));
      key.resize((key.size() + 3) / 4 * 4);  // whole registers
      return key;
    };
    out[kBoundPortSet].insert(name);
    if (isolation.confined.contains(container.address)) out[kConfinedPortSet].insert(name);
    out[kPortMacSet].insert(with_port(container.mac.bytes));
    out[kPortAddressSet].insert(with_port(big_endian(container.address.value)));
    for (const Ipv4 address : container.other_addresses)
      out[kPortAddressSet].insert(with_port(big_endian(address.value)));
    taken.insert(big_endian(container.address.value));
  }
  return out;
}

}  // namespace

void write_binding(NftBatch& batch, const Ruleset& rules) {
  constexpr uint32_t kIpv4AddressType = 7;  // see NftSet
  constexpr uint32_t kMacType = 9;
  constexpr uint32_t kBridgePrerouting = 0;  // NF_BR_PRE_ROUTING
  constexpr uint32_t kBridgeInput = 1;       // NF_BR_LOCAL_IN
  constexpr int32_t kBeforeBrNetfilter = -300;
  for (const std::string_view set : {kBoundPortSet, kConfinedPortSet, kOtherPortSet})
    batch.add_set({set, kNftDeviceType, kNftDeviceBytes});
  batch.add_set({kPortMacSet, kNftDeviceType << 6 | kMacType, kNftDeviceBytes + 8});
  batch.add_set({kPortAddressSet, kNftDeviceType << 6 | kIpv4AddressType, kNftDeviceBytes + 4});
  for (const std::string_view set : {kTakenSet, kLocalTaskSet})
    batch.add_set({set, kIpv4AddressType, sizeof(uint32_t)});
  write_bound(batch, rules);
  write_known_only(batch, *rules.ingress_bridge());
  write_unbound(batch);

  batch.add_chain("from-veth");
  batch.rule("from-veth", [&] {
    port_in(batch, kBoundPortSet);
    batch.go_to("bound");
  });
  batch.rule("from-veth", [&] { batch.go_to("unbound"); });
  batch.add_chain("prerouting", {"filter", kBridgePrerouting, kBeforeBrNetfilter});
  batch.rule("prerouting", [&] {
    batch.only_devices(NFT_META_IIFNAME, "veth");
    batch.go_to("from-veth");
  });
  // Link-local frames skip prerouting, yet the bridge learns their source. LLDP would skip
  // this hook too: see `filter_lldp`.
  batch.add_chain("input", {"filter", kBridgeInput, kBeforeBrNetfilter});
  batch.rule("input", [&] {
    constexpr std::array<uint8_t, 3> kLinkLocal = {0x01, 0x80, 0xc2};
    batch.link_header(kDestinationMacAt, kLinkLocal.size());
    batch.equals(kLinkLocal);
    batch.only_devices(NFT_META_IIFNAME, "veth");
    batch.go_to("from-veth");
  });
}

void change_binding(NftBatch& batch, const Ruleset& before, const Ruleset& after) {
  const auto had = binding_keys(before.isolation.value_or(IngressIsolation{}));
  for (const auto& [set, keys] : binding_keys(*after.isolation))
    batch.change_keys(set, had.at(set), keys);
  batch.change_addresses(kLocalTaskSet, before.own, after.own);
  if (is_confining(before) == is_confining(after)) return;
  if (is_confining(after))
    batch.rule(kWhileConfining, [&] { batch.go_to(kKnownOnly); });
  else
    batch.flush_chain(kWhileConfining);
}

}  // namespace kith
