#include "overlay/vxlan/path_driver.h"

#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/ip_icmp.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <utility>

#include "io/handover.h"

namespace kith {

namespace {

/// An echo request with the identifier "kt", and its checksum (RFC 792).
constexpr std::array<uint8_t, 8> kEchoRequest = {ICMP_ECHO, 0, 0x8c, 0x8b, 'k', 't', 0, 0};

}  // namespace

PathDriver::PathDriver(Loop& loop, Rng rng, OnChange on_change)
    : loop_(loop),
      on_change_(std::move(on_change)),
      probe_(rng),
      timer_(loop, [this] { advance(); }),
      retry_(loop, [this] { open_all(); }) {}

Result<UdpSocket> PathDriver::open(Ipv4 local) {
  auto socket = BoundSocket::bind({local.text(), kPathPort}, false);
  if (!socket) return fail(socket.error());
  // Never in fragments, and whatever the kernel believes to know of the path.
  const int probe = IP_PMTUDISC_PROBE;
  ::setsockopt(socket->fd(), IPPROTO_IP, IP_MTU_DISCOVER, &probe, sizeof probe);
  return UdpSocket::adopt(loop_, socket->release(),
                          [this, local](const Endpoint& from, ByteView datagram) {
                            const auto address = Ipv4::parse(from.host);
                            if (!address || from.port != kPathPort) return;
                            std::vector<PathProbe::Send> sends;
                            const Instant now = read_now().mono;
                            if (PathProbe::is_answer(datagram)) hosts_.answered(*address, now);
                            probe_.received(local, *address, datagram, now, sends);
                            report();
                            carry_out(sends);
                          });
}

void PathDriver::set(PathPlan plan) {
  std::erase_if(sockets_, [&](const auto& one) { return !plan.sites.contains(one.first); });
  sites_ = plan.sites;
  probe_.set_sites(std::move(plan.sites));
  const Instant now = read_now().mono;
  std::set<NodeId> nodes;
  std::set<Ipv4> bridges;
  peers_.clear();
  for (const PathPeer& peer : plan.peers) {
    peers_.emplace(peer.remote, peer);
    // A host's first path decides whether it is silent, so a broken tunnel stops no plain traffic.
    if (nodes.insert(peer.node).second) bridges.insert(peer.remote);
  }
  probe_.set_peers(std::move(plan.peers), now);
  hosts_.set_targets(bridges, now);
  containers_.set_targets(plan.containers, now);
  stand_ins_ = std::move(plan.stand_ins);
  if (plan.containers.empty()) {
    icmp_watch_.reset();
    icmp_ = BoundSocket();
  }
  open_all();
  timer_.start(Duration::zero());
}

void PathDriver::retest() {
  probe_.retest(std::nullopt, read_now().mono);
  timer_.start(Duration::zero());
}

void PathDriver::ping(Ipv4 address) {
  if (const auto at = stand_ins_.find(address); at != stand_ins_.end()) address = at->second;
  if (icmp_.fd() < 0) {
    icmp_ = BoundSocket(::socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_ICMP));
    if (icmp_.fd() < 0) return;
    icmp_watch_.emplace(loop_, icmp_.fd(), [this] { read_pings(); });
  }
  const sockaddr_in to{AF_INET, 0, {htonl(address.value)}, {}};
  (void)::sendto(icmp_.fd(), kEchoRequest.data(), kEchoRequest.size(), 0,
                 reinterpret_cast<const sockaddr*>(&to), sizeof to);
}

void PathDriver::read_pings() {
  struct {
    iphdr ip;
    icmphdr icmp;
  } packet{};
  // Bounded, because the socket also gets every ping that others send to this host.
  for (size_t i = 0; i < EchoProbe::kMaxTargets; ++i) {
    const ssize_t size = ::recv(icmp_.fd(), &packet, sizeof packet, 0);
    if (size < 0) break;
    if (size != sizeof packet || packet.ip.ihl != 5 || packet.icmp.type != ICMP_ECHOREPLY) continue;
    const Ipv4 from{ntohl(packet.ip.saddr)};
    containers_.answered(from, read_now().mono);
    for (const auto& [container, bridge] : stand_ins_)
      if (bridge == from) containers_.answered(container, read_now().mono);
  }
  report();
}

void PathDriver::report() {
  Reachability found{{}, containers_.answering(), containers_.silent()};
  for (const Ipv4 bridge : hosts_.silent()) found.silent.insert(peers_.at(bridge).node);
  if (found == reported_) return;
  // A path that has recovered must not be shown as faulty until its next round.
  for (const auto& [bridge, peer] : peers_)
    if (reported_.silent.contains(peer.node) && !found.silent.contains(peer.node))
      probe_.retest(bridge, read_now().mono);
  reported_ = std::move(found);
  on_change_(reported_);
}

void PathDriver::open_all() {
  unheard_.clear();
  for (const auto& [local, subnet] : sites_) {
    if (sockets_.contains(local)) continue;
    if (auto socket = open(local))
      sockets_.emplace(local, std::move(*socket));
    else
      unheard_[local] = socket.error().message;
  }
  if (!unheard_.empty()) retry_.start(kRetry);
}

std::vector<PathState> PathDriver::states() const {
  return probe_.states(read_now().mono);
}

void PathDriver::advance() {
  std::vector<PathProbe::Send> sends;
  const Instant now = read_now().mono;
  probe_.advance(now, sends);
  for (const Ipv4 bridge : hosts_.advance(now)) {
    const Ipv4 local = peers_.at(bridge).local;
    if (!sockets_.contains(local)) hosts_.answered(bridge, now);  // the fault is this host's
    sends.push_back({local, bridge, PathProbe::heartbeat(), true});
  }
  for (const Ipv4 container : containers_.advance(now)) ping(container);
  report();
  carry_out(sends);
}

void PathDriver::carry_out(std::vector<PathProbe::Send>& sends) {
  for (const PathProbe::Send& one : sends) {
    const auto at = sockets_.find(one.from);
    if (at == sockets_.end()) continue;
    const Endpoint to{one.to.text(), kPathPort};
    if (one.summed)
      at->second.send(to, one.datagram);
    else
      at->second.send_unsummed(to, one.datagram);
  }
  const Instant next =
      std::min({probe_.next_deadline(), hosts_.next_deadline(), containers_.next_deadline()});
  if (next == kNever)
    timer_.stop();
  else
    timer_.start(std::max(Duration::zero(), next - read_now().mono));
}

}  // namespace kith
