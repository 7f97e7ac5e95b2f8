#include "overlay/plan/nft_ruleset.h"

#include <algorithm>
#include <array>

namespace kith {

namespace {

bool may_serve(const Backend& backend) {
  return (backend.healthy || backend.starting) && !backend.stopping;
}

size_t rank_of_backend(const Backend& backend) {
  if (!backend.healthy) return backend.suspect ? 4 : 3;
  if (backend.suspect) return 2;
  return backend.young ? 1 : 0;
}

/// A replica that is about to stop still serves what other hosts sent before they heard of that.
std::vector<Ipv4> local_replicas(std::vector<Backend> backends) {
  std::erase_if(backends, [](const Backend& backend) { return !backend.local; });
  if (std::vector<Ipv4> chosen = choose(backends, false); !chosen.empty()) return chosen;
  for (Backend& backend : backends) backend.stopping = false;
  return choose(backends, false);
}

/// For a service that shows all clients' addresses.
void add_relaying(const PublishedPort& port, Target& target, Ruleset& out) {
  for (const Backend& backend : port.backends) {
    if (backend.masked && !backend.for_outside.none()) out.masked.insert(backend.for_outside);
    if (backend.local) continue;
    out.relays.insert(backend.address);
    if (std::ranges::binary_search(target.backends, backend.address)) target.port = 0;
  }
}

/// The `chosen` backends, which are all local or all remote, as outside clients reach them.
Target outside_target(const PublishedPort& port, const std::vector<Ipv4>& chosen) {
  std::set<Ipv4> addresses;
  uint16_t number = 0;
  for (const Backend& backend : port.backends) {
    if (backend.for_outside.none() || !std::ranges::binary_search(chosen, backend.address))
      continue;
    addresses.insert(backend.for_outside);
    number = backend.local ? port.target : port.relay_port;
  }
  return {number, {addresses.begin(), addresses.end()}};
}

void add_outside(const PublishedPort& port, const Target& inside, Ruleset& out) {
  for (const Backend& backend : port.backends) {
    if (backend.for_outside.none()) continue;
    out.unmasked.insert(backend.for_outside);
    if (!backend.local && may_serve(backend))
      out.relay_targets.insert(PortKey{port.published.protocol, port.relay_port,
                                       port.published.count, backend.for_outside});
  }
  if (Target target = outside_target(port, inside.backends);
      !target.backends.empty() && target != inside)
    out.outside.try_emplace(port.published, std::move(target));
  if (std::ranges::any_of(port.backends, &Backend::local))
    out.relayed.try_emplace({port.published.protocol, port.relay_port, port.published.count},
                            outside_target(port, local_replicas(port.backends)));
}

}  // namespace

std::vector<Ipv4> choose(const std::vector<Backend>& backends, bool prefer_local) {
  struct Group {
    std::vector<Ipv4> all;
    std::vector<Ipv4> here;
  };
  std::array<Group, 5> groups;  // the best first
  for (const Backend& backend : backends) {
    if (!may_serve(backend)) continue;
    Group& group = groups[rank_of_backend(backend)];
    group.all.push_back(backend.address);
    if (backend.local) group.here.push_back(backend.address);
  }
  for (Group& group : groups) {
    if (group.all.empty()) continue;
    std::vector<Ipv4>& chosen = prefer_local && !group.here.empty() ? group.here : group.all;
    std::ranges::sort(chosen);
    const auto twice = std::ranges::unique(chosen);
    chosen.erase(twice.begin(), twice.end());
    return std::move(chosen);
  }
  return {};
}

const OverlayBridge* Ruleset::ingress_bridge() const {
  const auto at = std::ranges::find(bridges, ingress, &OverlayBridge::name);
  return at == bridges.end() ? nullptr : &*at;
}

Ruleset ruleset_of(const TrafficFacts& facts) {
  Ruleset out;
  out.bridges = facts.bridges;
  std::ranges::sort(out.bridges);
  out.guard = facts.guard;
  const auto keep_own = [&](const std::vector<Backend>& backends) {
    for (const Backend& backend : backends) {
      if (backend.local) out.own.insert(backend.address);
      if (backend.masked) out.masked.insert(backend.address);
    }
  };
  const auto lead = [&](const std::vector<Backend>& backends, bool prefer_local) {
    std::vector<Ipv4> chosen = choose(backends, prefer_local);
    for (const Backend& backend : backends) {
      if (!may_serve(backend) || std::ranges::binary_search(chosen, backend.address)) continue;
      out.spared.push_back(backend.address);
      if (backend.suspect) out.doubted.push_back(backend.address);
      if (backend.for_outside.none()) continue;
      out.spared.push_back(backend.for_outside);
      if (backend.suspect) out.doubted.push_back(backend.for_outside);
    }
    keep_own(backends);
    return chosen;
  };
  for (const ServiceAddress& service : facts.services)
    out.services.try_emplace(service.address, Target{0, lead(service.backends, false)});
  if (!facts.ingress.empty()) {
    out.ingress = facts.ingress;
    out.ports6 = facts.ports6;
    out.isolation = facts.isolation;
    out.floating = facts.floating;
    for (const PublishedPort& port : facts.ports) {
      Target target{port.target, lead(port.backends, true)};
      if (port.relayed) add_relaying(port, target, out);
      if (port.relay_port != 0) add_outside(port, target, out);
      out.ports.try_emplace(port.published, std::move(target));
    }
  }
  for (std::vector<Ipv4>* some : {&out.spared, &out.doubted}) {
    std::ranges::sort(*some);
    const auto twice = std::ranges::unique(*some);
    some->erase(twice.begin(), twice.end());
  }
  return out;
}

}  // namespace kith
