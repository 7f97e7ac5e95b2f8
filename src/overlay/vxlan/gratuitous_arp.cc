#include "overlay/vxlan/gratuitous_arp.h"

#include <arpa/inet.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>
#include <set>

namespace kith {
namespace {

/// RFC 5227 section 2.3.
void send_announcement(int fd, const KernelEntry& neighbour, int bridge) {
  const uint32_t address = htonl(neighbour.address.value);
  ether_arp arp{};
  arp.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, sizeof address,
                htons(ARPOP_REQUEST)};
  std::memcpy(arp.arp_sha, neighbour.mac.bytes.data(), ETH_ALEN);
  std::memcpy(arp.arp_spa, &address, sizeof address);
  std::memcpy(arp.arp_tpa, &address, sizeof address);
  sockaddr_ll to{};
  to.sll_family = AF_PACKET;
  to.sll_protocol = htons(ETH_P_ARP);
  to.sll_ifindex = bridge;
  to.sll_halen = ETH_ALEN;
  std::memset(to.sll_addr, 0xff, ETH_ALEN);
  (void)sendto(fd, &arp, sizeof arp, MSG_DONTWAIT, reinterpret_cast<sockaddr*>(&to), sizeof to);
}

}  // namespace

void announce_new_macs(const KernelEntries& before, const KernelEntries& after, int bridge) {
  std::set<Ipv4> known;
  for (const KernelEntry& entry : before)
    if (entry.kind == KernelEntry::kNeighbour) known.insert(entry.address);
  int fd = -1;
  for (const KernelEntry& entry : after) {
    if (entry.kind != KernelEntry::kNeighbour || before.contains(entry)) continue;
    // Most containers have the MAC that is derived from their address, as their predecessors had.
    if (entry.mac == Mac::of(entry.address) && !known.contains(entry.address)) continue;
    if (fd < 0) fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return;
    send_announcement(fd, entry, bridge);
  }
  if (fd >= 0) close(fd);
}

}  // namespace kith
