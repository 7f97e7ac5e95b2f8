#include "overlay/wireguard/mesh_guard.h"

#include <net/if.h>
#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include <string_view>

#include "overlay/nat/nft_batch.h"
#include "overlay/nat/nft_guard.h"
#include "overlay/plan/mesh.h"

namespace kith {
namespace {

constexpr int32_t kBeforeConntrack = -250;
constexpr uint32_t kSourceAt = 12;  // of the IPv4 header
constexpr uint32_t kDestinationAt = 16;

class GuardWriter {
 public:
  GuardWriter() : batch_(NFPROTO_INET, kMeshTable) {
    batch_.add_table();  // so that there is one to delete
    batch_.delete_table();
  }

  void rules(uint16_t plain_port, bool closed) {
    batch_.add_table();
    batch_.add_chain("prerouting", {"filter", NF_INET_PRE_ROUTING, kBeforeConntrack});
    batch_.add_chain("input", {"filter", NF_INET_LOCAL_IN, kBeforeConntrack});
    batch_.add_chain("postrouting", {"filter", NF_INET_POST_ROUTING, kBeforeConntrack});
    addresses_stay_inside("prerouting", kSourceAt, NFT_META_IIFNAME);
    addresses_stay_inside("prerouting", kDestinationAt, NFT_META_IIFNAME);
    addresses_stay_inside("postrouting", kDestinationAt, NFT_META_OIFNAME);
    port_stays_inside("input", kEncryptedVxlanPort, NFT_META_IIFNAME);
    for (const uint16_t port : {plain_port, kEncryptedVxlanPort}) only_devices_send_to(port);
    tag_overlay_packets(batch_, "postrouting");
    ++count_;
    if (!closed) return;
    batch_.add_chain("output", {"filter", NF_INET_LOCAL_OUT, kBeforeConntrack});
    port_stays_inside("input", plain_port, NFT_META_IIFNAME);
    port_stays_inside("output", plain_port, NFT_META_OIFNAME);
  }

  Status send(NftSocket& socket) {
    const uint32_t last = batch_.last_sequence();
    return socket.send(batch_.finish(), last);
  }

  [[nodiscard]] size_t count() const { return count_; }

 private:
  void end_with_drop() {
    batch_.drop();
    batch_.end_rule();
    ++count_;
  }
  void not_by(uint32_t side, std::string_view device) {
    Bytes name(device.begin(), device.end());
    name.resize(IFNAMSIZ);
    batch_.meta(side);
    batch_.differs(name);
  }
  void only_ipv4() {
    const uint8_t ipv4 = NFPROTO_IPV4;
    batch_.meta(NFT_META_NFPROTO);
    batch_.equals({&ipv4, 1});
  }
  void addresses_stay_inside(std::string_view chain, uint32_t offset, uint32_t side) {
    batch_.begin_rule(chain);
    only_ipv4();
    batch_.network_header(offset, sizeof(uint32_t));
    batch_.mask(big_endian(kMeshRange.mask()));
    batch_.equals(big_endian(kMeshRange.base.value));
    not_by(side, kMeshDevice);
    not_by(side, "lo");
    end_with_drop();
  }
  void port_stays_inside(std::string_view chain, uint16_t port, uint32_t side) {
    batch_.begin_rule(chain);
    batch_.only_ports(IPPROTO_UDP, port, port);
    not_by(side, kMeshDevice);
    end_with_drop();
  }
  /// A container's packets do not get into the tunnels at all.
  void only_devices_send_to(uint16_t port) {
    batch_.begin_rule("postrouting");
    batch_.only_ports(IPPROTO_UDP, port, port);
    only_ipv4();
    batch_.within(kMeshRange, kDestinationAt);
    only_from_programs(batch_);
    end_with_drop();
  }

  NftBatch batch_;
  size_t count_ = 0;
};

}  // namespace

Result<size_t> write_mesh_guard(NftSocket& socket, uint16_t plain_port, bool closed) {
  GuardWriter writer;
  writer.rules(plain_port, closed);
  if (const Status sent = writer.send(socket); !sent) return fail(sent.error());
  return writer.count();
}

Status remove_mesh_guard(NftSocket& socket) {
  return GuardWriter().send(socket);
}

size_t mesh_guard_rules(NftSocket& socket) {
  size_t count = 0;
  for (const char* chain : {"prerouting", "input", "output", "postrouting"})
    if (const auto rules = socket.rules(NFPROTO_INET, kMeshTable, chain)) count += rules->size();
  return count;
}

}  // namespace kith
