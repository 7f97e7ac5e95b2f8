#include "overlay/proxy/ipv6_proxy.h"

#include <netinet/in.h>
#include <netinet/udp.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/filter.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <future>
#include <map>
#include <optional>
#include <tuple>

#include "io/address.h"
#include "io/handover.h"
#include "io/readable.h"
#include "io/stream_pipe.h"
#include "io/timer.h"
#include "io/udp.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/path_port.h"

namespace kith {
namespace {

constexpr Duration kConnectTimeout = std::chrono::seconds(10);

Result<BoundSocket> transparent_socket(int type) {
  BoundSocket out(::socket(AF_INET6, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (out.fd() < 0)
    return fail(errno == EAFNOSUPPORT ? ErrorCode::kNotFound : ErrorCode::kFailed,
                std::strerror(errno));
  const int on = 1;
  const sockaddr_in6 at{AF_INET6, htons(kIpv6ProxyPort), 0, in6addr_loopback, 0};
  if (type == SOCK_STREAM) {
    ::setsockopt(out.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    ::setsockopt(out.fd(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  } else {
    ::setsockopt(out.fd(), IPPROTO_IPV6, IPV6_RECVORIGDSTADDR, &on, sizeof on);
  }
  if (::setsockopt(out.fd(), IPPROTO_IPV6, IPV6_TRANSPARENT, &on, sizeof on) != 0 ||
      ::bind(out.fd(), reinterpret_cast<const sockaddr*>(&at), sizeof at) != 0)
    return fail("[::1]:" + std::to_string(kIpv6ProxyPort) + ": " + std::strerror(errno));
  return out;
}

/// Sends UDP from any port without binding it, and receives nothing.
Result<BoundSocket> reply_socket() {
  BoundSocket out(::socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_UDP));
  const int checksum_at = offsetof(udphdr, check);
  sock_filter drop_all{BPF_RET | BPF_K, 0, 0, 0};
  const sock_fprog filter{1, &drop_all};
  if (out.fd() < 0 ||
      ::setsockopt(out.fd(), IPPROTO_IPV6, IPV6_CHECKSUM, &checksum_at, sizeof checksum_at) != 0 ||
      ::setsockopt(out.fd(), SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) != 0)
    return fail(std::string("raw IPv6 socket: ") + std::strerror(errno));
  return out;
}

/// Clients must never take the descriptors that the agent needs.
size_t within_descriptors(size_t wanted) {
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  return static_cast<size_t>(std::clamp<rlim_t>(files.rlim_cur / 8, 1, wanted));
}

Ipv6Bytes bytes_of_ipv6(const sockaddr_in6& address) {
  return std::to_array(address.sin6_addr.s6_addr);
}

}  // namespace

struct Ipv6Proxy::Sockets {
  BoundSocket tcp;
  BoundSocket udp;
  BoundSocket replies;
};

class Ipv6Proxy::Relay {
 public:
  Relay(Loop& loop, Sockets sockets)
      : loop_(loop),
        sockets_(std::move(sockets)),
        listener_(Listener::adopt(loop, sockets_.tcp.release(),
                                  [this](ByteStream client) { accept(std::move(client)); })),
        datagrams_(loop, sockets_.udp.fd(), [this] { read_datagrams(); }),
        sweep_(loop, [this] { sweep(); }) {}

  std::set<Ipv6Port> ports;

 private:
  struct Connection {
    ByteStream client;
    Connecting connecting;
    std::optional<StreamPipe> pipe;
  };
  struct Flow {
    std::optional<UdpSocket> socket;
    Instant used;
  };
  using FlowKey = std::tuple<Ipv6Bytes, uint16_t, Ipv6Bytes, uint16_t>;

  [[nodiscard]] std::optional<Endpoint> target(PortProtocol protocol, const Ipv6Bytes& address,
                                               uint16_t port) const {
    for (const Ipv6Port& one : ports)
      if (one.to.protocol == protocol && one.to.port <= port && port <= one.to.last() &&
          (one.address == Ipv6Bytes{} || one.address == address))
        return Endpoint{one.to.address.text(), port};
    return std::nullopt;
  }

  void accept(ByteStream client) {
    const Endpoint asked = client.local();
    const auto to =
        target(PortProtocol::kTcp, UnderlayAddress::parse(asked.host).bytes, asked.port);
    if (!to || connections_.size() >= max_connections_) return;
    const uint64_t number = next_connection_++;
    Connection& connection = connections_[number];
    connection.client = std::move(client);
    connection.connecting = connect(
        loop_, StreamAddress::at(*to), kConnectTimeout, [this, number](Result<ByteStream> server) {
          if (!server) return (void)connections_.erase(number);
          Connection& mine = connections_.at(number);
          mine.pipe.emplace(std::move(mine.client), std::move(*server),
                            [this, number] { connections_.erase(number); });
          mine.pipe->start();
        });
  }

  void read_datagrams() {
    constexpr int kAtATime = 64;
    for (int i = 0; i < kAtATime; ++i) {
      sockaddr_in6 from{};
      sockaddr_in6 asked{};
      alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof asked)> control{};
      iovec data{loop_.scratch().data(), loop_.scratch().size()};
      msghdr message{&from, sizeof from, &data, 1, control.data(), control.size(), 0};
      const ssize_t size = ::recvmsg(sockets_.udp.fd(), &message, 0);
      if (size < 0) return;
      const cmsghdr* header = CMSG_FIRSTHDR(&message);
      if (header == nullptr) continue;
      std::memcpy(&asked, CMSG_DATA(header), sizeof asked);
      pass_on(from, asked, {static_cast<const uint8_t*>(data.iov_base), static_cast<size_t>(size)});
    }
  }

  void pass_on(const sockaddr_in6& from, const sockaddr_in6& asked, ByteView datagram) {
    const auto to = target(PortProtocol::kUdp, bytes_of_ipv6(asked), ntohs(asked.sin6_port));
    if (!to) return;
    const FlowKey key(bytes_of_ipv6(from), from.sin6_port, bytes_of_ipv6(asked), asked.sin6_port);
    if (!flows_.contains(key) && flows_.size() >= max_flows_)
      flows_.erase(
          std::ranges::min_element(flows_, {}, [](const auto& one) { return one.second.used; }));
    Flow& flow = flows_[key];
    flow.used = read_now().mono;
    if (!sweep_.active()) sweep_.start(kIdleFlow);
    if (!flow.socket) {
      auto socket =
          UdpSocket::open(loop_, {"127.0.0.1", 0},
                          [this, &flow, from, asked, to](const Endpoint& sender, ByteView answer) {
                            if (sender != *to) return;
                            flow.used = read_now().mono;
                            reply(asked, from, answer);
                          });
      if (!socket) return;
      flow.socket.emplace(std::move(*socket));
    }
    flow.socket->send(*to, datagram);
  }

  void reply(const sockaddr_in6& from, sockaddr_in6 to, ByteView datagram) const {
    std::array<uint16_t, 4> udp = {from.sin6_port, std::exchange(to.sin6_port, 0),
                                   htons(static_cast<uint16_t>(sizeof(udphdr) + datagram.size())),
                                   0};
    std::array<iovec, 2> parts = {iovec{udp.data(), sizeof udp},
                                  iovec{const_cast<uint8_t*>(datagram.data()), datagram.size()}};
    const in6_pktinfo source{from.sin6_addr, from.sin6_scope_id};
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof source)> control{};
    msghdr message{&to, sizeof to, parts.data(), parts.size(), control.data(), control.size(), 0};
    cmsghdr* header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = IPPROTO_IPV6;
    header->cmsg_type = IPV6_PKTINFO;
    header->cmsg_len = CMSG_LEN(sizeof source);
    std::memcpy(CMSG_DATA(header), &source, sizeof source);
    (void)::sendmsg(sockets_.replies.fd(), &message, 0);
  }

  void sweep() {
    const Instant before = read_now().mono - kIdleFlow;
    std::erase_if(flows_, [&](const auto& one) { return one.second.used < before; });
    if (!flows_.empty()) sweep_.start(kIdleFlow);
  }

  Loop& loop_;
  size_t max_connections_ = within_descriptors(kMaxConnections);
  size_t max_flows_ = within_descriptors(kMaxFlows);
  Sockets sockets_;
  Result<Listener> listener_;
  Readable datagrams_;
  Timer sweep_;
  std::map<uint64_t, Connection> connections_;
  uint64_t next_connection_ = 1;
  std::map<FlowKey, Flow> flows_;
};

Result<std::unique_ptr<Ipv6Proxy>> Ipv6Proxy::open() {
  auto tcp = transparent_socket(SOCK_STREAM);
  if (!tcp) return fail(tcp.error());
  auto udp = transparent_socket(SOCK_DGRAM);
  if (!udp) return fail(udp.error());
  auto replies = reply_socket();
  if (!replies) return fail(replies.error());
  return std::unique_ptr<Ipv6Proxy>(
      new Ipv6Proxy({std::move(*tcp), std::move(*udp), std::move(*replies)}));
}

Ipv6Proxy::Ipv6Proxy(Sockets sockets) {
  std::promise<void> running;
  std::future<void> started = running.get_future();
  thread_ = std::thread([this, own = std::move(sockets), ready = std::move(running)]() mutable {
    ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), 0);
    Loop loop;
    Relay relay(loop, std::move(own));
    loop_ = &loop;
    relay_ = &relay;
    ready.set_value();
    loop.run();
    const std::lock_guard posted(stopping_);
  });
  started.wait();
}

Ipv6Proxy::~Ipv6Proxy() {
  {
    const std::lock_guard posting(stopping_);
    loop_->post([loop = loop_] { loop->stop(); });
  }
  thread_.join();
}

void Ipv6Proxy::serve(std::set<Ipv6Port> ports) {
  loop_->post([relay = relay_, wanted = std::move(ports)] { relay->ports = wanted; });
}

}  // namespace kith
