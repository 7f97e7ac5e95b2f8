// DnsZone: the same answers, told to people.

#include <algorithm>

#include "overlay/dns/dns_zone.h"

namespace kith {
namespace {

std::string list(std::string_view singular, const std::set<std::string>& names) {
  std::string out;
  for (const std::string& name : names) out += (out.empty() ? "" : ", ") + name;
  return std::string(singular) + (names.size() == 1 ? " " : "s ") + out;
}

std::string why_not(const DnsContainer& container, DnsHost host, bool answered) {
  if (answered && container.state != DnsState::kServing)
    return container.state == DnsState::kStarting
               ? "is starting; no healthy replica has this name"
               : "is not healthy; no healthy replica has this name";
  if (answered && host == DnsHost::kGone) return "its agent is down, but it answers pings";
  switch (container.state) {
    case DnsState::kServing:
      break;
    case DnsState::kStarting:
      return "is starting";
    case DnsState::kUnhealthy:
      return "is not healthy";
    case DnsState::kStopping:
      return "is stopping";
    case DnsState::kEnded:
      return "has ended";
  }
  if (host == DnsHost::kGone) return "its host is down";
  if (host == DnsHost::kPresent)
    return answered ? "serves" : "is healthy; the virtual IP routes to it";
  return answered ? "serves; its host is suspect, but no other is left" : "its host is suspect";
}

}  // namespace

DnsStory DnsZone::tell(const DnsNetwork& network, const Meaning& meaning) const {
  DnsStory out;
  out.network = network.name;
  out.addresses = addresses(network, meaning);
  const auto say = [&out](const std::string& text) {
    out.meaning += (out.meaning.empty() ? "" : "; ") + text;
  };
  if (meaning.what == Meaning::kNoSuchSlot) say("a service has this name, but no such slot");
  std::set<std::string> shown = meaning.containers;
  for (const std::string& service : meaning.services) {
    const Ipv4 own = own_address(network, service);
    say("service " + service +
        (!own.none() ? ", by its virtual IP " + own.text() : ", by its tasks"));
    if (const auto tasks = tasks_.find(service); tasks != tasks_.end())
      shown.insert(tasks->second.begin(), tasks->second.end());
  }
  if (!meaning.tasks_of.empty()) say("the tasks of " + list("service", meaning.tasks_of));
  for (const std::string& service : meaning.tasks_of)
    if (const auto tasks = tasks_.find(service); tasks != tasks_.end())
      shown.insert(tasks->second.begin(), tasks->second.end());
  std::set<std::string> names;
  for (const std::string& id : meaning.containers) names.insert(containers_.find(id)->second.name);
  if (!names.empty()) say(list("container", names));

  for (const std::string& id : shown) {
    const DnsContainer& one = containers_.find(id)->second;
    const DnsEndpoint* on = dns_endpoint_on(one.endpoints, network.id);
    if (on == nullptr || one.state == DnsState::kEnded) continue;
    const bool answered =
        std::binary_search(out.addresses.begin(), out.addresses.end(), on->address);
    out.candidates.push_back({one.name, one.service.empty() ? "" : one.service + "." + one.slot,
                              one.node, on->address, answered,
                              why_not(one, host(one.node), answered)});
  }
  return out;
}

std::vector<DnsStory> DnsZone::explain(std::string_view name, std::string_view only) const {
  std::vector<DnsStory> out;
  for (const auto& [id, network] : networks_) {
    if (!only.empty() && network.name != only) continue;
    const Meaning meaning = mean(network, name);
    if (meaning.what != Meaning::kNothing) out.push_back(tell(network, meaning));
  }
  return out;
}

}  // namespace kith
