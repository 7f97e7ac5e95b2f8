#include "overlay/vxlan/path_driver.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "io/handover.h"

namespace kith {

PathDriver::PathDriver(Loop& loop, Rng rng)
    : loop_(loop),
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
                            probe_.received(local, *address, datagram, read_now().mono, sends);
                            carry_out(sends);
                          });
}

void PathDriver::set(PathPlan plan) {
  std::erase_if(sockets_, [&](const auto& one) { return !plan.sites.contains(one.first); });
  sites_ = plan.sites;
  probe_.set_sites(std::move(plan.sites));
  probe_.set_peers(std::move(plan.peers), read_now().mono);
  open_all();
  advance();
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
  probe_.advance(read_now().mono, sends);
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
  const Instant next = probe_.next_deadline();
  if (next == kNever)
    timer_.stop();
  else
    timer_.start(std::max(Duration::zero(), next - read_now().mono));
}

}  // namespace kith
