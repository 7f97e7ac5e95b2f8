#include "overlay/wireguard/mesh_pinger.h"

#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/ip_icmp.h>
#include <sys/socket.h>

#include <array>
#include <cstring>
#include <fstream>
#include <utility>

#include "overlay/plan/mesh.h"

namespace kith {

struct MeshPinger::Echo {
  uint8_t type = ICMP_ECHO;
  uint8_t code = 0;
  uint16_t checksum = 0;
  std::array<char, 4> name = {'k', 'i', 't', 'h'};  ///< identifier and sequence number
  uint64_t mark = 0;
  int64_t sent_ns = 0;
};

namespace {

/// The socket also gets every ping that others send to this host.
constexpr size_t kMaxPingsAtOnce = 2 * kMaxMeshPeers;

bool kernel_ignores_pings() {
  return std::ifstream("/proc/sys/net/ipv4/icmp_echo_ignore_all").get() == '1';
}

}  // namespace

MeshPinger::MeshPinger(Loop& loop, uint64_t mark, OnAnswer on_answer)
    : mark_(mark),
      on_answer_(std::move(on_answer)),
      socket_(socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_ICMP)) {
  if (socket_.fd() >= 0) watch_.emplace(loop, socket_.fd(), [this] { read(); });
}

void MeshPinger::ping(Ipv4 from, Ipv4 to) {
  send(from, to, {.mark = mark_, .sent_ns = read_now().mono.time_since_epoch().count()});
}

void MeshPinger::send(Ipv4 from, Ipv4 to, Echo echo) const {
  echo.checksum = 0;
  std::array<uint16_t, sizeof echo / 2> words{};
  std::memcpy(words.data(), &echo, sizeof echo);
  uint32_t sum = 0;  // RFC 1071
  for (const uint16_t word : words) sum += word;
  while (sum > UINT16_MAX) sum = (sum & UINT16_MAX) + (sum >> 16);
  echo.checksum = static_cast<uint16_t>(~sum);

  sockaddr_in target{AF_INET, 0, {htonl(to.value)}, {}};
  iovec body{&echo, sizeof echo};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(in_pktinfo))> control{};
  msghdr message{&target, sizeof target, &body, 1, control.data(), control.size(), 0};
  cmsghdr* source = CMSG_FIRSTHDR(&message);
  source->cmsg_level = IPPROTO_IP;
  source->cmsg_type = IP_PKTINFO;
  source->cmsg_len = CMSG_LEN(sizeof(in_pktinfo));
  const in_pktinfo info{0, {htonl(from.value)}, {}};
  std::memcpy(CMSG_DATA(source), &info, sizeof info);
  (void)sendmsg(socket_.fd(), &message, 0);
}

void MeshPinger::read() {
  std::array<uint8_t, sizeof(iphdr) + sizeof(Echo) + 1> packet{};
  for (size_t i = 0; i < kMaxPingsAtOnce; ++i) {
    const ssize_t size = recv(socket_.fd(), packet.data(), packet.size(), 0);
    if (size < 0) return;
    iphdr ip{};
    Echo echo;
    std::memcpy(&ip, packet.data(), sizeof ip);
    std::memcpy(&echo, packet.data() + sizeof ip, sizeof echo);
    const Ipv4 from{ntohl(ip.saddr)};
    if (std::cmp_not_equal(size, packet.size() - 1) || !kMeshRange.contains(from) ||
        echo.name != Echo().name)
      continue;
    if (echo.type == ICMP_ECHOREPLY && echo.mark == mark_) {
      const int64_t now_ns = read_now().mono.time_since_epoch().count();
      if (echo.sent_ns >= 0 && echo.sent_ns <= now_ns)
        on_answer_(from, Duration(now_ns - echo.sent_ns));
    } else if (echo.type == ICMP_ECHO && kernel_ignores_pings()) {
      echo.type = ICMP_ECHOREPLY;
      send({ntohl(ip.daddr)}, from, echo);
    }
  }
}

}  // namespace kith
