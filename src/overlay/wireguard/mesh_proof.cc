#include "overlay/wireguard/mesh_proof.h"

#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/udp.h>
#include <sys/socket.h>

#include <cstring>
#include <utility>

#include "overlay/nat/nft_guard.h"

namespace kith {
namespace {

/// Not the VXLAN port, or a firewall would take the peer's datagrams for replies.
constexpr uint16_t kProofSourcePort = 9;

sockaddr_in raw_address(Ipv4 address) {
  return {AF_INET, 0, {htonl(address.value)}, {}};
}

}  // namespace

// The direct address carries no VXLAN, so the socket gets no other traffic.
MeshProof::MeshProof(Loop& loop, const NodeId& self, uint16_t vxlan_port)
    : own_(direct_address(self)),
      port_(vxlan_port),
      socket_(socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_UDP)) {
  const sockaddr_in own = raw_address(own_);
  if (setsockopt(socket_.fd(), SOL_SOCKET, SO_PRIORITY, &kOverlayPriority,
                 sizeof kOverlayPriority) == 0 &&
      bind(socket_.fd(), reinterpret_cast<const sockaddr*>(&own), sizeof own) == 0)
    watch_.emplace(loop, socket_.fd(), [this] { read(); });
}

void MeshProof::send(const MeshPlan& plan) const {
  if (!watch_ || plan.mtu == 0) return;
  Bytes datagram(plan.mtu - sizeof(iphdr));
  udphdr header{};
  header.source = htons(kProofSourcePort);
  header.dest = htons(port_);
  header.len = htons(static_cast<uint16_t>(datagram.size()));
  std::memcpy(datagram.data(), &header, sizeof header);
  for (const MeshPeer& peer : plan.peers) {
    const sockaddr_in to = raw_address(direct_address(peer.node));
    (void)sendto(socket_.fd(), datagram.data(), datagram.size(), 0,
                 reinterpret_cast<const sockaddr*>(&to), sizeof to);
  }
}

void MeshProof::read() {
  struct {
    iphdr ip;
    udphdr udp;
  } head{};
  for (size_t i = 0; i < kMaxMeshPeers; ++i) {
    const ssize_t size = recv(socket_.fd(), &head, sizeof head, 0);
    if (size < 0) return;
    const Ipv4 from{ntohl(head.ip.saddr)};
    if (std::cmp_equal(size, sizeof head) && ntohs(head.udp.dest) == port_ &&
        kMeshRange.contains(from) && (heard_.size() < kMaxMeshPeers || heard_.contains(from)))
      heard_[from] = read_now().mono;
  }
}

std::set<NodeId> MeshProof::heard(const MeshPlan& plan, Instant now) const {
  std::set<NodeId> out;
  for (const MeshPeer& peer : plan.peers)
    if (const auto at = heard_.find(direct_address(peer.node));
        at != heard_.end() && now - at->second <= kValid)
      out.insert(peer.node);
  return out;
}

}  // namespace kith
