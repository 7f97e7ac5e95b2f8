#include "overlay/dns/dns_server.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <fstream>

#include <doctest/doctest.h>

#include "dns_fixture.h"

using namespace kith;
using namespace kith::dns_fixture;
using namespace std::chrono_literals;

namespace {

constexpr Duration kPatience = 20s;

class Folder {
 public:
  Folder() {
    char name[] = "/tmp/kith-dns-XXXXXX";
    REQUIRE(mkdtemp(name) != nullptr);
    path_ = name;
  }
  ~Folder() { std::filesystem::remove_all(path_); }
  Folder(const Folder&) = delete;
  Folder& operator=(const Folder&) = delete;
  [[nodiscard]] std::string path(const std::string& file) const { return path_ + "/" + file; }
  void write(const std::string& file, const std::string& text) const {
    std::ofstream(path(file)) << text;
  }

 private:
  std::string path_;
};

/// A port that nobody has: drawn by the kernel.
uint16_t free_port(Loop& loop) {
  return UdpSocket::open(loop, {"127.0.0.1", 0}, [](const Endpoint&, ByteView) {})->local().port;
}

/// Serves at 127.0.0.2; whoever is in 127.0.0.0/8 is on the network.
struct Served {
  Loop loop;
  Folder folder;
  DnsZone zone;
  uint16_t port;
  uint16_t resolver_port;
  std::unique_ptr<DnsServer> server;

  explicit Served(int tasks = 3) : port(free_port(loop)), resolver_port(free_port(loop)) {
    zone.put(DnsNetwork{"n", "app", Ipv4Prefix{ip("127.0.0.0"), 8}, false});
    zone.put(DnsService{"web", {{"n", {}, {}}}});
    for (int i = 1; i <= tasks; ++i)
      zone.put(DnsContainer{"t" + std::to_string(i),
                            "web." + std::to_string(i),
                            "web",
                            std::to_string(i),
                            {},
                            DnsState::kServing,
                            {{"n", ip("127.1.1." + std::to_string(i)), {}}}});
    start();
  }
  void start(std::vector<BoundSocket> inherited = {}) {
    server = std::make_unique<DnsServer>(
        loop, zone, Rng(1),
        DnsServer::Options{port, folder.path("resolv.conf"), resolver_port, std::move(inherited)});
    server->serve({ip("127.0.0.2")});
    REQUIRE(server->faults().empty());
  }
  [[nodiscard]] Endpoint at() const { return {"127.0.0.2", port}; }
};

struct UdpClient {
  Loop& loop;
  std::vector<Bytes> heard;
  UdpSocket socket;
  explicit UdpClient(Loop& owner)
      : loop(owner),
        socket(std::move(
            *UdpSocket::open(owner, {"127.0.0.1", 0}, [this](const Endpoint&, ByteView bytes) {
              heard.emplace_back(bytes.begin(), bytes.end());
            }))) {}
  Bytes ask(const Endpoint& to, const Bytes& query) {
    const size_t before = heard.size();
    socket.send(to, query);
    REQUIRE(loop.run_until([&] { return heard.size() > before; }, kPatience));
    return heard.back();
  }
};

struct TcpClient {
  Loop& loop;
  ByteStream stream;
  Connecting connecting;
  Bytes unread;
  std::vector<Bytes> heard;
  bool over = false;

  TcpClient(Loop& owner, const Endpoint& to) : loop(owner) {
    connecting = connect(loop, StreamAddress::at(to), kPatience, [this](Result<ByteStream> opened) {
      REQUIRE(opened);
      stream = std::move(*opened);
    });
    REQUIRE(loop.run_until([&] { return bool(stream); }, kPatience));
    stream.start({.on_data =
                      [this](ByteView bytes) {
                        unread.insert(unread.end(), bytes.begin(), bytes.end());
                        REQUIRE(take_dns_messages(unread, kMaxDnsTcp, heard));
                      },
                  .on_end = [this] { over = true; },
                  .on_close = [this](const Error&) { over = true; },
                  .on_drain = {}});
  }
  void send(const Bytes& query) {
    Bytes out;
    append16(out, static_cast<unsigned>(query.size()));
    out.insert(out.end(), query.begin(), query.end());
    stream.write(std::move(out));
  }
};

/// A resolver that others forward to: answers with 192.0.2.<its number of questions so far>.
struct FakeResolver {
  int by_udp = 0;
  int by_tcp = 0;
  bool silent = false;
  bool cuts = false;
  UdpSocket udp;
  Listener tcp;
  std::vector<std::unique_ptr<ByteStream>> streams;

