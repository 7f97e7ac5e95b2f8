#include "overlay/nat/udp_handover.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace kith {

std::set<PortKey> released_udp_ports(const Ruleset& before, const Ruleset& after) {
  std::set<PortKey> out;
  for (const auto& [key, target] : before.ports)
    if (key.protocol == PortProtocol::kUdp && !after.ports.contains(key)) out.insert(key);
  for (const auto& [listener, key] : after.occupied)
    if (key.protocol == PortProtocol::kUdp && !listener.address6 && before.ports.contains(key) &&
        !before.occupied.contains(listener))
      out.insert({key.protocol, listener.port, 1, listener.address});
  return out;
}

void UdpHandovers::watch(const PortKey& port, Instant now) {
  if (ports_.size() < kMaxPorts || ports_.contains(port))
    ports_.insert_or_assign(port, Watched{now + kPatience});
}

std::set<PortKey> UdpHandovers::poll(const std::map<HostListener, uint32_t>& listeners,
                                     Instant now) {
  constexpr unsigned kLastPoll = 16;
  std::set<PortKey> out;
  for (auto& [key, watched] : ports_) {
    auto before = std::exchange(watched.polls, {});
    for (auto at = listeners.lower_bound({key.protocol, key.port});
         at != listeners.end() && at->first.protocol == key.protocol &&
         at->first.port <= key.last();
         ++at) {
      const uint16_t port = at->first.port;
      watched.until = now + kPatience;
      const unsigned polls = watched.polls[port] = std::min(before[port], kLastPoll) + 1;
      if (polls > 1 && std::has_single_bit(polls)) out.insert({key.protocol, port, 1, key.address});
    }
  }
  std::erase_if(ports_, [&](const auto& one) { return one.second.until <= now; });
  return out;
}

}  // namespace kith
