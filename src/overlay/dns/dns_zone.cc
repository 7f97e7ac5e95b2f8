#include "overlay/dns/dns_zone.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "overlay/dns/dns_message.h"

namespace kith {
namespace {

constexpr std::string_view kTasks = "tasks";

bool is_number(std::string_view text) {
  return !text.empty() &&
         std::all_of(text.begin(), text.end(), [](char c) { return c >= '0' && c <= '9'; });
}

template <class Map, class Key>
void change(Map& map, const Key& key, const std::string& id, bool add) {
  if (add) {
    map[key].insert(id);
    return;
  }
  const auto at = map.find(key);
  if (at == map.end()) return;
  at->second.erase(id);
  if (at->second.empty()) map.erase(at);
}

}  // namespace

std::string dns_lower(std::string_view text) {
  std::string out(text);
  for (char& c : out)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c + 32);
  return out;
}

const DnsEndpoint* dns_endpoint_on(const std::vector<DnsEndpoint>& endpoints,
                                   std::string_view network) {
  for (const DnsEndpoint& one : endpoints)
    if (one.network == network) return &one;
  return nullptr;
}

// --- Records in, indexes kept ------------------------------------------------------------------

DnsZone::DnsZone(DnsRecords records)
    : hosts_(std::move(records.hosts)),
      answering_(std::move(records.answering)),
      with_own_dns_(std::move(records.with_own_dns)) {
  for (DnsNetwork& network : records.networks) put(std::move(network));
  for (DnsService& service : records.services) put(std::move(service));
  for (DnsContainer& container : records.containers) put(std::move(container));
}

DnsRecords DnsZone::records() const {
  DnsRecords out{{}, {}, {}, hosts_, answering_, with_own_dns_};
  for (const auto& [id, network] : networks_) out.networks.push_back(network);
  for (const auto& [key, service] : services_) out.services.push_back(service);
  for (const auto& [id, container] : containers_) out.containers.push_back(container);
  return out;
}

void DnsZone::replace(std::set<Ipv4>& addresses, std::set<Ipv4> with) {
  if (addresses != with) ++changes_;
  addresses = std::move(with);
}

void DnsZone::name(const std::string& network, std::string_view name,
                   std::set<std::string> Holders::*as, const std::string& key, bool add) {
  auto& names = names_[network];
  Holders& holders = names[dns_lower(name)];
  if (add)
    (holders.*as).insert(key);
  else
    (holders.*as).erase(key);
  if (holders.empty()) names.erase(dns_lower(name));
  if (names.empty()) names_.erase(network);
}

void DnsZone::index(const std::string& key, const DnsService& service, bool add) {
  ++changes_;
  for (const DnsEndpoint& on : service.endpoints) {
    name(on.network, service.name, &Holders::services, key, add);
    for (const std::string& alias : on.aliases)
      name(on.network, alias, &Holders::aliased, key, add);
    if (!on.address.none()) change(services_at_, on.address, key, add);
  }
}

void DnsZone::index(const DnsContainer& container, bool add) {
  ++changes_;
  for (const DnsEndpoint& on : container.endpoints) {
    name(on.network, container.name, &Holders::containers, container.id, add);
    for (const std::string& alias : on.aliases)
      name(on.network, alias, &Holders::containers, container.id, add);
    change(containers_at_, on.address, container.id, add);
  }
  if (!container.service.empty()) change(tasks_, dns_lower(container.service), container.id, add);
}

void DnsZone::put(DnsNetwork network) {
  ++changes_;
  std::string id = network.id;
  networks_[std::move(id)] = std::move(network);
}

void DnsZone::put(DnsService service) {
  drop_service(service.name);
  const std::string key = dns_lower(service.name);
  index(key, services_[key] = std::move(service), true);
}

void DnsZone::put(DnsContainer container) {
  drop_container(container.id);
  std::string id = container.id;
  index(containers_[std::move(id)] = std::move(container), true);
}

void DnsZone::drop_network(const std::string& id) {
  ++changes_;
  networks_.erase(id);
}

void DnsZone::drop_service(const std::string& name) {
  const auto at = services_.find(dns_lower(name));
  if (at == services_.end()) return;
  index(at->first, at->second, false);
  services_.erase(at);
}

void DnsZone::drop_container(const std::string& id) {
  const auto at = containers_.find(id);
  if (at == containers_.end()) return;
  index(at->second, false);
  containers_.erase(at);
}

void DnsZone::set_host(const NodeId& node, DnsHost state) {
  ++changes_;
  if (state == DnsHost::kPresent)
    hosts_.erase(node);
  else
    hosts_[node] = state;
}

