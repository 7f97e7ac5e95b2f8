#include "overlay/nat/nft_frame.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/rtnetlink.h>

#include <algorithm>
#include <array>

#include "overlay/nat/nft_guard.h"
#include "overlay/nat/nft_isolation.h"
#include "overlay/nat/nft_relay.h"
#include "overlay/nat/nft_table.h"
#include "overlay/plan/mesh.h"
#include "overlay/plan/occupied_ports.h"
#include "overlay/plan/path_port.h"

namespace kith {
namespace {

// Before Docker's, which turn the same packets to where docker-proxy listens.
constexpr int32_t kBeforeDestination = -105;  // NF_IP_PRI_NAT_DST - 5
constexpr int32_t kBeforeSource = 95;         // NF_IP_PRI_NAT_SRC - 5
constexpr int32_t kBeforeFilters = -5;

constexpr uint32_t kAddressType = 7;  // nft's datatype.h, for who lists the table by hand
constexpr uint32_t kProtocolAndPort = 12 << 6 | 13;
constexpr uint32_t kTwoAddresses = kAddressType << 6 | kAddressType;

constexpr uint32_t kSource = 12;  // of the IPv4 header
constexpr uint32_t kDestination = 16;
constexpr uint32_t kToPort = 2;  // of TCP's, UDP's and SCTP's

// NF_CT_STATE_BIT of linux/netfilter/nf_conntrack_common.h, which is written for C.
constexpr uint32_t kInvalid = 1;
constexpr uint32_t kNew = 1U << (IP_CT_NEW + 1);
constexpr uint32_t kEstablishedOrRelated =
    1U << (IP_CT_ESTABLISHED + 1) | 1U << (IP_CT_RELATED + 1);

class FrameWriter {
 public:
  FrameWriter(NftBatch& batch, const Ruleset& rules) : batch_(batch), rules_(rules) {}
  void sets();
  void before_routing();
  void after_routing();
  void no_loopback();
  void to_loopback(std::string_view chain);
  void to_this_host();

 private:
  void from_service();
  void from_port();
  void refuse();
  void to_resolver(std::string_view chain);

  void address_in(std::string_view set, uint32_t offset) { batch_.address_in(set, offset); }
  /// Addresses of this host that a network or a resolver has for itself.
  void never_published(std::string_view chain) {
    for (const OverlayBridge& bridge : rules_.bridges) {
      rule(chain, [&] {
        within(bridge.subnet, kDestination);
        batch_.accept();
      });
    }
    for (const uint32_t resolver : kHostResolvers) {
      rule(chain, [&] {
        within({{resolver}, 32}, kDestination);
        batch_.accept();
      });
    }
  }
  void port_key() {
    batch_.meta(NFT_META_L4PROTO, NftRegister::k0);
    batch_.transport_header(kToPort, sizeof(uint16_t), NftRegister::k1);
  }
  void within(const Ipv4Prefix& prefix, uint32_t offset) { batch_.within(prefix, offset); }
  void from_device(const std::string& name) { batch_.only_device(NFT_META_IIFNAME, name); }
  void to_device(const std::string& name) { batch_.only_device(NFT_META_OIFNAME, name); }
  void state(uint32_t bits) {
    batch_.connection(NFT_CT_STATE);
    batch_.mask(host_order(bits));
    batch_.differs(host_order(0));
  }
  template <class Body>
  void rule(std::string_view chain, Body body) {
    batch_.rule(chain, body);
  }
  void masquerade_if_self(std::string_view chain) {
    rule(chain, [&] {
      batch_.network_header(kSource, sizeof(uint32_t), NftRegister::k0);
      batch_.network_header(kDestination, sizeof(uint32_t), NftRegister::k1);
      batch_.in(kSelfSet);
      batch_.masquerade();
    });
  }

