#include "overlay/plan/reserved_addresses.h"

#include <algorithm>
#include <tuple>

#include "overlay/plan/small_subnet.h"

namespace kith {

ReservedAddresses reserved_addresses(const Services& services, const std::string& network) {
  ReservedAddresses out;
  const std::string replicas = network + "/";
  for (const auto& [name, doc] : services) {
    const auto reserve = [&out, service = doc.get()](Ipv4 address) {
      const ServiceDoc*& owner = out[address];
      if (owner == nullptr ||
          std::tie(service->created, service->id) < std::tie(owner->created, owner->id))
        owner = service;
    };
    for (const NetworkRef& ref : doc->spec.networks)
      if (!ref.address.none() && ref.target == network) reserve(ref.address);
    for (const auto& [key, address] : doc->addresses)
      if (key.starts_with(replicas)) reserve(address);
  }
  return out;
}

ReservedAddresses reserved_on_overlay(const Services& services, const NetworkDoc& network) {
  ReservedAddresses out = reserved_addresses(services, network.id);
  for (const auto& [replica, address] : replica_addresses(network, services))
    out[address] = services.at(replica.first).get();
  return out;
}

std::string why_not_assignable(const NetworkDoc& network, Ipv4 address) {
  if (!network.subnet.contains(address)) return "is outside its subnet " + network.subnet.text();
  if (address == network.gateway) return "is its gateway";
  if (network.small())
    return std::ranges::count(small_pool(network), address) != 0
               ? ""
               : "is its network or broadcast address";
  if (service_slice(network).contains(address))
    return "is in " + service_slice(network).text() + ", which holds its virtual IPs";
  const Ipv4Prefix slice = Ipv4Prefix::around(address, network.slice_bits);
  const bool of_a_host = slice.base != network.subnet.base;
  if (of_a_host ? container_range(slice).contains(address) : address != slice.base) return {};
  return "is reserved for the bridge of a host";
}

bool assigns_addresses(const NetworkDoc& lan) {
  return lan.lan->config_from.empty();
}

std::string replica_address_key(const std::string& network, uint32_t slot) {
  return network + "/" + std::to_string(slot);
}

std::set<Ipv4> unassignable_addresses(const NetworkDoc& lan) {
  std::set<Ipv4> out = {lan.subnet.base, lan.gateway, lan.subnet.at(lan.subnet.size() - 1)};
  for (const auto& [name, text] : lan.lan->reserved)
    if (const auto address = Ipv4::parse(text)) out.insert(*address);
  return out;
}

std::optional<Ipv4> free_lan_address(const NetworkDoc& lan, const std::set<Ipv4>& taken) {
  const Ipv4Prefix pool = lan.lan->range.value_or(lan.subnet);
  for (uint64_t i = 0; i < pool.size(); ++i) {
    const Ipv4 address = pool.at(lan.lan->range ? i : pool.size() - 1 - i);
    if (!taken.contains(address)) return address;
  }
  return std::nullopt;
}

}  // namespace kith