DnsHost DnsZone::host(const NodeId& node) const {
  const auto at = hosts_.find(node);
  return at == hosts_.end() ? DnsHost::kPresent : at->second;
}

// --- Who asks ----------------------------------------------------------------------------------

const DnsNetwork* DnsZone::network_at(Ipv4 address) const {
  for (const auto& [id, network] : networks_)
    if (network.subnet.contains(address)) return &network;
  return nullptr;
}

DnsZone::Client DnsZone::client(Ipv4 address) const {
  Client out;
  if (const auto at = containers_at_.find(address); at != containers_at_.end()) {
    for (const std::string& id : at->second) {
      const DnsContainer& container = containers_.find(id)->second;
      if (container.state == DnsState::kEnded) continue;
      out.known = true;
      if (const auto service = services_.find(dns_lower(container.service));
          service != services_.end()) {
        out.service = &service->second;
        out.task = &container;
      }
      for (const DnsEndpoint& on : container.endpoints) {
        const auto network = networks_.find(on.network);
        if (network == networks_.end()) continue;
        const DnsNetwork* found = &network->second;
        if (std::find(out.networks.begin(), out.networks.end(), found) != out.networks.end())
          continue;
        // Encrypted ones go first, so that a name on several networks leads over one of them.
        out.networks.insert(found->encrypted
                                ? std::ranges::find(out.networks, false, &DnsNetwork::encrypted)
                                : out.networks.end(),
                            found);
      }
    }
  }
  if (out.known) return out;
  // Started so lately that its record is still on its way, or the host itself.
  if (const DnsNetwork* around = network_at(address)) return {true, {around}};
  return out;
}

// --- What a name means -------------------------------------------------------------------------

const DnsZone::Holders* DnsZone::holders(const DnsNetwork& network, std::string_view name) const {
  const auto names = names_.find(network.id);
  if (names == names_.end()) return nullptr;
  const auto at = names->second.find(name);
  return at == names->second.end() ? nullptr : &at->second;
}

DnsZone::Meaning DnsZone::mean_within(const DnsNetwork& network, std::string_view name) const {
  Meaning out;
  if (const Holders* whole = holders(network, name)) {
    out.what = Meaning::kSomething;
    if (!whole->services.empty()) {
      out.services = whole->services;
    } else {
      out.services = whole->aliased;
      // A task whose host name is also its service's alias is reached through the service.
      for (const std::string& id : whole->containers)
        if (!out.services.contains(dns_lower(containers_.find(id)->second.service)))
          out.containers.insert(id);
    }
    return out;
  }
  const size_t dot = name.find('.');
  if (dot == std::string_view::npos) return out;
  const std::string_view head = name.substr(0, dot);
  const Holders* rest = holders(network, name.substr(dot + 1));
  if (rest == nullptr || (rest->services.empty() && rest->aliased.empty())) return out;
  const auto& services = rest->services.empty() ? rest->aliased : rest->services;
  if (head == kTasks) {
    out.what = Meaning::kSomething;
    out.tasks_of = services;
    return out;
  }
  for (const std::string& service : services) {
    const auto tasks = tasks_.find(service);
    if (tasks == tasks_.end()) continue;
    for (const std::string& id : tasks->second)
      if (containers_.find(id)->second.slot == head) out.containers.insert(id);
  }
  if (!out.containers.empty())
    out.what = Meaning::kSomething;
  else if (is_number(head))
    out.what = Meaning::kNoSuchSlot;
  return out;
}

DnsZone::Meaning DnsZone::mean(const DnsNetwork& network, std::string_view name) const {
  if (network.nameless) return {};
  Meaning out = mean_within(network, name);
  if (out.what != Meaning::kNothing) return out;
  const std::string suffix = "." + dns_lower(network.name);
  if (!name.ends_with(suffix)) return out;
  name.remove_suffix(suffix.size());
  return mean_within(network, name);
}

// --- Addresses ---------------------------------------------------------------------------------

Ipv4 DnsZone::own_address(const DnsNetwork& network, const std::string& service) const {
  const auto at = services_.find(service);
  if (at == services_.end()) return {};
  const DnsEndpoint* on = dns_endpoint_on(at->second.endpoints, network.id);
  return on == nullptr ? Ipv4{} : on->address;
}

