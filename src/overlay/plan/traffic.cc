#include "overlay/plan/traffic.h"

#include <algorithm>
#include <tuple>
#include <unordered_map>

#include "base/hash.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/isolation.h"
#include "overlay/plan/relay_ports.h"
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
    for (const auto& [name, service] : view.services) {
      by_service_[stable_hash(service->id)].resize(networks_.size());
      if (uses_ingress(service->spec)) relayed_.insert(stable_hash(service->id));
    }
    for (const auto& [node, records] : view.records) {
      const auto host = view.hosts.find(node);
      if (host == view.hosts.end()) continue;
      const Liveness liveness = host->second.liveness;
      Backend there;
      there.local = node == view.self;
      const bool dead = !there.local && liveness == Liveness::kDead;
      there.suspect =
          !there.local && (liveness != Liveness::kAlive || view.reach.silent.contains(node));
      if (!there.local && liveness == Liveness::kLeft) continue;
      for (const Attached& attached : records->attached)
        if ((!dead && !attached.unconfirmed) || view.reach.answering.contains(attached.address))
          add(attached, there, node, view.ways);
    }
  }

  [[nodiscard]] const std::vector<Backend>& of(const std::string& service,
                                               const NetworkDoc& network) const {
    const auto at = std::ranges::find(networks_, &network, &Network::doc);
    return by_service_.at(stable_hash(service)).at(static_cast<size_t>(at - networks_.begin()));
  }

  [[nodiscard]] bool has(const NetworkDoc& network) const {
    return std::ranges::count(networks_, &network, &Network::doc) != 0;
  }

  [[nodiscard]] bool any_on(const std::string& network) const {
    return in_use_.contains(stable_hash(network));
  }

  /// Of a replica of a service that publishes a port.
  [[nodiscard]] const NodeId& host_of(Ipv4 replica) const { return hosts_.at(replica); }

 private:
  struct Network {
    uint64_t id;  ///< as Attached::network
    const NetworkDoc* doc;
  };

  void add(const Attached& attached, Backend backend, const NodeId& node, const Ways& ways) {
    in_use_.insert(attached.network);
    for (size_t i = 0; i < networks_.size(); ++i) {
      // A member's word goes into the kernel's rules: only what can be of that network.
      if (attached.network != networks_[i].id ||
          !networks_[i].doc->subnet.contains(attached.address))
        continue;
      const auto service = by_service_.find(attached.service);
      if (service == by_service_.end()) return;
      if (!backend.local && (networks_[i].doc->encrypted() || ways.tunnelled(node))) {
        if (!ways.fault.empty()) return;  // a client is refused, and does not hang
        backend.suspect = backend.suspect || ways.down.contains(node);
      }
      backend.address = attached.address;
      backend.healthy = attached.healthy;
      backend.stopping = attached.stopping;
      backend.starting = attached.starting;
      backend.young = attached.healthy && !attached.checked && attached.since > grown_;
      service->second[i].push_back(backend);
      if (relayed_.contains(attached.service)) hosts_[attached.address] = node;
    }
  }

  Instant grown_;
  std::set<uint64_t> relayed_;
  std::set<uint64_t> in_use_;  ///< by Attached::network
  std::map<Ipv4, NodeId> hosts_;
  std::vector<Network> networks_;
  /// By Attached::service; then as in `networks_`.
  std::unordered_map<uint64_t, std::vector<std::vector<Backend>>> by_service_;
};

/// The ingress remains after the last published port, so it counts only with a container.
bool has_overlay(const OverlayView& view) {
  return std::ranges::any_of(view.networks,
                             [](const auto& one) { return one.second->id != kIngressId; }) ||
         std::ranges::any_of(view.records,
                             [](const auto& one) { return !one.second->attached.empty(); });
}

