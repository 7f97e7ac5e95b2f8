// The short way in a kernel, shortcut.h: whether a packet takes it shows when the firewall of both
// hosts drops all TCP.

#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <optional>
#include <utility>

#include "overlay/bpf/shortcut.h"
#include "overlay/nat/conntrack.h"
#include "overlay/nat/nft_socket.h"
#include "overlay/nat/nft_table.h"
#include "small_net.h"

namespace kith::test::shortcut_kernel_test {
namespace {

const Ipv4 kVip = *Ipv4::parse("10.210.255.7");
const Ipv4 kA2 = *Ipv4::parse("10.210.1.11");
const Ipv4 kB1 = *Ipv4::parse("10.210.2.10");
const std::string kMac = "02:42:0a:d2:02:0a";  // of b1
constexpr uint16_t kPort = 7000;
constexpr uint16_t kOwnPort = 40'000;

/// One end of a TCP connection. Waits for a second at most.
class End {
 public:
  explicit End(int fd) : fd_(fd) {
    const timeval patience{1, 0};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
  }
  End(End&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  End& operator=(End&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~End() {
    if (fd_ >= 0) close(fd_);
  }
  [[nodiscard]] int fd() const { return fd_; }
  /// The other end is told by a reset, and the port is free at once.
  void reset() {
    const linger at_once{1, 0};
    setsockopt(fd_, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    close(std::exchange(fd_, -1));
  }

 private:
  int fd_ = -1;
};

class Listener {
 public:
  explicit Listener(const std::string& where) {
    in_namespace(where, [&] { end_ = End(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)); });
    const int one = 1;
    setsockopt(end_.fd(), SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    const sockaddr_in any{AF_INET, htons(kPort), {}, {}};
    REQUIRE(bind(end_.fd(), reinterpret_cast<const sockaddr*>(&any), sizeof any) == 0);
    REQUIRE(listen(end_.fd(), 8) == 0);
  }
  [[nodiscard]] End take() { return End(accept(end_.fd(), nullptr, nullptr)); }

 private:
  End end_{-1};
};

/// From container a1; 0, or the errno.
std::pair<End, int> connect_to(Ipv4 address, uint16_t own_port = 0) {
  std::optional<End> end;
  in_namespace("a1", [&] { end.emplace(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)); });
  const int one = 1;
  setsockopt(end->fd(), SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
  const sockaddr_in own{AF_INET, htons(own_port), {}, {}};
  REQUIRE(bind(end->fd(), reinterpret_cast<const sockaddr*>(&own), sizeof own) == 0);
  const sockaddr_in to{AF_INET, htons(kPort), {htonl(address.value)}, {}};
  const int rc = connect(end->fd(), reinterpret_cast<const sockaddr*>(&to), sizeof to);
  return {std::move(*end), rc == 0 ? 0 : errno};
}

/// Whether so much comes as it was sent.
bool carries(const End& from, const End& to, size_t bytes = 200'000) {
  std::string sent(bytes, '\0');
  for (size_t i = 0; i < bytes; ++i) sent[i] = static_cast<char>(i * 7 + i / 251);
  std::string got;
  std::array<char, 65'536> piece{};
  for (size_t at = 0; got.size() < bytes;) {
    if (at < bytes) {
      const ssize_t n =
          send(from.fd(), &sent[at], std::min<size_t>(bytes - at, 20'000), MSG_NOSIGNAL);
      if (n <= 0) return false;
      at += static_cast<size_t>(n);
    }
    const ssize_t n = recv(to.fd(), piece.data(), piece.size(), 0);
    if (n <= 0) return false;
    got.append(piece.data(), static_cast<size_t>(n));
  }
  return got == sent;
}

bool both_ways(const End& one, const End& other, size_t bytes = 200'000) {
  return carries(one, other, bytes) && carries(other, one, bytes);
}

class Agent {
 public:
  explicit Agent(std::string host) : host_(std::move(host)) { look(); }
  void look() {
    in_namespace(host_, [&] {
      const Status opened = shortcut_->open({"kbr0"});
      CHECK_MESSAGE(opened, (opened ? "" : opened.error().message));
    });
  }
  void restart() {
    shortcut_.emplace();
    look();
  }

 private:
  std::string host_;
  std::optional<Shortcut> shortcut_{std::in_place};
};

/// The service's address leads to `replica`.
void lead_to(Ipv4 replica) {
  TrafficFacts facts;
  facts.bridges = {{"kbr0", *Ipv4Prefix::parse("10.210.0.0/16"), false, true}};
  facts.services = {{kVip, {{replica, replica != kB1}}}};
  in_namespace("A", [&] {
    auto socket = NftSocket::open();
    REQUIRE(socket);
    for (const NftTransaction& one : write_whole(ruleset_of(facts)))
      if (!one.optional) REQUIRE(socket->send(one.bytes, one.acknowledged));
  });
}

void forget_all_connections() {
  in_namespace("A", [] {
    auto socket = NetlinkSocket::open(NETLINK_NETFILTER);
    NetlinkBytes all(NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_DELETE, 0);
    REQUIRE(socket->ask(std::move(all.body(nfgenmsg{AF_INET, 0, 0}))) == 0);
  });
}

void firewalls(const std::string& what, const std::vector<std::string>& hosts = {"A", "B"}) {
  for (const std::string& host : hosts)
    sh("ip netns exec " + host + " iptables " + what + " FORWARD -p tcp -j DROP");
}

struct Running {
  SmallNet net;
  Listener b1{"b1"};
  std::optional<Agent> a;
  std::optional<Agent> b;
  explicit Running(const std::string& hosts = "AB") {
    if (hosts != "B") a.emplace("A");
    if (hosts != "A") b.emplace("B");
    lead_to(kB1);
    sh("ip -n b1 link set eth0 address " + kMac);
    sh("ip -n A neigh replace 10.210.2.10 lladdr " + kMac + " dev kbr0 nud permanent");
  }
  /// Another device with the same addresses, as of a container that was removed and made anew.
  void plug_b1_in_again() {
    net.container("b1", "B", "kbr0", "10.210.2.10", "10.210.2.1");
    sh("ip -n b1 link set eth0 address " + kMac);
  }
};

}  // namespace

TEST_SUITE_BEGIN("kernel");

TEST_CASE("shortcut: the firewall decides about a connection, and sees no more of it") {
  Running running;
  for (const Ipv4 address : {kB1, kVip}) {
    CAPTURE(address.text());
    auto [client, error] = connect_to(address);
    REQUIRE(error == 0);
    const End server = running.b1.take();
    firewalls("-I");
    CHECK(both_ways(client, server));
    const auto [late, refused] = connect_to(address);
    CHECK(refused == EINPROGRESS);  // no answer in time
    shutdown(server.fd(), SHUT_WR);
    char byte = 0;
    CHECK(recv(client.fd(), &byte, 1, 0) == 0);
    firewalls("-D");
  }
}

TEST_CASE("shortcut: the firewall sees few datagrams of a flow, and can still end it") {
  Running running;
  running.net.serve("b1", 7001);
  sh("ip netns exec A iptables -I FORWARD -p udp --dport 7001 -m comment --comment counted");
  const Flow flow("a1", kB1.text(), 7001);
  CHECK(ask_often([&] { return flow.ask(); }, 200) ==
        std::map<std::string, int>{{"b1 10.210.1.10", 200}});
  sh("ip netns exec A iptables -nvxL FORWARD | awk '/counted/ { seen = $1 } END { exit !(seen > 0 "
     "&& seen < 100) }'");
  sh("ip netns exec B iptables -I FORWARD -p udp -j DROP");
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(10);
  while (flow.ask() != "no answer") REQUIRE(std::chrono::steady_clock::now() < deadline);
}

TEST_CASE("shortcut: one host has it where the other's kernel does not") {
  for (const std::string host : {"A", "B"}) {
    CAPTURE(host);
    Running running(host);
    const auto [direct, error] = connect_to(kB1);
    const End direct_server = running.b1.take();
    const auto [led, other_error] = connect_to(kVip);
    const End led_server = running.b1.take();
    firewalls("-I", {host});
    CHECK(both_ways(direct, direct_server));
    CHECK(both_ways(led, led_server));
  }
}

TEST_CASE("shortcut: connections outlive the agents") {
  Running running;
  const auto [direct, error] = connect_to(kB1);
  const End direct_server = running.b1.take();
  const auto [led, other_error] = connect_to(kVip);
  const End led_server = running.b1.take();
  firewalls("-I");
  running.a->restart();
  running.b->restart();
  CHECK(both_ways(direct, direct_server));
  CHECK(both_ways(led, led_server));
}

TEST_CASE("shortcut: connections go on by a tunnel that was made anew") {
  Running running;
  const auto [client, error] = connect_to(kVip);
  const End server = running.b1.take();
  firewalls("-I");
  for (const std::string host : {"A", "B"}) {
    CAPTURE(host);
    sh("ip -n " + host + " link del kvx0");
    SmallNet::tunnel(host);
    (host == "A" ? running.a : running.b)->look();
    CHECK(both_ways(client, server));
  }
}

TEST_CASE("shortcut: where it is closed, all packets pass the firewall") {
  Running running;
  auto [client, error] = connect_to(kB1, kOwnPort);
  const End server = running.b1.take();
  for (const std::string host : {"A", "B"}) in_namespace(host, [] { CHECK(Shortcut::close()); });
  CHECK(both_ways(client, server));
  firewalls("-I");
  CHECK_FALSE(both_ways(client, server));
  firewalls("-D");
  // What was known of the connection misleads none that has its port.
  client.reset();
  const auto [next, next_error] = connect_to(kVip, kOwnPort);
  CHECK(next_error == 0);
}

TEST_CASE("shortcut: a port that is used again leads to where the service is now") {
  Running running;
  Listener a2("a2");
  for (const bool here : {false, true, false}) {
    CAPTURE(here);
    lead_to(here ? kA2 : kB1);
    in_namespace("A", [&] { CHECK(forget_connections({here ? kB1 : kA2})); });
    auto [client, error] = connect_to(kVip, kOwnPort);
    REQUIRE(error == 0);
    End server = (here ? a2 : running.b1).take();
    CHECK(both_ways(client, server));
    client.reset();
    char byte = 0;
    CHECK(recv(server.fd(), &byte, 1, 0) < 0);
    CHECK(errno == ECONNRESET);
  }
}

TEST_CASE("shortcut: one port leads to a replica and to its service at once") {
  Running running;
  for (const bool direct_first : {true, false}) {
    CAPTURE(direct_first);
    auto [one, error] = connect_to(direct_first ? kB1 : kVip, kOwnPort);
    REQUIRE(error == 0);
    End one_server = running.b1.take();
    forget_all_connections();  // as after two minutes
    auto [other, other_error] = connect_to(direct_first ? kVip : kB1, kOwnPort);
    REQUIRE(other_error == 0);
    const End other_server = running.b1.take();
    CHECK(both_ways(other, other_server));
    CHECK(both_ways(one, one_server));
    one.reset();
    other.reset();
    forget_all_connections();
  }
}

TEST_CASE("shortcut: of many connections that come and go none is lost") {
  Running running;
  for (int i = 0; i < 2'000; ++i) {
    CAPTURE(i);
    auto [client, error] = connect_to(i % 2 == 0 ? kB1 : kVip);
    REQUIRE(error == 0);
    End server = running.b1.take();
    REQUIRE(both_ways(client, server, 100));
    (i % 3 == 0 ? client : server) = End(-1);  // the other end closes after it
  }
}

TEST_CASE("shortcut: who sends too much for the path is told") {
  Running running;
  const auto [client, error] = connect_to(kVip);
  REQUIRE(error == 0);
  const End server = running.b1.take();
  forget_all_connections();
  sh("ip -n A link set eth0 mtu 1400");
  CHECK(carries(client, server));
}

TEST_CASE("shortcut: who asks a container that began anew is reset") {
  Running running;
  for (const Ipv4 address : {kB1, kVip}) {
    CAPTURE(address.text());
    const auto [client, error] = connect_to(address);
    REQUIRE(error == 0);
    std::optional<End> server(running.b1.take());
    CHECK(both_ways(client, *server));
    sh("ip -n B link del vb1");
    server->reset();
    running.plug_b1_in_again();
    CHECK(send(client.fd(), "?", 1, MSG_NOSIGNAL) == 1);
    char byte = 0;
    CHECK(recv(client.fd(), &byte, 1, 0) < 0);
    CHECK(errno == ECONNRESET);
    running.b->look();
  }
}

TEST_SUITE_END();

}  // namespace kith::test::shortcut_kernel_test
