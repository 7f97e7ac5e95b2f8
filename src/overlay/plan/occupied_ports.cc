#include "overlay/plan/occupied_ports.h"

#include <algorithm>

namespace kith {
namespace {

bool covers_listener(const PortKey& key, const HostListener& listener) {
  // The IPv6 proxy's own UDP flows look like listeners, and may fall into a published range.
  constexpr uint16_t kFirstEphemeral = 32768;
  if (listener.protocol == PortProtocol::kUdp && listener.port >= kFirstEphemeral &&
      listener.address == Ipv4{0x7f000001})
    return false;
  return key.protocol == listener.protocol && key.port <= listener.port &&
         listener.port <= key.last();
}

bool is_never_published(const Ruleset& rules, Ipv4 address) {
  return std::ranges::count(kHostResolvers, address.value) != 0 ||
         std::ranges::any_of(rules.bridges, [&](const OverlayBridge& bridge) {
           return bridge.subnet.contains(address);
         });
}

}  // namespace

std::map<HostListener, PortKey> occupied_ports(
    const Ruleset& rules, const std::set<HostListener>& listeners,
    const std::function<bool(const HostListener&)>& is_local) {
  std::map<HostListener, PortKey> out;
  for (const HostListener& listener : listeners) {
    const auto on_all = [](const HostListener& one) {
      return one.address.none() && one.address6.value_or(Ipv6Bytes{}) == Ipv6Bytes{};
    };
    const auto compare = [&](const PortKey& key, Ipv4 address, std::optional<Ipv6Bytes> address6) {
      if (!covers_listener(key, listener) || out.size() >= kMaxOccupied) return;
      const HostListener published{listener.protocol, listener.port, address, address6};
      if (on_all(published) || published == listener)
        out.emplace(listener, key);
      else if (on_all(listener) && !rules.floating.contains(address) && is_local(published))
        out.emplace(published, key);
    };
    if (listener.address6) {
      for (const Ipv6Port& port : rules.ports6) compare(port.to, {}, port.address);
    } else if (!is_never_published(rules, listener.address)) {
      for (const auto& [key, target] : rules.ports)
        if (!kProxyTargets.contains(key.address)) compare(key, key.address, std::nullopt);
    }
  }
  return out;
}

}  // namespace kith
