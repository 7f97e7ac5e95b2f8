#include "overlay/nat/nft_isolation.h"

#include <netinet/in.h>

#include <linux/netfilter/nf_tables.h>

#include <algorithm>
#include <string>

namespace kith {
namespace {

constexpr std::string_view kEncryptedSet = "encrypted";
constexpr std::string_view kConfinedSet = "confined";
constexpr std::string_view kWithinIngress = "within-ingress";
constexpr std::string_view kBetweenPeers = "between-peers";

void add_address_set(NftBatch& batch, std::string_view name) {
  constexpr uint32_t kIpv4Address = 7;  // see NftSet
  batch.add_set({name, kIpv4Address, sizeof(uint32_t)});
}

std::string peer_set(uint64_t network) {
  return "peers-" + std::to_string(network);
}

/// The chain returns what may pass, and drops the rest.
void write_within_ingress(NftBatch& batch) {
  for (const std::string_view set : {kHostSet, kEncryptedSet, kConfinedSet})
    add_address_set(batch, set);
  batch.add_chain(kBetweenPeers);
  batch.rule(kBetweenPeers, [&] { batch.drop(); });
  batch.add_chain(kWithinIngress);
  batch.rule(kWithinIngress, [&] {
    batch.address_in(kHostSet, kIpDestination);
    batch.leave();
  });
  batch.rule(kWithinIngress, [&] {
    const uint8_t icmp = IPPROTO_ICMP;
    batch.address_in(kEncryptedSet, kIpDestination);
    batch.meta(NFT_META_L4PROTO);
    batch.differs({&icmp, 1});
    batch.go_to(kBetweenPeers);
  });
  batch.rule(kWithinIngress, [&] {
    batch.address_in(kHostSet, kIpSource);
    batch.leave();
  });
  batch.rule(kWithinIngress, [&] { batch.go_to(kBetweenPeers); });
}

/// Whatever its IP destination: a broadcast, or a task's address on another network.
void only_bridged(NftBatch& batch, const OverlayBridge& ingress) {
  const Mac own = Mac::of(ingress.address);
  batch.link_header(0, sizeof own.bytes);
  batch.differs(own.bytes);
}

}  // namespace

void write_isolation(NftBatch& batch, std::string_view chain, const OverlayBridge& ingress) {
  constexpr std::string_view kFromIngress = "from-ingress";
  write_within_ingress(batch);
  batch.add_chain(kFromIngress);
  batch.rule(kFromIngress, [&] {
    only_bridged(batch, ingress);
    batch.go_to(kWithinIngress);
  });
  batch.rule(kFromIngress, [&] {
    batch.address_in(kConfinedSet, kIpSource);
    batch.drop();
  });
  batch.rule(kFromIngress, [&] {
    batch.within(ingress.subnet, kIpDestination);
    batch.go_to(kWithinIngress);
  });
  batch.rule(chain, [&] {
    batch.only_device(NFT_META_IIFNAME, ingress.name);
    batch.jump(kFromIngress);
  });
}

// By address, because not every kernel can match the name of a frame's bridge.
void write_bridge_isolation(NftBatch& batch, const OverlayBridge& ingress) {
  constexpr uint32_t kBridgeForward = 2;  // NF_BR_FORWARD
  constexpr int32_t kBridgeFilters = -200;
  constexpr uint16_t kEtherIpv4 = 0x0800;
  write_within_ingress(batch);
  if (ingress.tracked) return;
  batch.add_chain("forward", {"filter", kBridgeForward, kBridgeFilters});
  for (const uint32_t side : {kIpSource, kIpDestination})
    batch.rule("forward", [&] {
      batch.meta(NFT_META_PROTOCOL);
      batch.equals(big_endian16(kEtherIpv4));
      batch.within(ingress.subnet, side);
      batch.go_to(kWithinIngress);
    });
}

void change_isolation(NftBatch& batch, const IngressIsolation& before,
                      const IngressIsolation& after) {
  batch.change_addresses(kHostSet, before.hosts, after.hosts);
  batch.change_addresses(kEncryptedSet, before.encrypted, after.encrypted);
  batch.change_addresses(kConfinedSet, before.confined, after.confined);
  for (const auto& [network, peers] : after.peers) {
    const auto had = before.peers.find(network);
    const std::set<Ipv4> none;
    if (had == before.peers.end()) add_address_set(batch, peer_set(network));
    batch.change_addresses(peer_set(network), had == before.peers.end() ? none : had->second,
                           peers);
  }
  const auto same_network = [](const auto& a, const auto& b) { return a.first == b.first; };
  if (std::ranges::equal(before.peers, after.peers, same_network)) return;
  batch.flush_chain(kBetweenPeers);
  for (const auto& group : after.peers)
    batch.rule(kBetweenPeers, [&] {
      batch.address_in(peer_set(group.first), kIpSource);
      batch.address_in(peer_set(group.first), kIpDestination);
      batch.leave();
    });
  batch.rule(kBetweenPeers, [&] { batch.drop(); });
  for (const auto& [network, peers] : before.peers)
    if (!after.peers.contains(network)) batch.delete_set(peer_set(network));
}

}  // namespace kith