TunnelGuard guard_of(const OverlayView& view, uint16_t port) {
  TunnelGuard out;
  out.port = port;
  for (const auto& [id, host] : view.hosts) {
    // Such as a witness. It has no VXLAN device, and no guard of its own.
    if (id != view.self && !host.index && !view.records.contains(id)) continue;
    if (view.ways.tunnelled(id) || view.ways.expects_tunnels) out.members.insert(mesh_address(id));
    if (view.ways.expects_tunnels) out.members.insert(direct_address(id));  // see MeshProof
    if (view.ways.of(id) == Way::kApart) continue;  // its own address means nothing here
    if (view.ways.any_tunnelled)                    // see kSourceByRoute
      out.members.insert(host.other_addresses.begin(), host.other_addresses.end());
    if (const auto address = Ipv4::parse(host.address))
      out.members.insert(*address);
    else if (const auto other = UnderlayAddress::parse(host.address); other.size == 16)
      out.members6.insert(other.bytes);
  }
  return out;
}

/// For each task of this host, by its address in the ingress: its address in the network that has
/// its default route. Docker gives that to the first network by name that is not internal.
std::map<Ipv4, Ipv4> default_route_addresses(const OverlayView& view, const LocalEndpoints& local) {
  std::map<Ipv4, Ipv4> out;
  const auto own = view.records.find(view.self);
  if (own == view.records.end()) return out;
  std::map<std::string_view, const NetworkDoc*> by_id;
  for (const auto& [name, network] : view.networks) by_id[network->id] = network.get();
  for (const auto& task : own->second->tasks) {
    Ipv4 in_ingress;
    std::map<std::string_view, Ipv4> by_name;
    for (const Attachment& one : task->attachments) {
      const auto network = by_id.find(one.network);
      if (network == by_id.end() || network->second->internal) continue;
      by_name[network->second->name] = one.address;
      if (one.network == kIngressId) in_ingress = one.address;
    }
    if (const auto other = local.find(task->id); other != local.end()) {
      if (other->second.dual_stack) by_name.clear();
      by_name[other->second.network] = other->second.address;
    }
    if (!in_ingress.none()) out[in_ingress] = by_name.begin()->second;
  }
  return out;
}

/// Where the proxy passes connections to. A port that is bound to one IPv6 address is also bound to
/// a loopback address of its own. Never 127.0.0.1, where a program of the host may keep the port.
Ipv4 loopback_for(const UnderlayAddress& bound) {
  return kProxyTargets.at(stable_hash(bound.view()) % (kProxyTargets.size() - 1));
}

class PortFacts {
 public:
  PortFacts(const OverlayView& view, const NetworkDoc& ingress, const Replicas& replicas,
            const OwnPorts& own, const LocalEndpoints& local)
      : view_(view),
        ingress_(ingress),
        replicas_(replicas),
        entries_(default_route_addresses(view, local)) {
    std::set<const PortSpec*> lost;
    for (const LostPort& one : clashing_ports(view.services)) lost.insert(one.port);
    std::vector<RelayWish> wishes;
    for (const auto& [name, service] : view.services)
      for (const PortSpec& port : service->spec.ports) {
        const auto key = port_key(port);
        if (!key || key->port == 0 || port.host_mode || own.among(port) != 0 ||
            lost.contains(&port))
          continue;
        const bool relayed = service->spec.preserves_client_ip &&
                             !encrypted_entry(service->spec, view.networks) && may_relay(*key);
        served_[&port] = relayed;
        if (relayed || !hides_clients(service->spec, port)) wishes.push_back({&port, relayed});
      }
    relay_ports_ = relay_ports(wishes);
  }