void DnsZone::gather(const DnsNetwork& network, const std::set<std::string>& containers,
                     DnsState worst, std::set<Ipv4>& out) const {
  using Rank = std::pair<DnsState, bool>;  // the second: its host does not answer
  std::optional<Rank> best;
  std::vector<Ipv4> found;
  for (const std::string& id : containers) {
    const DnsContainer& one = containers_.find(id)->second;
    const DnsEndpoint* on = dns_endpoint_on(one.endpoints, network.id);
    if (on == nullptr || on->address.none() || one.state > worst) continue;
    const DnsHost state = host(one.node);
    if ((state == DnsHost::kGone || one.unconfirmed) && !answering_.contains(on->address)) continue;
    const Rank rank(one.state, state != DnsHost::kPresent);
    if (best && rank > *best) continue;
    if (std::exchange(best, rank) != rank) found.clear();
    found.push_back(on->address);
  }
  out.insert(found.begin(), found.end());
}

void DnsZone::gather_tasks(const DnsNetwork& network, const std::string& service, DnsState worst,
                           std::set<Ipv4>& out) const {
  const auto tasks = tasks_.find(service);
  if (tasks != tasks_.end()) gather(network, tasks->second, worst, out);
}

std::vector<Ipv4> DnsZone::addresses(const DnsNetwork& network, const Meaning& meaning) const {
  std::set<Ipv4> out;
  for (const std::string& service : meaning.services) {
    if (const Ipv4 own = own_address(network, service); !own.none())
      out.insert(own);
    else
      gather_tasks(network, service, DnsState::kStarting, out);
  }
  for (const std::string& service : meaning.tasks_of)
    gather_tasks(network, service, DnsState::kServing, out);
  gather(network, meaning.containers, DnsState::kUnhealthy, out);
  return {out.begin(), out.end()};
}

const DnsEndpoint* DnsZone::itself(const Client& client, const DnsNetwork& network,
                                   const Meaning& meaning) {
  const bool own_name = client.service != nullptr && client.service->single &&
                        meaning.containers.empty() && meaning.services.size() == 1 &&
                        meaning.services.contains(dns_lower(client.service->name));
  const DnsEndpoint* on = own_name ? dns_endpoint_on(client.task->endpoints, network.id) : nullptr;
  return on != nullptr && !on->address.none() ? on : nullptr;
}

std::string DnsZone::name_at(const DnsNetwork& network, Ipv4 address) const {
  if (network.nameless) return {};
  if (const auto at = containers_at_.find(address); at != containers_at_.end()) {
    for (const std::string& id : at->second) {
      const DnsContainer& one = containers_.find(id)->second;
      if (one.state != DnsState::kEnded && host(one.node) != DnsHost::kGone &&
          dns_endpoint_on(one.endpoints, network.id) != nullptr)
        return one.name + "." + network.name;
    }
  }
  if (const auto at = services_at_.find(address); at != services_at_.end())
    return services_.find(*at->second.begin())->second.name + "." + network.name;
  return {};
}

DnsFinding DnsZone::find_reverse(const Client& client, Ipv4 address, bool pointer) const {
  const DnsNetwork* of = network_at(address);
  DnsFinding out;
  if (of == nullptr) return out;
  out.what = DnsFinding::kNoSuchName;
  if (std::find(client.networks.begin(), client.networks.end(), of) == client.networks.end())
    return out;
  std::string name = name_at(*of, address);
  if (name.empty()) return out;
  out.what = DnsFinding::kKnown;
  if (pointer) out.pointer = std::move(name);
  return out;
}

DnsFinding DnsZone::find(Ipv4 client_address, std::string_view name, bool pointer) const {
  const Client asks = client(client_address);
  DnsFinding out;
  if (!asks.known) {
    out.what = DnsFinding::kStranger;
    return out;
  }
  if (const auto address = dns_reverse_address(name)) {
    out = find_reverse(asks, *address, pointer);
    if (out.what != DnsFinding::kElsewhere) return out;
  }
  const bool own_dns =
      asks.service != nullptr ? asks.service->own_dns : with_own_dns_.contains(client_address);
  if (asks.service != nullptr && !asks.service->links.empty())
    if (const auto link = asks.service->links.find(std::string(name));
        link != asks.service->links.end())
      name = link->second;
  bool open = asks.networks.empty();
  for (const DnsNetwork* network : asks.networks) {
    open = open || !network->internal;
    const Meaning meaning = mean(*network, name);
    if (meaning.what == Meaning::kNothing) continue;
    if (meaning.what == Meaning::kNoSuchSlot) {
      out.what = DnsFinding::kNoSuchName;
      continue;
    }
    if (const DnsEndpoint* own = itself(asks, *network, meaning))
      return {DnsFinding::kKnown, {own->address}, {}};
    return {DnsFinding::kKnown, addresses(*network, meaning), {}};
  }
  if (asks.service != nullptr && asks.service->confined) open = false;
  if (out.what == DnsFinding::kElsewhere && (!open || own_dns)) out.what = DnsFinding::kClosed;
  return out;
}

}  // namespace kith
