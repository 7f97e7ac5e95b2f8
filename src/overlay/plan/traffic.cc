#include "overlay/plan/traffic.h"

#include <algorithm>
#include <tuple>
#include <unordered_map>

#include "base/hash.h"
#include "overlay/plan/forwarding.h"
#include "state/ingress.h"

namespace kith {
namespace {

/// Who answers for which service in the networks that are here.
class Replicas {
 public:
  Replicas(const OverlayView& view, const std::vector<BridgedNetwork>& here, Instant grown)
      : grown_(grown) {
    for (const BridgedNetwork& network : here)
      if (const auto doc = network_by_id(view.networks, network.id))
        networks_.push_back({stable_hash(doc->id), doc.get()});
    for (const auto& [name, service] : view.services)
      by_service_[stable_hash(service->id)].resize(networks_.size());
    for (const auto& [node, records] : view.records) {
      const auto host = view.hosts.find(node);
      if (host == view.hosts.end()) continue;
      const Liveness liveness = host->second.liveness;
      Backend there;
      there.local = node == view.self;
      there.suspect = !there.local && liveness == Liveness::kSuspect;
      // Nobody answers on hosts that are gone.
      if (there.local || (liveness != Liveness::kDead && liveness != Liveness::kLeft))
        for (const Attached& attached : records->attached) add(attached, there);
    }
  }

  [[nodiscard]] const std::vector<Backend>& of(const std::string& service,
                                               const NetworkDoc& network) const {
    const auto at = std::ranges::find(networks_, &network, &Network::doc);
    return by_service_.at(stable_hash(service)).at(static_cast<size_t>(at - networks_.begin()));
  }

 private:
  struct Network {
    uint64_t id;  ///< as Attached::network
    const NetworkDoc* doc;
  };

  void add(const Attached& attached, Backend backend) {
    for (size_t i = 0; i < networks_.size(); ++i) {
      // A member's word goes into the kernel's rules: only what can be of that network.
      if (attached.network != networks_[i].id ||
          !networks_[i].doc->subnet.contains(attached.address))
        continue;
      const auto service = by_service_.find(attached.service);
      if (service == by_service_.end()) return;
      backend.address = attached.address;
      backend.healthy = attached.healthy;
      backend.stopping = attached.stopping;
      backend.young = attached.healthy && !attached.checked && attached.since > grown_;
      service->second[i].push_back(backend);
    }
  }

  Instant grown_;
  std::vector<Network> networks_;
  /// By Attached::service; then as in `networks_`.
  std::unordered_map<uint64_t, std::vector<std::vector<Backend>>> by_service_;
};

TunnelGuard guard_of(const OverlayView& view, uint16_t port) {
  TunnelGuard out;
  out.port = port;
  for (const auto& [id, host] : view.hosts) {
    if (const auto address = Ipv4::parse(host.address))
      out.members.insert(*address);
    else if (const auto other = UnderlayAddress::parse(host.address); other.size == 16)
      out.members6.insert(other.bytes);
  }
  return out;
}

void add_ports(const OverlayView& view, const NetworkDoc& ingress, const Replicas& replicas,
               const OwnPorts& own, TrafficFacts& out) {
  const auto owners = port_owners(view.services);
  for (const auto& [name, service] : view.services) {
    if (!uses_ingress(service->spec)) continue;
    const std::vector<Backend>& backends = replicas.of(service->id, ingress);
    for (const PortSpec& port : service->spec.ports) {
      const auto key = port_key(port);
      if (!key || port.host_mode || own.has(port.protocol, port.published)) continue;
      const auto owner = owners.find(*key);
      if (owner != owners.end() && owner->second.service == name)
        out.ports.push_back({*key, port.target, backends});
    }
  }
}

}  // namespace

std::optional<PortKey> port_key(const PortSpec& port) {
  if (port.protocol == "tcp") return PortKey{PortProtocol::kTcp, port.published};
  if (port.protocol == "udp") return PortKey{PortProtocol::kUdp, port.published};
  if (port.protocol == "sctp") return PortKey{PortProtocol::kSctp, port.published};
  return std::nullopt;
}

std::map<PortKey, PortOwner> port_owners(const Services& services) {
  std::vector<const ServiceDoc*> by_age;
  for (const auto& [name, service] : services)
    if (!service->spec.ports.empty()) by_age.push_back(service.get());
  std::ranges::sort(by_age, {},
                    [](const ServiceDoc* doc) { return std::tie(doc->created, doc->id); });
  std::map<PortKey, PortOwner> out;
  for (const ServiceDoc* service : by_age)
    for (const PortSpec& port : service->spec.ports)
      if (const auto key = port_key(port); key && key->port != 0)
        out.try_emplace(*key, PortOwner{service->name, port.host_mode});
  return out;
}

TrafficFacts traffic_of(const OverlayView& view, const std::vector<BridgedNetwork>& here,
                        const OwnPorts& own, Instant grown) {
  TrafficFacts out;
  if (here.empty()) return out;
  out.guard = guard_of(view, own.tunnel);
  const Replicas replicas(view, here, grown);
  for (const BridgedNetwork& network : here) {
    out.bridges.push_back(network.bridge);
    const auto doc = network_by_id(view.networks, network.id);
    if (!doc) continue;
    for (const auto& [service, address] : service_addresses(*doc, view.services))
      out.services.push_back({address, replicas.of(service, *doc)});
    if (doc->id != kIngressId) continue;
    out.ingress = network.bridge.name;
    add_ports(view, *doc, replicas, own, out);
  }
  return out;
}

}  // namespace kith