  NftBatch& batch_;
  const Ruleset& rules_;
};

void FrameWriter::sets() {
  batch_.add_set({kAddressSet, kAddressType, 4});
  batch_.add_set({kPublishedSet, kProtocolAndPort, 8});
  batch_.add_set({kVacantSet, kAddressType, 4});
  batch_.add_set({kVacantPortSet, kProtocolAndPort, 8});
  batch_.add_set({kOwnSet, kAddressType, 4});
  batch_.add_set({kSelfSet, kTwoAddresses, 8});
  batch_.add_set({kMemberSet, kAddressType, 4});
  for (const std::string_view set : {kMaskedSet, kUnmaskedSet, kRelaySet, kResolverSet})
    batch_.add_set({set, kAddressType, 4});
  for (const std::string_view chain :
       {kListedPorts, kListedInput, kRelayedPorts, kOutsidePorts, kOccupiedPorts})
    batch_.add_chain(chain);
  batch_.add_set({kServiceMap, kAddressType, 4, true});
  batch_.add_set({kPortMap, kProtocolAndPort, 8, true});
}

void FrameWriter::to_resolver(std::string_view chain) {
  constexpr uint16_t kDns = 53;
  for (const bool tcp : {false, true}) {
    rule(chain, [&] {
      address_in(kResolverSet, kDestination);
      batch_.only_ports(tcp ? IPPROTO_TCP : IPPROTO_UDP, kDns, kDns);
      batch_.redirect(tcp ? kResolverTcpPort : kResolverUdpPort);
    });
  }
}

void FrameWriter::before_routing() {
  batch_.add_chain("published-ports");
  rule("published-ports", [&] {
    within(kMeshRange, kDestination);
    batch_.accept();
  });
  rule("published-ports", [&] { batch_.jump(kOccupiedPorts); });
  rule("published-ports", [&] {
    batch_.destination_type();
    batch_.equals(host_order(RTN_LOCAL));
    port_key();
    batch_.verdict_of(kPortMap);
  });
  rule("published-ports", [&] {
    batch_.destination_type();
    batch_.equals(host_order(RTN_LOCAL));
    batch_.go_to(kListedPorts);
  });

  batch_.add_chain("prerouting", {"nat", NF_INET_PRE_ROUTING, kBeforeDestination});
  to_loopback("prerouting");
  rule("prerouting", [&] {  // or a neighbour could reach a port that is bound to 127.0.0.1
    within(kLoopbackRange, kDestination);
    batch_.accept();
  });
  if (rules_.isolation) write_isolation(batch_, "prerouting", *rules_.ingress_bridge());
  to_resolver("prerouting");
  if (rules_.isolation) write_relay_entry(batch_, "prerouting", rules_);
  for (const OverlayBridge& bridge : rules_.bridges) {
    // Of its own network's services only: networks are isolated from each other.
    rule("prerouting", [&] {
      from_device(bridge.name);
      within(bridge.subnet, kDestination);
      batch_.network_header(kDestination, sizeof(uint32_t));
      batch_.verdict_of(kServiceMap);
    });
    // What else is of that network is nobody's published port: an address whose service has no
    // replica, the resolver, the bridge itself. From an internal one, nothing is.
    rule("prerouting", [&] {
      from_device(bridge.name);
      if (!bridge.internal) within(bridge.subnet, kDestination);
      batch_.accept();
    });
  }
  add_outside_chain(batch_, "from-outside", rules_);
  rule("from-outside", [&] {
    within(kMeshRange, kDestination);
    batch_.leave();
  });
  rule("from-outside", [&] { batch_.jump(kOccupiedPorts); });
  rule("from-outside", [&] {
    batch_.destination_type();
    batch_.equals(host_order(RTN_LOCAL));
    batch_.go_to(kOutsidePorts);
  });
  rule("prerouting", [&] { batch_.jump("from-outside"); });
  rule("prerouting", [&] { batch_.jump("published-ports"); });

  batch_.add_chain("output", {"nat", NF_INET_LOCAL_OUT, kBeforeDestination});
  rule("output", [&] {
    batch_.network_header(kDestination, sizeof(uint32_t));
    batch_.verdict_of(kServiceMap);
  });
  to_resolver("output");
  never_published("output");
  rule("output", [&] { batch_.jump("published-ports"); });
}

// The ingress' bridge routes 127.0.0.0/8, for who uses a port from this host, to whom answers come
// back. Containers may send nothing else there: what is new is dropped before anybody redirects it,
// the rest where it would be heard. A chain that every packet passes would cost 3% of throughput.
void FrameWriter::no_loopback() {
  batch_.add_chain("no-loopback");
  rule("no-loopback", [&] {
    state(kEstablishedOrRelated);
    batch_.accept();
  });
  for (const OverlayBridge& bridge : rules_.bridges) {
    rule("no-loopback", [&] {
      from_device(bridge.name);
      batch_.drop();
    });
  }
}

void FrameWriter::to_loopback(std::string_view chain) {
  rule(chain, [&] {
    within(kLoopbackRange, kDestination);
    batch_.jump("no-loopback");
  });
}

void FrameWriter::after_routing() {
  from_service();
  from_port();
  batch_.add_chain("postrouting", {"nat", NF_INET_POST_ROUTING, kBeforeSource});
  rule("postrouting", [&] {
    batch_.only_redirected();
    batch_.connection(NFT_CT_DST_IP, true);
    batch_.in(kAddressSet);
    batch_.go_to("from-service");
  });
  if (rules_.ingress.empty()) return;
  add_outside_chain(batch_, "keep-outside", rules_);
  rule("keep-outside", [&] { batch_.accept(); });
  rule("postrouting", [&] {
    batch_.only_redirected();
    address_in(kUnmaskedSet, kDestination);
    batch_.jump("keep-outside");
  });
  rule("postrouting", [&] {
    batch_.only_redirected();
    to_device(rules_.ingress);
    batch_.go_to("from-port");
  });
  rule("postrouting", [&] {  // a local replica is reached on the network of its default route
    batch_.only_redirected();
    address_in(kOwnSet, kDestination);
    batch_.go_to("from-port");
  });
  rule("postrouting", [&] {  // and one on another host on its encrypted network, if it has one
    batch_.only_redirected();
    address_in(kMaskedSet, kDestination);
    batch_.go_to("from-port");
  });
}

// Where the answer would not come back to this host by itself, the connection is made its own.
void FrameWriter::from_service() {
  batch_.add_chain("from-service");
  masquerade_if_self("from-service");
  rule("from-service", [&] {  // this host's own, from the service's address
    batch_.network_header(kSource, sizeof(uint32_t));
    batch_.in(kAddressSet);
    batch_.masquerade();
  });
  for (const OverlayBridge& bridge : rules_.bridges) {
    if (bridge.tracked) continue;
    rule("from-service", [&] {
      to_device(bridge.name);
      batch_.masquerade();
    });
  }
}

void FrameWriter::from_port() {
  batch_.add_chain("from-port");
  masquerade_if_self("from-port");
  for (const OverlayBridge& bridge : rules_.bridges) {
    rule("from-port", [&] {
      within(bridge.subnet, kSource);
      batch_.masquerade();
    });
  }
  rule("from-port", [&] {
    address_in(kMaskedSet, kDestination);
    batch_.masquerade();
  });
  rule("from-port", [&] {
    within(kLoopbackRange, kSource);
    batch_.masquerade();
  });
  rule("from-port", [&] {  // a replica here sees who calls
    batch_.network_header(kDestination, sizeof(uint32_t));
    batch_.in(kOwnSet);
    batch_.accept();
  });
  rule("from-port", [&] {  // a host would drop a packet from its own address
    address_in(kMemberSet, kSource);
    batch_.masquerade();
  });
  if (rules_.isolation)
    rule("from-port", [&] {
      address_in(kHostSet, kSource);
      batch_.masquerade();
    });
  rule("from-port", [&] {
    address_in(kRelaySet, kDestination);
    batch_.accept();
  });
  rule("from-port", [&] { batch_.masquerade(); });
}

void FrameWriter::to_this_host() {
  refuse();
  batch_.add_chain("input", {"filter", NF_INET_LOCAL_IN, kBeforeFilters});
  if (rules_.guard) write_tunnel_guard(batch_, rules_.guard->port);
  rule("input", [&] {
    within(kMeshRange, kDestination);
    batch_.accept();
  });
  to_loopback("input");
  rule("input", [&] {
    batch_.network_header(kDestination, sizeof(uint32_t));
    batch_.in(kAddressSet);
    batch_.go_to("not-sent-on");
  });
  never_published("input");
  rule("input", [&] {
    port_key();
    batch_.in(kPublishedSet);
    batch_.destination_type();  // costs more than all else here
    batch_.equals(host_order(RTN_LOCAL));
    batch_.go_to("not-sent-on");
  });
  rule("input", [&] {
    state(kNew | kInvalid);
    batch_.destination_type();
    batch_.equals(host_order(RTN_LOCAL));
    batch_.go_to(kListedInput);
  });
}

// What comes here of what should have been sent on. If there is nobody to send it to, it is
// refused. Else it came while the rules were changing, and will be sent again; or it is late news
// of a connection that is over, to which an answer would do harm.
void FrameWriter::refuse() {
  batch_.add_chain("refuse");
  rule("refuse", [&] { batch_.jump(kOccupiedPorts); });
  rule("refuse", [&] {
    const uint8_t tcp = IPPROTO_TCP;
    batch_.meta(NFT_META_L4PROTO);
    batch_.equals({&tcp, 1});
    batch_.reject_with_reset();
  });
  rule("refuse", [&] { batch_.reject_port_unreachable(); });

  batch_.add_chain("not-sent-on");
  rule("not-sent-on", [&] {
    state(kEstablishedOrRelated);
    batch_.accept();
  });
  rule("not-sent-on", [&] { batch_.jump(kOccupiedPorts); });
  rule("not-sent-on", [&] {
    const uint8_t icmp = IPPROTO_ICMP;
    batch_.meta(NFT_META_L4PROTO);
    batch_.equals({&icmp, 1});
    batch_.accept();
  });
  rule("not-sent-on", [&] {
    state(kInvalid);
    batch_.drop();
  });
  rule("not-sent-on", [&] {
    batch_.network_header(kDestination, sizeof(uint32_t));
    batch_.in(kVacantSet);
    batch_.go_to("refuse");
  });
  rule("not-sent-on", [&] {
    port_key();
    batch_.in(kVacantPortSet);
    batch_.go_to("refuse");
  });
  rule("not-sent-on", [&] { batch_.drop(); });
}

}  // namespace

void write_frame(NftBatch& batch, const Ruleset& rules) {
  FrameWriter writer(batch, rules);
  writer.sets();
  writer.no_loopback();
  writer.before_routing();
  writer.after_routing();
  writer.to_this_host();
}

}  // namespace kith