  static Bytes reply(ByteView query, unsigned flags, int number) {
    Bytes out(query.begin(), query.end());
    out[2] = static_cast<uint8_t>(flags >> 8);
    out[3] = static_cast<uint8_t>(flags);
    if ((flags & 0x200) != 0) return out;
    out[7] = 1;
    append_record(out, dns_type::kA, 60, std::string("\xc0\0\2", 3) + static_cast<char>(number));
    return out;
  }
  FakeResolver(Loop& loop, const std::string& host, uint16_t port)
      : udp(std::move(*UdpSocket::open(loop, {host, port},
                                       [this](const Endpoint& from, ByteView query) {
                                         ++by_udp;
                                         if (!silent)
                                           udp.send(from,
                                                    reply(query, cuts ? 0x8380 : 0x8180, by_udp));
                                       }))),
        tcp(std::move(
            *Listener::open(loop, StreamAddress::at({host, port}), {}, [this](ByteStream opened) {
              streams.push_back(std::make_unique<ByteStream>(std::move(opened)));
              ByteStream* stream = streams.back().get();
              StreamHandlers handlers;
              handlers.on_data = [this, stream](ByteView bytes) {
                ++by_tcp;
                const Bytes out = reply(bytes.subspan(2), 0x8180, 100 + by_tcp);
                Bytes framed;
                append16(framed, static_cast<unsigned>(out.size()));
                framed.insert(framed.end(), out.begin(), out.end());
                // In two pieces: TCP keeps no bounds.
                stream->write(Bytes(framed.begin(), framed.begin() + 5));
                stream->write(Bytes(framed.begin() + 5, framed.end()));
              };
              stream->start(std::move(handlers));
            }))) {}
};

}  // namespace

TEST_CASE("dns server: answers by UDP and, what does not fit, by TCP") {
  Served served(60);
  UdpClient udp(served.loop);
  const Bytes cut = udp.ask(served.at(), question("web", dns_type::kA));
  CHECK(is_truncated(cut));
  TcpClient tcp(served.loop, served.at());
  tcp.send(question("web", dns_type::kA));
  tcp.send(question("2.web", dns_type::kA));
  REQUIRE(served.loop.run_until([&] { return tcp.heard.size() == 2; }, kPatience));
  CHECK(addresses_of(tcp.heard[0]).size() == 60);
  CHECK(addresses_of(tcp.heard[1]) == std::vector<std::string>{"127.1.1.2"});
}

TEST_CASE("dns server: a message by TCP that is too long ends the connection, pieces do not") {
  Served served;
  TcpClient slow(served.loop, served.at());
  const Bytes query = question("web", dns_type::kA);
  slow.stream.write(Bytes{0});
  slow.stream.write(Bytes{static_cast<uint8_t>(query.size()), query[0]});
  slow.stream.write(Bytes(query.begin() + 1, query.end()));
  REQUIRE(served.loop.run_until([&] { return slow.heard.size() == 1; }, kPatience));
  TcpClient loud(served.loop, served.at());
  loud.stream.write(Bytes{0xff, 0xff, 1, 2, 3});
  CHECK(served.loop.run_until([&] { return loud.over; }, kPatience));
  CHECK(!slow.over);
}

TEST_CASE("dns server: of too many connections the one idle for longest goes") {
  Served served;
  std::vector<std::unique_ptr<TcpClient>> clients;
  for (size_t i = 0; i < DnsServer::kMaxConnections; ++i) {
    clients.push_back(std::make_unique<TcpClient>(served.loop, served.at()));
    clients.back()->send(question("web", dns_type::kA));
    REQUIRE(served.loop.run_until([&] { return clients.back()->heard.size() == 1; }, kPatience));
  }
  clients[0]->send(question("web", dns_type::kA));
  REQUIRE(served.loop.run_until([&] { return clients[0]->heard.size() == 2; }, kPatience));
  TcpClient late(served.loop, served.at());
  CHECK(served.loop.run_until([&] { return clients[1]->over; }, kPatience));
  CHECK(!clients[0]->over);
  late.send(question("web", dns_type::kA));
  CHECK(served.loop.run_until([&] { return late.heard.size() == 1; }, kPatience));
}

TEST_CASE("dns server: other names come from the host's resolvers, a silent one is passed over") {
  Served served;
  FakeResolver first(served.loop, "127.0.77.1", served.resolver_port);
  FakeResolver second(served.loop, "127.0.77.2", served.resolver_port);
  first.silent = true;
  served.folder.write("resolv.conf",
                      "nameserver 127.0.0.2\nnameserver 127.0.77.1\nnameserver 127.0.77.2\n");
  UdpClient client(served.loop);
  const Bytes answer = client.ask(served.at(), question("example.com", dns_type::kA));
  CHECK(addresses_of(answer) == std::vector<std::string>{"192.0.2.1"});
  CHECK(first.by_udp == 1);
  // Kept; and the one that answered is asked first now.
  CHECK(addresses_of(client.ask(served.at(), question("example.com", dns_type::kA))) ==
        std::vector<std::string>{"192.0.2.1"});
  CHECK(addresses_of(client.ask(served.at(), question("example.org", dns_type::kA))) ==
        std::vector<std::string>{"192.0.2.2"});
  CHECK(first.by_udp == 1);
  CHECK(second.by_udp == 2);
}