  void add(const ServiceDoc& service, TrafficFacts& out) const {
    for (const PortSpec& port : service.spec.ports) {
      if (!served_.contains(&port)) continue;
      const auto key = port_key(port);
      const NetworkDoc* encrypted = encrypted_entry(service.spec, view_.networks);
      const bool relayed = served_.at(&port);
      const uint16_t relay_port = relay_ports_.contains(&port) ? relay_ports_.at(&port) : 0;
      std::vector<Backend> backends = port_backends(service, relayed);
      if (encrypted != nullptr || may_be_encrypted(service))
        std::erase_if(backends, [](const Backend& backend) { return !backend.local; });
      if (encrypted != nullptr) enter_by(*encrypted, service, backends);
      const auto publish_at = [&](Ipv4 address) {
        out.ports.push_back({{key->protocol, key->port, key->count, address},
                             port.target,
                             backends,
                             relayed,
                             relay_port});
      };
      const auto proxy = [&](const Ipv6Bytes& from, Ipv4 to) {
        if (key->protocol != PortProtocol::kSctp)
          out.ports6.insert({{key->protocol, key->port, key->count, to}, from});
      };
      if (port.addresses.empty()) {
        publish_at({});
        proxy({}, loopback_for({}));
      }
      for (const std::string& text : port.addresses) {
        publish_at(port_key_address(text));
        if (!Ipv4::parse(text)) proxy(UnderlayAddress::parse(text).bytes, port_key_address(text));
      }
    }
  }

 private:
  /// The receiving host tells services apart by port alone.
  bool may_relay(const PortKey& key) {
    const auto overlaps = [&](const PortKey& other) {
      return other.protocol == key.protocol && other.port <= key.last() && key.port <= other.last();
    };
    if (std::ranges::any_of(relayed_, overlaps)) return false;
    relayed_.push_back(key);
    return true;
  }

  /// A local replica sees the client's address, so it replies by its default route, and from the
  /// address that it has there. It is therefore reached at that address. A network that is
  /// not an overlay may have a shorter route to a private client.
  [[nodiscard]] std::vector<Backend> port_backends(const ServiceDoc& service, bool relayed) const {
    std::vector<Backend> backends = replicas_.of(service.id, ingress_);
    const bool masked = std::ranges::any_of(service.spec.networks, [&](const NetworkRef& ref) {
      return !network_by_id(view_.networks, ref.target);
    });
    for (Backend& backend : backends) {
      if (backend.local) {
        const auto entry = entries_.find(backend.address);
        backend.for_outside = entry == entries_.end() ? backend.address : entry->second;
        // Also a task that still has such a network during an update.
        backend.masked = masked || std::ranges::none_of(view_.networks, [&](const auto& one) {
                           return one.second->subnet.contains(backend.for_outside);
                         });
        if (!backend.masked) backend.address = backend.for_outside;
      } else if (relayed) {
        backend.address = backend.for_outside = bridge_of(backend, ingress_);
      } else {
        backend.for_outside = bridge_of(backend, ingress_);
      }
    }
    std::erase_if(backends, [](const Backend& backend) { return backend.address.none(); });
    return backends;
  }

  [[nodiscard]] Ipv4 bridge_of(const Backend& backend, const NetworkDoc& network) const {
    const auto index = view_.hosts.at(replicas_.host_of(backend.address)).index;
    const auto slice = slice_of(network, index.value_or(0));
    return slice ? bridge_address(*slice) : Ipv4();
  }

  /// Also if its replicas are on an overlay network that this host has not heard of.
  [[nodiscard]] bool may_be_encrypted(const ServiceDoc& service) const {
    return service.spec.overlay == OverlayUse::kEncrypted ||
           std::ranges::any_of(service.spec.networks, [&](const NetworkRef& ref) {
             return replicas_.any_on(ref.target) && !network_by_id(view_.networks, ref.target);
           });
  }

  /// Replicas on other hosts are reached on this network instead of the ingress, or not at all.
  void enter_by(const NetworkDoc& network, const ServiceDoc& service,
                std::vector<Backend>& backends) const {
    if (!replicas_.has(network)) return;
    for (Backend backend : replicas_.of(service.id, network)) {
      backend.masked = true;
      backend.for_outside = bridge_of(backend, network);
      if (!backend.local) backends.push_back(backend);
    }
  }

  const OverlayView& view_;
  const NetworkDoc& ingress_;
  const Replicas& replicas_;
  std::map<Ipv4, Ipv4> entries_;
  std::map<const PortSpec*, bool> served_;  ///< true: see PublishedPort::relayed
  std::map<const PortSpec*, uint16_t> relay_ports_;
  std::vector<PortKey> relayed_;
};

}  // namespace

