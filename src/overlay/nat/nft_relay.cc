#include "overlay/nat/nft_relay.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "overlay/nat/nft_frame.h"
#include "overlay/nat/nft_isolation.h"
#include "overlay/plan/path_port.h"
#include "overlay/plan/relay_ports.h"

namespace kith {
namespace {

/// The MAC address of a host's bridge ends in its IP address.
void load_sending_bridge(NftBatch& batch) {
  constexpr uint32_t kEndOfSourceMac = 8;
  batch.link_header(kEndOfSourceMac, sizeof(uint32_t));
}

}  // namespace

void add_outside_chain(NftBatch& batch, std::string_view chain, const Ruleset& rules) {
  const auto except = [&](const Ipv4Prefix& prefix) {
    batch.rule(chain, [&] {
      batch.within(prefix, kIpSource);
      batch.leave();
    });
  };
  batch.add_chain(chain);
  for (const Ipv4Prefix& range : kPrivateRanges) except(range);
  for (const OverlayBridge& bridge : rules.bridges) except(bridge.subnet);
  batch.rule(chain, [&] {  // a host would drop a packet from its own address
    batch.address_in(kMemberSet, kIpSource);
    batch.leave();
  });
  if (!rules.isolation) return;
  batch.rule(chain, [&] {
    batch.address_in(kHostSet, kIpSource);
    batch.leave();
  });
}

void write_relay_entry(NftBatch& batch, std::string_view chain, const Ruleset& rules) {
  batch.add_chain("for-client");
  batch.rule("for-client", [&] {
    load_sending_bridge(batch);
    batch.mark_connection();
    batch.jump(kRelayedPorts);
  });
  // The sender's view is ahead or behind. No program of this host may get the connection instead.
  batch.rule("for-client", [&] { batch.drop(); });

  batch.add_chain("from-host");
  batch.rule("from-host", [&] {
    batch.address_in(kHostSet, kIpSource);
    batch.only_ports(IPPROTO_UDP, kPathPort, kPathPort);
    batch.leave();
  });
  batch.rule("from-host", [&] {
    batch.address_in(kHostSet, kIpSource);
    batch.go_to(kRelayedPorts);
  });
  batch.rule("from-host", [&] {
    load_sending_bridge(batch);
    batch.in(kHostSet);
    batch.go_to("for-client");
  });
  for (const OverlayBridge& bridge : rules.bridges)
    batch.rule(chain, [&] {
      batch.within({bridge.address, 32}, kIpDestination);
      batch.only_device(NFT_META_IIFNAME, bridge.name);
      batch.jump("from-host");
    });
}

std::vector<OverlayBridge> relay_bridges(const Ruleset& rules) {
  std::vector<OverlayBridge> out;
  if (!rules.isolation || rules.relayed.empty()) return out;
  for (const OverlayBridge& bridge : rules.bridges)
    if (rules.isolation->hosts.contains(bridge.address)) out.push_back(bridge);
  return out;
}

// Replies go to the bridge in the connection's mark instead of following the route to the client. A
// copy that is sent to a neighbour needs no routing rule or table for each host.
NftBatch relay_table(const std::vector<OverlayBridge>& bridges) {
  constexpr int32_t kAfterSourceNat = 105;  // NF_IP_PRI_NAT_SRC + 5
  NftBatch batch(NFPROTO_IPV4, kRelayTable);
  batch.add_table();
  batch.delete_table();
  if (bridges.empty()) return batch;
  batch.add_table();
  batch.add_chain("marked");
  for (const OverlayBridge& bridge : bridges) {
    const auto in_subnet = [&] {
      batch.mask(big_endian(bridge.subnet.mask()));
      batch.equals(big_endian(bridge.subnet.base.value));
    };
    const auto only_relayed = [&](bool reply) {
      const uint8_t direction = reply ? 1 : 0;  // IP_CT_DIR_*
      batch.connection(NFT_CT_DIRECTION);
      batch.equals({&direction, 1});
      batch.connection(NFT_CT_MARK);
      in_subnet();
    };
    batch.rule("marked", [&] {
      batch.within({bridge.address, 32}, kIpSource);
      only_relayed(true);
      batch.connection(NFT_CT_MARK);
      batch.duplicate();
      batch.drop();
    });
    batch.rule("marked", [&] {  // a flow comes through another host once a floating address moves
      only_relayed(false);
      load_sending_bridge(batch);
      in_subnet();
      load_sending_bridge(batch);
      batch.mark_connection();
    });
  }
  batch.add_chain("postrouting", {"filter", NF_INET_POST_ROUTING, kAfterSourceNat});
  batch.rule("postrouting", [&] {
    batch.connection(NFT_CT_MARK);
    batch.differs(host_order(0));
    batch.go_to("marked");
  });
  return batch;
}

}  // namespace kith