TEST_CASE("dns server: what a resolver cuts short is fetched by TCP") {
  Served served;
  FakeResolver resolver(served.loop, "127.0.77.3", served.resolver_port);
  resolver.cuts = true;
  served.folder.write("resolv.conf", "nameserver 127.0.77.3\n");
  UdpClient client(served.loop);
  CHECK(addresses_of(client.ask(served.at(), question("example.com", dns_type::kA))) ==
        std::vector<std::string>{"192.0.2.101"});
  CHECK(resolver.by_tcp == 1);
}

TEST_CASE("dns server: nobody to ask is an answer") {
  Served served;
  UdpClient client(served.loop);
  CHECK(code_of(client.ask(served.at(), question("example.com", dns_type::kA))) == 2);
}

TEST_CASE("dns server: answers at the addresses it is told, and at no others") {
  Served served;
  UdpClient client(served.loop);
  served.server->serve({ip("127.0.0.2"), ip("127.0.0.3")});
  CHECK(code_of(client.ask({"127.0.0.3", served.port}, question("web", dns_type::kA))) == 0);
  served.server->serve({ip("127.0.0.3")});
  CHECK(served.server->addresses() == std::vector<Ipv4>{ip("127.0.0.3")});
  const auto other = UdpSocket::open(served.loop, served.at(), [](const Endpoint&, ByteView) {});
  CHECK(other.has_value());
  served.server->serve({ip("127.0.0.2"), ip("127.0.0.3")});
  REQUIRE(served.server->faults().size() == 1);
  CHECK(served.server->faults().at(ip("127.0.0.2")).find("already taken") != std::string::npos);
  // An address that is not on this host yet.
  served.server->serve({ip("198.51.100.7")});
  CHECK(served.server->faults().empty());
}

TEST_CASE(
    "dns server: what is asked while no agent runs is answered by the next, from kept sockets") {
  Folder folder;
  const std::string path = folder.path("notify");
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  std::memcpy(name.sun_path, path.c_str(), path.size());
  const int keeper = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  REQUIRE(::bind(keeper, reinterpret_cast<const sockaddr*>(&name), sizeof name) == 0);
  ::setenv("NOTIFY_SOCKET", path.c_str(), 1);

  Served served;
  std::vector<BoundSocket> kept;
  for (int i = 0; i < 2; ++i) {
    char text[256];
    iovec data{text, sizeof text};
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))];
    msghdr message{};
    message.msg_iov = &data;
    message.msg_iovlen = 1;
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    const ssize_t size = ::recvmsg(keeper, &message, MSG_DONTWAIT);
    REQUIRE(size > 0);
    CHECK(std::string(text, static_cast<size_t>(size)) == "FDSTORE=1\nFDNAME=dns-127.0.0.2-" +
                                                              std::to_string(served.port) +
                                                              (i == 0 ? "-udp" : "-tcp"));
    int fd = -1;
    REQUIRE(CMSG_FIRSTHDR(&message) != nullptr);
    std::memcpy(&fd, CMSG_DATA(CMSG_FIRSTHDR(&message)), sizeof fd);
    kept.emplace_back(fd);
  }
  ::unsetenv("NOTIFY_SOCKET");
  ::close(keeper);

  served.server.reset();
  UdpClient client(served.loop);
  client.socket.send(served.at(), question("1.web", dns_type::kA));
  CHECK(!served.loop.run_until([&] { return !client.heard.empty(); }, 20ms));
  served.start(std::move(kept));
  REQUIRE(served.loop.run_until([&] { return !client.heard.empty(); }, kPatience));
  CHECK(addresses_of(client.heard[0]) == std::vector<std::string>{"127.1.1.1"});
}

TEST_CASE("dns server: what is asked before the names are known waits for them") {
  Served served;
  served.server.reset();
  served.server = std::make_unique<DnsServer>(
      served.loop, served.zone, Rng(1),
      DnsServer::Options{served.port, served.folder.path("resolv.conf")});
  served.server->serve({ip("127.0.0.2")}, false);
  CHECK(served.server->addresses().empty());
  UdpClient udp(served.loop);
  udp.socket.send(served.at(), question("1.web", dns_type::kA));
  TcpClient tcp(served.loop, served.at());
  tcp.send(question("2.web", dns_type::kA));
  CHECK(!served.loop.run_until([&] { return !udp.heard.empty() || !tcp.heard.empty(); }, 20ms));
  served.server->serve({ip("127.0.0.2")}, true);
  REQUIRE(
      served.loop.run_until([&] { return !udp.heard.empty() && !tcp.heard.empty(); }, kPatience));
  CHECK(addresses_of(udp.heard[0]) == std::vector<std::string>{"127.1.1.1"});
  CHECK(addresses_of(tcp.heard[0]) == std::vector<std::string>{"127.1.1.2"});
}

TEST_CASE("handover: sockets are inherited by the process they are meant for, once") {
  ::setenv("LISTEN_PID", std::to_string(::getpid() + 1).c_str(), 1);
  ::setenv("LISTEN_FDS", "2", 1);
  CHECK(inherited_sockets().empty());
  CHECK(::getenv("LISTEN_FDS") == nullptr);
}
