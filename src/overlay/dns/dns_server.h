#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ipv4.h"
#include "io/handover.h"
#include "io/loop.h"
#include "io/stream.h"
#include "io/timer.h"
#include "io/udp.h"
#include "overlay/dns/dns_responder.h"

namespace kith {

/// Answers DNS by UDP and TCP at the resolver addresses of this host.
class DnsServer {
 public:
  static constexpr size_t kMaxSites = 256;
  static constexpr size_t kMaxConnections = 128;  ///< beyond, the one idle for longest goes
  static constexpr Duration kIdle = std::chrono::seconds(10);
  static constexpr Duration kLookAtResolvers = std::chrono::seconds(2);
  static constexpr Duration kRetry = std::chrono::seconds(5);  ///< of an address that another has

  struct Options {
    uint16_t port = kDnsPort;
    std::string resolv_conf = "/etc/resolv.conf";
    uint16_t resolver_port = kDnsPort;     ///< of the host's resolvers
    std::vector<BoundSocket> inherited{};  ///< of the process before; those not of use are closed
    uint16_t tcp_port = 0;                 ///< 0: the same as `port`
  };

  /// `zone` must outlive it.
  DnsServer(Loop& loop, const DnsZone& zone, Rng rng, Options options);
  ~DnsServer();
  DnsServer(const DnsServer&) = delete;
  DnsServer& operator=(const DnsServer&) = delete;

  /// Answers at these addresses, and at no others. They need not be on this host yet. If not
  /// `known`, what is asked waits until it is. What cannot be had is tried again, and in `faults`.
  void serve(std::set<Ipv4> addresses, bool known = true);
  /// Forwards to these servers instead of those in resolv.conf, unless there are none.
  void forward_to(std::vector<std::string> servers);

  [[nodiscard]] const std::map<Ipv4, std::string>& faults() const { return faults_; }
  [[nodiscard]] std::vector<Ipv4> addresses() const;
  /// Adds the descriptors of the sockets at which it answers.
  void add_sockets(std::vector<int>& out) const;
  [[nodiscard]] const DnsResponder& responder() const { return responder_; }
  [[nodiscard]] uint64_t unsent() const;

 private:
  struct Bound {
    BoundSocket udp;
    BoundSocket tcp;
  };
  struct Site {
    UdpSocket udp;
    Listener tcp;
    std::array<int, 2> descriptors;
  };
  struct Connection {
    ByteStream stream;
    Endpoint peer;
    Bytes unread;
    Instant heard;
  };
  struct Upstream {
    std::optional<UdpSocket> udp;
    Connecting connecting;
    ByteStream tcp;
    Bytes unread;
  };

  [[nodiscard]] Endpoint endpoint(Ipv4 address, bool tcp) const;
  [[nodiscard]] std::string socket_name(Ipv4 address, bool tcp) const;
  void serve_wanted();
  [[nodiscard]] Result<Bound> bind(Ipv4 address);
  [[nodiscard]] Result<Site> open(Ipv4 address, Bound bound);
  [[nodiscard]] Result<BoundSocket> socket_at(Ipv4 address, bool tcp);
  void accept(ByteStream stream);
  void heard(uint64_t connection, ByteView bytes);
  void ask(const DnsClient& from, ByteView query);
  void carry_out();
  void answer(const DnsSend& answer);
  void attempt(DnsAttempt& attempt);
  void attempt_by_udp(const DnsAttempt& attempt);
  void attempt_by_tcp(DnsAttempt& attempt);
  void upstream_heard(uint64_t attempt, const Endpoint& from, ByteView bytes);
  void upstream_failed(uint64_t attempt);
  void look_at_resolvers(Instant now);
  void arm();
  void tidy();

  Loop& loop_;
  DnsResponder responder_;
  Options options_;
  std::set<Ipv4> wanted_;
  bool known_ = false;
  std::map<Ipv4, Bound> bound_;  ///< not read yet
  std::map<Ipv4, Site> sites_;
  std::map<Ipv4, std::string> faults_;
  std::map<uint64_t, Connection> connections_;
  std::map<uint64_t, Upstream> upstreams_;
  uint64_t next_connection_ = 1;
  DnsEffects effects_;
  bool carrying_out_ = false;
  Timer timer_;
  Timer tidying_;
  Timer retry_;
  Instant armed_ = kNever;
  Instant next_look_ = Instant::min();
  std::string resolv_conf_stamp_;
  std::vector<std::string> configured_;
};

/// The name under which the service manager keeps a DNS socket.
[[nodiscard]] std::string dns_socket_name(const Endpoint& at, bool tcp);

/// Cuts the messages that are whole off the front of what came by TCP, each after its length.
/// False: one is longer than `most`.
[[nodiscard]] bool take_dns_messages(Bytes& unread, size_t most, std::vector<Bytes>& out);

}  // namespace kith
