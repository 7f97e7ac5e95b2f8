#include "overlay/reset/tcp_resetter.h"

#include <net/ethernet.h>
#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <linux/filter.h>

#include <array>
#include <bit>
#include <cerrno>
#include <cstddef>
#include <cstring>

namespace kith {
namespace {

struct BareSegment {
  iphdr ip;
  tcphdr tcp;
};

/// RFC 9293 section 3.1.
uint16_t segment_checksum(const BareSegment& segment) {
  const auto words = std::bit_cast<std::array<uint16_t, sizeof segment / 2>>(segment);
  uint32_t sum = htons(IPPROTO_TCP + sizeof(tcphdr));
  for (size_t i = offsetof(iphdr, saddr) / 2; i < words.size(); ++i) sum += words[i];
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return static_cast<uint16_t>(~sum);
}

/// Keeps bulk traffic from filling the socket.
void tap_short_segments(int fd) {
  constexpr uint32_t kLongestAck = 80;
  constexpr int kBufferBytes = 4 << 20;
  std::array<sock_filter, 6> code = {{{BPF_LD | BPF_B | BPF_ABS, 0, 0, offsetof(iphdr, protocol)},
                                      {BPF_JMP | BPF_JEQ, 0, 3, IPPROTO_TCP},
                                      {BPF_LD | BPF_H | BPF_ABS, 0, 0, offsetof(iphdr, tot_len)},
                                      {BPF_JMP | BPF_JGT, 1, 0, kLongestAck},
                                      {BPF_RET, 0, 0, sizeof(BareSegment)},
                                      {BPF_RET, 0, 0, 0}}};
  const sock_fprog program{code.size(), code.data()};
  ::setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
  ::setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &kBufferBytes, sizeof kBufferBytes);
}

}  // namespace

Result<TcpResetter> TcpResetter::open(const std::vector<Connection>& connections) {
  constexpr int kFlags = SOCK_CLOEXEC | SOCK_NONBLOCK;
  TcpResetter out;
  out.raw_ = BoundSocket(::socket(AF_INET, SOCK_RAW | kFlags, IPPROTO_RAW));
  out.tap_ = BoundSocket(::socket(AF_PACKET, SOCK_DGRAM | kFlags, htons(ETH_P_ALL)));
  if (out.raw_.fd() < 0 || out.tap_.fd() < 0)
    return fail(std::string("cannot open a raw socket (") + std::strerror(errno) +
                "); install the current kith.service, which allows AF_PACKET");
  tap_short_segments(out.tap_.fd());
  for (const Connection& one : connections) {
    out.remaining_[one.ends.client] = one;
    if (!one.reset) continue;
    out.clients_[one.ends.client] = one.ends.client;
    out.clients_[one.ends.backend] = one.ends.client;
  }
  return out;
}

void TcpResetter::prompt() {
  for (const auto& [client, one] : remaining_) send(one.ends.backend, TH_SYN | TH_ACK, 0);
}

void TcpResetter::answer() {
  constexpr int kAtATime = 1024;
  for (int i = 0; i < kAtATime; ++i) {
    BareSegment seen{};
    const ssize_t size = ::recv(tap_.fd(), &seen, sizeof seen, 0);
    if (size < 0) return;
    if (size != sizeof seen || seen.ip.version != 4 || seen.ip.ihl != 5 ||
        seen.ip.protocol != IPPROTO_TCP || (seen.tcp.th_flags & TH_ACK) == 0)
      continue;
    const auto client = clients_.find({{ntohl(seen.ip.saddr)},
                                       {ntohl(seen.ip.daddr)},
                                       ntohs(seen.tcp.th_sport),
                                       ntohs(seen.tcp.th_dport)});
    if (client == clients_.end()) continue;
    if (const auto one = remaining_.extract(client->second))
      send(one.mapped().ends.backend, TH_RST, ntohl(seen.tcp.th_ack));
  }
}

/// The kernel completes the IP header, and translates the segment as it would the peer's own.
void TcpResetter::send(const TcpEnds& to, uint8_t flags, uint32_t sequence) const {
  BareSegment segment{};
  segment.ip.version = 4;
  segment.ip.ihl = 5;
  segment.ip.ttl = IPDEFTTL;
  segment.ip.protocol = IPPROTO_TCP;
  segment.ip.saddr = htonl(to.peer.value);
  segment.ip.daddr = htonl(to.own.value);
  segment.tcp.th_sport = htons(to.peer_port);
  segment.tcp.th_dport = htons(to.own_port);
  segment.tcp.th_seq = htonl(sequence);
  segment.tcp.th_off = 5;
  segment.tcp.th_flags = flags;
  segment.tcp.th_sum = segment_checksum(segment);
  const sockaddr_in address{AF_INET, 0, {segment.ip.daddr}, {}};
  (void)::sendto(raw_.fd(), &segment, sizeof segment, 0,
                 reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

}  // namespace kith
