#include "overlay/plan/nft_ruleset.h"

#include <algorithm>
#include <array>

namespace kith {

std::vector<Ipv4> choose(const std::vector<Backend>& backends, bool prefer_local) {
  struct Group {
    std::vector<Ipv4> all;
    std::vector<Ipv4> here;
  };
  std::array<Group, 3> groups;  // the best first
  for (const Backend& backend : backends) {
    if (!backend.healthy || backend.stopping) continue;
    Group& group = groups[backend.suspect ? 2 : (backend.young ? 1 : 0)];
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

Ruleset ruleset_of(const TrafficFacts& facts) {
  Ruleset out;
  out.bridges = facts.bridges;
  std::ranges::sort(out.bridges);
  out.guard = facts.guard;
  const auto keep_own = [&](const std::vector<Backend>& backends) {
    for (const Backend& backend : backends)
      if (backend.local) out.own.insert(backend.address);
  };
  const auto lead = [&](const std::vector<Backend>& backends, bool prefer_local) {
    std::vector<Ipv4> chosen = choose(backends, prefer_local);
    for (const Backend& backend : backends) {
      if (!backend.healthy || backend.stopping ||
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
    for (const PublishedPort& port : facts.ports)
      out.ports.try_emplace(port.published, Target{port.target, lead(port.backends, true)});
  }
  for (std::vector<Ipv4>* some : {&out.spared, &out.doubted}) {
    std::ranges::sort(*some);
    const auto twice = std::ranges::unique(*some);
    some->erase(twice.begin(), twice.end());
  }
  return out;
}

}  // namespace kith
