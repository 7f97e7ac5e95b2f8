#include "overlay/nat/nft_guard.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "overlay/nat/nft_frame.h"
#include "overlay/nat/nft_table.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/mesh.h"

namespace kith {
namespace {

constexpr std::string_view kContainerBridgeSet = "container-bridges";

/// Where a family's header has its addresses.
struct AddressLayout {
  uint32_t source;
  uint32_t destination;
  uint32_t bytes;
  bool has_mesh;
};
constexpr AddressLayout kLayout4{kIpSource, kIpDestination, sizeof(uint32_t), true};
constexpr AddressLayout kLayout6{8, 24, sizeof(Ipv6Bytes), false};

class TunnelGuardWriter {
 public:
  TunnelGuardWriter(NftBatch& batch, uint16_t port, const AddressLayout& layout)
      : batch_(batch), port_(port), layout_(layout) {}

  void write() {
    batch_.add_set({kContainerBridgeSet, kNftDeviceType, kNftDeviceBytes});
    to_this_host();
    from_other_devices();
    from_programs();
  }

 private:
  void member(uint32_t offset) {
    batch_.network_header(offset, layout_.bytes);
    batch_.in(kMemberSet);
  }
  void to_member() {
    batch_.only_ports(IPPROTO_UDP, port_, port_);
    member(layout_.destination);
  }

  /// Decided here, and asked nothing else: of all packets these are most. The VXLAN socket listens
  /// on every address, but senders guard only those of members.
  void to_this_host() {
    batch_.add_chain("tunnels");
    batch_.rule("tunnels", [&] {
      member(layout_.source);
      member(layout_.destination);
      batch_.accept();
    });
    if (layout_.has_mesh)
      batch_.rule("tunnels", [&] {
        member(layout_.source);
        batch_.within(kMeshRange, kIpDestination);
        batch_.accept();
      });
    batch_.rule("tunnels", [&] { batch_.drop(); });
    batch_.rule("input", [&] {
      batch_.only_ports(IPPROTO_UDP, port_, port_);
      batch_.go_to("tunnels");
    });
  }

  /// Before Docker masquerades anything. This host may be the router between two members, and
  /// members may reach it by another link than it reaches them, so only bridges of containers get a
  /// reverse path check.
  void from_other_devices() {
    constexpr int32_t kAfterDestinationNat = -90;
    constexpr std::string_view kToMember = "to-member";
    batch_.add_chain(kToMember);
    batch_.rule(kToMember, [&] {
      batch_.meta(NFT_META_IIFNAME);
      batch_.in(kContainerBridgeSet);
      batch_.only_without_way_back();
      batch_.drop();
    });
    batch_.rule(kToMember, [&] {
      member(layout_.source);
      batch_.accept();
    });
    if (layout_.has_mesh)
      batch_.rule(kToMember, [&] {  // relayed
        batch_.only_device(NFT_META_IIFNAME, kMeshDevice);
        batch_.accept();
      });
    batch_.rule(kToMember, [&] { batch_.drop(); });
    batch_.add_chain("arriving", {"filter", NF_INET_PRE_ROUTING, kAfterDestinationNat});
    batch_.rule("arriving", [&] {
      to_member();
      batch_.go_to(kToMember);
    });
  }

  void from_programs() {
    constexpr int32_t kBeforeMangle = -250;  // where traffic shaping sets priorities
    batch_.add_chain("leaving", {"filter", NF_INET_POST_ROUTING, kBeforeMangle});
    batch_.rule("leaving", [&] {
      to_member();
      only_from_programs(batch_);
      batch_.drop();
    });
    if (layout_.has_mesh) tag_overlay_packets(batch_, "leaving");
  }

  NftBatch& batch_;
  uint16_t port_;
  AddressLayout layout_;
};

}  // namespace

void tag_overlay_packets(NftBatch& batch, std::string_view chain) {
  batch.rule(chain, [&] {
    batch.only_devices(NFT_META_OIFNAME, kBridgePrefix);
    batch.load(host_order(kOverlayPriority));
    batch.set_meta(NFT_META_PRIORITY);
  });
}

void only_from_programs(NftBatch& batch) {
  constexpr uint32_t kNoUser = ~0U;
  batch.meta(NFT_META_PRIORITY);
  batch.differs(host_order(kOverlayPriority));
  batch.meta(NFT_META_SKUID);  // ends the rule without a program's socket of this namespace
  batch.differs(host_order(kNoUser));
}

void write_tunnel_guard(NftBatch& batch, uint16_t port) {
  TunnelGuardWriter(batch, port, kLayout4).write();
}

void change_tunnel_guard(NftBatch& batch, const TunnelGuard& before, const TunnelGuard& after) {
  batch.change_addresses(kMemberSet, before.members, after.members);
  batch.change_keys(kContainerBridgeSet, device_keys(before.container_bridges),
                    device_keys(after.container_bridges));
}

NftBatch guard6(const std::optional<TunnelGuard>& guard) {
  constexpr uint32_t kIpv6AddressType = 8;  // see NftSet
  constexpr int32_t kAheadOfFilters = -5;
  NftBatch batch(NFPROTO_IPV6, kNftTable);
  batch.add_table();
  batch.delete_table();
  if (!guard || guard->members6.empty()) return batch;
  batch.add_table();
  batch.add_set({kMemberSet, kIpv6AddressType, sizeof(Ipv6Bytes)});
  batch.add_chain("input", {"filter", NF_INET_LOCAL_IN, kAheadOfFilters});
  TunnelGuardWriter(batch, guard->port, kLayout6).write();
  std::set<Bytes> members;
  for (const Ipv6Bytes& member : guard->members6) members.emplace(member.begin(), member.end());
  batch.change_keys(kMemberSet, {}, members);
  batch.change_keys(kContainerBridgeSet, {}, device_keys(guard->container_bridges));
  return batch;
}

}  // namespace kith