const NetworkDoc* encrypted_entry(const ServiceSpec& spec, const Networks& networks) {
  const NetworkDoc* found = nullptr;
  if (spec.overlay != OverlayUse::kEncrypted || !uses_ingress(spec)) return found;
  for (const NetworkRef& ref : spec.networks)
    if (const auto network = network_by_id(networks, ref.target); network && network->encrypted())
      if (found == nullptr || (found->internal && !network->internal)) found = network.get();
  return found;
}

std::optional<PortKey> port_key(const PortSpec& port) {
  if (port.protocol == "tcp") return PortKey{PortProtocol::kTcp, port.published, port.count};
  if (port.protocol == "udp") return PortKey{PortProtocol::kUdp, port.published, port.count};
  if (port.protocol == "sctp") return PortKey{PortProtocol::kSctp, port.published, port.count};
  return std::nullopt;
}

Ipv4 port_key_address(const std::string& bound) {
  return Ipv4::parse(bound).value_or(loopback_for(UnderlayAddress::parse(bound)));
}

std::set<PortKey> reserved_ports(const Services& services) {
  std::set<PortKey> out;
  for (const auto& [name, service] : services)
    for (const PortSpec& port : service->spec.ports)
      if (const auto key = port_key(port); key && key->port != 0 && !port.host_mode)
        out.insert(*key);
  return out;
}

std::vector<LostPort> clashing_ports(const Services& services) {
  std::vector<const ServiceDoc*> by_age;
  for (const auto& [name, service] : services)
    if (!service->spec.ports.empty()) by_age.push_back(service.get());
  std::ranges::sort(by_age, {},
                    [](const ServiceDoc* doc) { return std::tie(doc->created, doc->id); });
  using Owned = std::pair<const ServiceDoc*, const PortSpec*>;
  std::multimap<uint16_t, Owned> singles;
  std::vector<Owned> ranges;
  const auto owner_of = [&](const PortSpec& port) -> const ServiceDoc* {
    for (auto at = singles.lower_bound(port.published); at != singles.upper_bound(port.last());
         ++at)
      if (clash(port, *at->second.second)) return at->second.first;
    for (const auto& [service, range] : ranges)
      if (clash(port, *range)) return service;
    return nullptr;
  };
  std::vector<LostPort> out;
  for (const ServiceDoc* service : by_age)
    for (const PortSpec& port : service->spec.ports) {
      if (const ServiceDoc* owner = owner_of(port))
        out.push_back({service, &port, owner});
      else if (port.count == 1)
        singles.emplace(port.published, Owned(service, &port));
      else
        ranges.emplace_back(service, &port);
    }
  return out;
}

TrafficFacts traffic_of(const OverlayView& view, const std::vector<BridgedNetwork>& here,
                        const OwnPorts& own, Instant grown, const LocalEndpoints& local) {
  TrafficFacts out;
  if (!here.empty() || has_overlay(view)) out.guard = guard_of(view, own.tunnel);
  if (here.empty()) return out;
  const Replicas replicas(view, here, grown);
  for (const BridgedNetwork& network : here) {
    out.bridges.push_back(network.bridge);
    const auto doc = network_by_id(view.networks, network.id);
    if (!doc) continue;
    for (const auto& [service, address] : service_addresses(*doc, view.services))
      out.services.push_back({address, replicas.of(service, *doc)});
    if (doc->id != kIngressId) continue;
    out.ingress = network.bridge.name;
    out.isolation = isolation_of(view, *doc);
    PortFacts ports(view, *doc, replicas, own, local);
    for (const auto& [name, service] : view.services) {
      if (uses_ingress(service->spec)) ports.add(*service, out);
      out.floating.insert(service->spec.floating.begin(), service->spec.floating.end());
    }
  }
  return out;
}

}  // namespace kith
