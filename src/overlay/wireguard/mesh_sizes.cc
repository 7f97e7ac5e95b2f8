#include "overlay/wireguard/mesh_sizes.h"

#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "overlay/nat/nft_batch.h"
#include "overlay/plan/forwarding.h"
#include "overlay/wireguard/mesh_guard.h"

namespace kith {

void fit_segments_to_tunnels(NftSocket& socket, uint32_t mtu) {
  constexpr uint32_t kBridgePostrouting = 4;  // NF_BR_POST_ROUTING, whose header clashes with libc
  constexpr uint32_t kFlagsAt = 13;
  constexpr uint8_t kTcp = IPPROTO_TCP;
  constexpr uint8_t kSyn = TH_SYN;
  NftBatch batch(NFPROTO_BRIDGE, kMeshTable);
  batch.add_table();  // so that there is one to delete
  batch.delete_table();
  if (mtu != 0) {
    batch.add_table();
    batch.add_chain("leaving", {"filter", kBridgePostrouting, 0});
    batch.rule("leaving", [&] {
      batch.only_devices(NFT_META_OIFNAME, kPortPrefix);
      batch.meta(NFT_META_L4PROTO);
      batch.equals({&kTcp, 1});
      batch.transport_header(kFlagsAt, 1);
      batch.mask({&kSyn, 1});
      batch.equals({&kSyn, 1});
      batch.limit_segments(static_cast<uint16_t>(mtu - vxlan_overhead(kSourceByRoute) -
                                                 sizeof(iphdr) - sizeof(tcphdr)));
    });
  }
  const uint32_t last = batch.last_sequence();
  (void)socket.send(batch.finish(), last);
}

}  // namespace kith
