#include "overlay/nat/nft_ipv6_ports.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/rtnetlink.h>

#include "overlay/nat/nft_occupied.h"
#include "overlay/plan/path_port.h"

namespace kith {

NftBatch ipv6_ports_table(const Ruleset& rules) {
  constexpr int32_t kAfterDestinationNat = -95;
  constexpr uint32_t kDestination6 = 24;
  constexpr uint32_t kProtocolAndPortType = 12 << 6 | 13;
  NftBatch batch(NFPROTO_IPV6, kIpv6PortsTable);
  batch.add_table();
  batch.delete_table();
  if (rules.ports6.empty()) return batch;
  batch.add_table();
  batch.add_set({"published", kProtocolAndPortType, 8});

  const auto begin_port_rule = [&](const char* chain, const PortKey& key,
                                   const Ipv6Bytes& address) {
    batch.begin_rule(chain);
    batch.only_ports(static_cast<uint8_t>(key.protocol), key.port, key.last());
    if (address == Ipv6Bytes{}) return;
    batch.network_header(kDestination6, sizeof address);
    batch.equals(address);
  };

  batch.add_chain(kToProxy);
  for (const auto& [listener, port] : rules.occupied)
    if (listener.address6) write_occupied(batch, kToProxy, listener, rules);
  for (const uint8_t protocol : {uint8_t{IPPROTO_TCP}, uint8_t{IPPROTO_UDP}}) {
    const uint8_t original = 0;  // not the reply to a request from a port in a published range
    batch.begin_rule(kToProxy);
    batch.meta(NFT_META_L4PROTO);
    batch.equals({&protocol, 1});
    batch.connection(NFT_CT_DIRECTION);
    batch.equals({&original, 1});
    batch.destination_type();
    batch.equals(host_order(RTN_LOCAL));
    batch.to_transparent_socket(kIpv6ProxyPort);
    batch.accept();
    batch.end_rule();
  }

  batch.add_chain("prerouting", {"filter", NF_INET_PRE_ROUTING, kAfterDestinationNat});
  batch.begin_rule("prerouting");
  batch.meta(NFT_META_L4PROTO, NftRegister::k0);
  batch.transport_header(2, sizeof(uint16_t), NftRegister::k1);
  batch.in("published");
  batch.go_to(kToProxy);
  batch.end_rule();
  std::vector<NftBatch::Element> single;
  for (const auto& [key, address] : rules.ports6) {
    const auto protocol = static_cast<uint8_t>(key.protocol);
    if (key.count == 1 && address == Ipv6Bytes{}) {
      const Bytes port = big_endian16(key.port);
      single.emplace_back(Bytes{protocol, 0, 0, 0, port[0], port[1], 0, 0}, "");
      continue;
    }
    begin_port_rule("prerouting", key, address);
    batch.go_to(kToProxy);
    batch.end_rule();
  }
  batch.add_elements("published", single);
  return batch;
}

}  // namespace kith
