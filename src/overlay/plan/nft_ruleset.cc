#include "overlay/plan/nft_ruleset.h"

#include <algorithm>
#include <array>

namespace kith {

namespace {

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

void add_relaying(const PublishedPort& port, Target& target, Ruleset& out) {
  PortKey key = port.published;
  key.address = {};
  out.relayed.try_emplace(key, Target{port.target, local_replicas(port.backends)});
  for (const Backend& backend : port.backends) {
    if (backend.local) continue;
    out.relays.insert(backend.address);
    if (std::ranges::binary_search(target.backends, backend.address)) target.port = 0;
  }
}

}  // namespace

std::vector<Ipv4> choose(const std::vector<Backend>& backends, bool prefer_local) {
  struct Group {
    std::vector<Ipv4> all;
    std::vector<Ipv4> here;
  };
  std::array<Group, 5> groups;  // the best first
  for (const Backend& backend : backends) {
    if ((!backend.healthy && !backend.starting) || backend.stopping) continue;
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
      if ((!backend.healthy && !backend.starting) || backend.stopping ||
          std::ranges::binary_search(chosen, backend.address))
        continue;
      out.spared.push_back(backend.address);
      if (backend.suspect) out.doubted.push_back(backend.address);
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
