#include "overlay/plan/wireguard_peers.h"

#include <algorithm>
#include <iterator>
#include <map>

namespace kith {

std::vector<WireguardChange> wireguard_changes(const std::vector<WireguardPeer>& there,
                                               const std::vector<WireguardPeer>& wanted,
                                               bool prune) {
  std::map<WireguardKey, const WireguardPeer*> left;
  for (const WireguardPeer& peer : there) left[peer.key] = &peer;
  std::set<Ipv4> routed;
  for (const WireguardPeer& peer : wanted)
    routed.insert(peer.addresses.begin(), peer.addresses.end());

  std::vector<WireguardChange> out;
  for (const WireguardPeer& peer : wanted) {
    const auto found = left.extract(peer.key);
    const WireguardPeer* old = found ? found.mapped() : nullptr;
    if (old != nullptr && peer.reset && old->received == peer.received) {
      out.push_back({peer.key, true});
      old = nullptr;
    }
    WireguardChange change{peer.key};
    if (old == nullptr || old->endpoint.none()) change.endpoint = peer.endpoint;
    if (peer.keepalive != (old != nullptr ? old->keepalive : 0)) change.keepalive = peer.keepalive;
    change.replace_addresses =
        prune && old != nullptr && !std::ranges::includes(routed, old->addresses);
    for (const Ipv4 address : peer.addresses)
      if (old == nullptr || change.replace_addresses || !old->addresses.contains(address))
        change.addresses.insert(address);
    if (change != WireguardChange{peer.key}) out.push_back(std::move(change));
  }
  if (prune)
    for (const auto& [key, peer] : left) out.push_back({key, true});
  return out;
}

}  // namespace kith
