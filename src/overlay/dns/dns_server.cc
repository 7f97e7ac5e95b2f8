#include "overlay/dns/dns_server.h"

#include <sys/random.h>
#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <utility>

namespace kith {
namespace {

constexpr Duration kConnectUpstream = std::chrono::seconds(2);
constexpr size_t kMaxResolvConf = 64 * 1024;

/// From the kernel: a resolver's reply is believed for matching it.
uint16_t draw_dns_id() {
  uint16_t id = 0;
  while (::getrandom(&id, sizeof id, 0) != static_cast<ssize_t>(sizeof id)) {
  }
  return id;
}

Bytes with_length(const Bytes& message) {
  Bytes out(2 + message.size());
  out[0] = static_cast<uint8_t>(message.size() >> 8);
  out[1] = static_cast<uint8_t>(message.size());
  std::copy(message.begin(), message.end(), out.begin() + 2);
  return out;
}

}  // namespace

std::string dns_socket_name(const Endpoint& at, bool tcp) {
  const std::string port = at.port == kDnsPort ? "" : "-" + std::to_string(at.port);
  return "dns-" + at.host + port + (tcp ? "-tcp" : "-udp");
}

bool take_dns_messages(Bytes& unread, size_t most, std::vector<Bytes>& out) {
  size_t at = 0;
  bool fits = true;
  while (unread.size() - at >= 2) {
    const size_t length = size_t{unread[at]} << 8 | unread[at + 1];
    fits = length <= most;
    if (!fits || unread.size() - at - 2 < length) break;
    const auto begin = unread.begin() + static_cast<ptrdiff_t>(at + 2);
    out.emplace_back(begin, begin + static_cast<ptrdiff_t>(length));
    at += 2 + length;
  }
  unread.erase(unread.begin(), unread.begin() + static_cast<ptrdiff_t>(at));
  return fits;
}

DnsServer::DnsServer(Loop& loop, const DnsZone& zone, Rng rng, Options options)
    : loop_(loop),
      responder_(zone, rng, draw_dns_id),
      options_(std::move(options)),
      timer_(loop,
             [this] {
               armed_ = kNever;
               responder_.advance(read_now().mono, effects_);
               carry_out();
             }),
      tidying_(loop, [this] { tidy(); }),
      retry_(loop, [this] { serve_wanted(); }) {}

DnsServer::~DnsServer() = default;

// --- Where it answers --------------------------------------------------------------------------

Endpoint DnsServer::endpoint(Ipv4 address, bool tcp) const {
  return {address.text(), tcp && options_.tcp_port != 0 ? options_.tcp_port : options_.port};
}

std::string DnsServer::socket_name(Ipv4 address, bool tcp) const {
  return dns_socket_name(endpoint(address, tcp), tcp);
}

Result<BoundSocket> DnsServer::socket_at(Ipv4 address, bool tcp) {
  const Endpoint at = endpoint(address, tcp);
  for (BoundSocket& one : options_.inherited)
    if (one.fd() >= 0 && one.is_tcp() == tcp && one.address() == at) return std::move(one);
  return BoundSocket::bind(at, tcp);
}

Result<DnsServer::Bound> DnsServer::bind(Ipv4 address) {
  Bound out;
  for (const bool tcp : {false, true}) {
    auto socket = socket_at(address, tcp);
    if (!socket) return fail(socket.error());
    (tcp ? out.tcp : out.udp) = std::move(*socket);
  }
  keep_socket(socket_name(address, false), out.udp.fd());
  keep_socket(socket_name(address, true), out.tcp.fd());
  return out;
}

Result<DnsServer::Site> DnsServer::open(Ipv4 address, Bound bound) {
  const std::array descriptors = {bound.udp.fd(), bound.tcp.fd()};
  auto udp = UdpSocket::adopt(loop_, bound.udp.release(),
                              [this, address](const Endpoint& from, ByteView bytes) {
                                ask({address.value, from, false}, bytes);
                              });
  if (!udp) return fail(udp.error());
  auto tcp = Listener::adopt(loop_, bound.tcp.release(),
                             [this](ByteStream stream) { accept(std::move(stream)); });
  if (!tcp) return fail(tcp.error());
  return Site{std::move(*udp), std::move(*tcp), descriptors};
}

void DnsServer::serve(std::set<Ipv4> addresses, bool known) {
  wanted_ = std::move(addresses);
  known_ = known;
  const auto keep = [this](auto& sites) {
    std::erase_if(sites, [this](const auto& site) {
      if (wanted_.contains(site.first)) return false;
      for (const bool tcp : {false, true}) forget_socket(socket_name(site.first, tcp));
      return true;
    });
  };
  keep(bound_);
  keep(sites_);
  serve_wanted();
}

void DnsServer::serve_wanted() {
  faults_.clear();
  for (const Ipv4 address : wanted_) {
    if (sites_.contains(address) || bound_.contains(address)) continue;
    if (sites_.size() + bound_.size() >= kMaxSites) {
      faults_[address] =
          address.text() + ": it would be more than " + std::to_string(kMaxSites) + " addresses";
      continue;
    }
    if (auto bound = bind(address))
      bound_.emplace(address, std::move(*bound));
    else
      faults_[address] = bound.error().message;
  }
  if (known_) {
    for (auto& [address, bound] : std::exchange(bound_, {})) {
      if (auto site = open(address, std::move(bound)))
        sites_.emplace(address, std::move(*site));
      else
        faults_[address] = site.error().message;
    }
    options_.inherited.clear();
  }
  if (faults_.empty())
    retry_.stop();
  else
    retry_.start(kRetry);
}

std::vector<Ipv4> DnsServer::addresses() const {
  std::vector<Ipv4> out;
  for (const auto& [address, site] : sites_) out.push_back(address);
  return out;
}

void DnsServer::add_sockets(std::vector<int>& out) const {
  for (const auto& [address, site] : sites_)
    out.insert(out.end(), site.descriptors.begin(), site.descriptors.end());
}

uint64_t DnsServer::unsent() const {
  uint64_t out = 0;
  for (const auto& [address, site] : sites_) out += site.udp.dropped();
  return out;
}

// --- Who asks ----------------------------------------------------------------------------------

void DnsServer::ask(const DnsClient& from, ByteView query) {
  const Instant now = read_now().mono;
  look_at_resolvers(now);
  responder_.query(from, query, now, effects_);
  carry_out();
}

void DnsServer::accept(ByteStream stream) {
  if (connections_.size() >= kMaxConnections)
    connections_.erase(std::min_element(
        connections_.begin(), connections_.end(),
        [](const auto& a, const auto& b) { return a.second.heard < b.second.heard; }));
  const uint64_t number = next_connection_++;
  Connection& connection = connections_[number];
  connection.peer = stream.peer();
  connection.stream = std::move(stream);
  connection.heard = read_now().mono;
  const auto gone = [this, number] { connections_.erase(number); };
  connection.stream.start({.on_data = [this, number](ByteView bytes) { heard(number, bytes); },
                           .on_end = gone,
                           .on_close = [gone](const Error&) { gone(); },
                           .on_drain = {}});
  if (!tidying_.active()) tidying_.start_repeating(kIdle / 2);
}

void DnsServer::heard(uint64_t number, ByteView bytes) {
  Connection& connection = connections_.at(number);
  connection.heard = read_now().mono;
  connection.unread.insert(connection.unread.end(), bytes.begin(), bytes.end());
  std::vector<Bytes> queries;
  const bool fits = take_dns_messages(connection.unread, kMaxDnsQuery, queries);
  const Endpoint peer = connection.peer;
  for (const Bytes& query : queries) ask({number, peer, true}, query);
  if (!fits) connections_.erase(number);
}

/// Connections on which nothing was asked for a while.
void DnsServer::tidy() {
  const Instant before = read_now().mono - kIdle;
  std::erase_if(connections_, [&](const auto& one) { return one.second.heard < before; });
  if (connections_.empty()) tidying_.stop();
}

// --- What comes of it --------------------------------------------------------------------------

void DnsServer::carry_out() {
  if (carrying_out_) return;  // the loop below sees to it
  carrying_out_ = true;
  while (!effects_.answers.empty() || !effects_.attempts.empty() || !effects_.closed.empty()) {
    DnsEffects todo = std::exchange(effects_, {});
    for (const DnsSend& one : todo.answers) answer(one);
    for (DnsAttempt& one : todo.attempts) attempt(one);
    for (const uint64_t number : todo.closed) upstreams_.erase(number);
  }
  carrying_out_ = false;
  arm();
}

void DnsServer::answer(const DnsSend& answer) {
  if (!answer.to.tcp) {
    const auto site = sites_.find(Ipv4{static_cast<uint32_t>(answer.to.socket)});
    if (site != sites_.end()) site->second.udp.send(answer.to.from, answer.bytes);
    return;
  }
  const auto at = connections_.find(answer.to.socket);
  if (at == connections_.end()) return;
  // Who asks and does not read is not waited for.
  if (!at->second.stream.write(with_length(answer.bytes))) connections_.erase(at);
}

void DnsServer::arm() {
  const Instant next = responder_.next_deadline();
  if (next == armed_) return;
  armed_ = next;
  if (next == kNever)
    timer_.stop();
  else
    timer_.start(next - read_now().mono);
}

// --- The host's resolvers ----------------------------------------------------------------------

void DnsServer::forward_to(std::vector<std::string> servers) {
  configured_ = std::move(servers);
  resolv_conf_stamp_ = "outdated";
  next_look_ = Instant::min();
}

void DnsServer::look_at_resolvers(Instant now) {
  if (now < next_look_) return;
  next_look_ = now + kLookAtResolvers;
  struct stat info {};
  std::string stamp;
  if (::stat(options_.resolv_conf.c_str(), &info) == 0)
    stamp = std::to_string(info.st_ino) + " " + std::to_string(info.st_size) + " " +
            std::to_string(info.st_mtim.tv_sec) + "." + std::to_string(info.st_mtim.tv_nsec);
  for (const auto& [address, site] : sites_) stamp += " " + address.text();
  if (stamp == resolv_conf_stamp_) return;
  resolv_conf_stamp_ = stamp;
  std::ifstream file(options_.resolv_conf);
  std::string text(kMaxResolvConf, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<size_t>(file.gcount()));
  if (!configured_.empty()) text.clear();
  for (const std::string& server : configured_) text += "nameserver " + server + "\n";
  std::set<std::string> ourselves;
  for (const auto& [address, site] : sites_) ourselves.insert(address.text());
  auto resolvers = read_resolv_conf(text, ourselves);
  for (Endpoint& one : resolvers) one.port = options_.resolver_port;
  responder_.set_resolvers(std::move(resolvers));
}

void DnsServer::attempt(DnsAttempt& attempt) {
  if (attempt.tcp)
    attempt_by_tcp(attempt);
  else
    attempt_by_udp(attempt);
}

void DnsServer::attempt_by_udp(const DnsAttempt& attempt) {
  const bool v6 = attempt.to.host.find(':') != std::string::npos;
  auto socket =
      UdpSocket::open(loop_, {v6 ? "::" : "0.0.0.0", 0},
                      [this, number = attempt.number](const Endpoint& from, ByteView bytes) {
                        upstream_heard(number, from, bytes);
                      });
  if (!socket) return upstream_failed(attempt.number);
  Upstream& upstream = upstreams_[attempt.number];
  upstream.udp.emplace(std::move(*socket));
  upstream.udp->send(attempt.to, attempt.bytes);
  if (upstream.udp->dropped() > 0) upstream_failed(attempt.number);
}

void DnsServer::attempt_by_tcp(DnsAttempt& attempt) {
  const uint64_t number = attempt.number;
  Upstream& upstream = upstreams_[number];
  const auto connected = [this, number, to = attempt.to,
                          bytes = with_length(attempt.bytes)](Result<ByteStream> stream) {
    const auto at = upstreams_.find(number);
    if (at == upstreams_.end()) return;
    if (!stream) return upstream_failed(number);
    at->second.tcp = std::move(*stream);
    at->second.tcp.start({.on_data =
                              [this, number, to](ByteView piece) {
                                Upstream& mine = upstreams_.at(number);
                                mine.unread.insert(mine.unread.end(), piece.begin(), piece.end());
                                std::vector<Bytes> replies;
                                (void)take_dns_messages(mine.unread, kMaxDnsTcp, replies);
                                if (!replies.empty()) upstream_heard(number, to, replies.front());
                              },
                          .on_end = [this, number] { upstream_failed(number); },
                          .on_close = [this, number](const Error&) { upstream_failed(number); },
                          .on_drain = {}});
    at->second.tcp.write(bytes);
  };
  upstream.connecting = connect(loop_, StreamAddress::at(attempt.to), kConnectUpstream, connected);
}

void DnsServer::upstream_heard(uint64_t attempt, const Endpoint& from, ByteView bytes) {
  responder_.replied(attempt, from, bytes, read_now().mono, effects_);
  carry_out();
}

void DnsServer::upstream_failed(uint64_t attempt) {
  responder_.failed(attempt, read_now().mono, effects_);
  carry_out();
}

}  // namespace kith
