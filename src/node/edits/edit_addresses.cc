#include "node/edits/edit_addresses.h"

#include <algorithm>
#include <set>

#include "base/listed.h"
#include "overlay/plan/floating.h"
#include "overlay/plan/reserved_addresses.h"
#include "overlay/plan/small_subnet.h"
#include "overlay/plan/traffic.h"
#include "state/network_options.h"

namespace kith {
namespace {

tl::unexpected<Error> bad_address(std::string why) {
  return fail(ErrorCode::kInvalid, std::move(why));
}

std::vector<const NodeInfo*> member_infos(const Catalog& catalog) {
  std::vector<const NodeInfo*> out;
  for (const auto& [node, entry] : catalog.roster())
    if (const NodeInfo* info = catalog.info(node)) out.push_back(info);
  return out;
}

const NodeInfo* host_with_address(const Catalog& catalog, Ipv4 address) {
  for (const NodeInfo* info : member_infos(catalog))
    if (info->host_address == address.text() ||
        std::ranges::count(info->addresses, address, &LanAddress::address) != 0)
      return info;
  return nullptr;
}

std::set<Ipv4> floating_addresses(const Catalog& catalog) {
  std::set<Ipv4> out;
  for (const auto& [name, service] : catalog.services())
    out.insert(service->spec.floating.begin(), service->spec.floating.end());
  return out;
}

Status check_floating(Ipv4 address, const Catalog& catalog) {
  const std::string subject = std::string(kFloatingLabel) + ": " + address.text();
  constexpr const char* kFix = "; choose an unused address of the LAN, outside the DHCP range";
  if (const NodeInfo* owner = host_with_address(catalog, address))
    return bad_address(subject + " is the address of node " + owner->name + kFix);
  for (const auto& [name, lan] : catalog.lans())
    if (auto free = check_reserved_for(catalog, name, address, {}); !free) return free;
  std::set<std::string> subnets;
  for (const NodeInfo* info : member_infos(catalog)) {
    if (const LanAddress* link = link_for(info->addresses, address)) {
      const Ipv4Prefix subnet = link->subnet();
      if (address != subnet.base && address != subnet.at(subnet.size() - 1)) return {};
      return bad_address(subject + " is the network or broadcast address of " + subnet.text() +
                         kFix);
    }
    for (const LanAddress& own : info->addresses)
      if (!own.mac.none()) subnets.insert(own.subnet().text());
  }
  return bad_address(
      subject + " is in no host's subnet; choose an unused address in " +
      (subnets.empty() ? "a LAN of the hosts" : listed({subnets.begin(), subnets.end()})));
}

Status check_one_at_a_time(const ServiceSpec& spec, const std::string& subject) {
  if (!spec.update.start_first && !spec.rollback.start_first) return {};
  return bad_address(
      subject + " cannot be shared by an old and a new task; set the update order to stop-first");
}

Status check_fixed_on_overlay(const NetworkDoc& network, Ipv4 address, const std::string& service,
                              const Catalog& catalog) {
  if (auto usable = may_have_fixed(catalog, network, address, service); !usable) return usable;
  for (const auto& [node, containers] : catalog.containers())
    for (const auto& [id, container] : containers)
      if (std::ranges::count(container->attachments, address, &Attachment::address) != 0)
        return bad_address("network " + network.name + ": address " + address.text() +
                           " is in use by container " + container->name + " on node " +
                           catalog.name_of(node) +
                           "; disconnect that container, or choose another address");
  return {};
}

Status check_fixed(const ServiceDoc& service, const NetworkRef& ref, const Catalog& catalog) {
  const ServiceSpec& spec = service.spec;
  const std::string subject = "the fixed address " + ref.address.text();
  if (is_global(spec) || spec.replicas > 1)
    return bad_address(subject + " needs a service with one replica, and " + service.name +
                       " has " +
                       (is_global(spec) ? "one on every host" : std::to_string(spec.replicas)) +
                       "; remove the address and use the service's name, or scale it to 1, which "
                       "deletes the other replicas' anonymous volumes");
  if (auto alone = check_one_at_a_time(spec, subject); !alone) return alone;
  if (const auto network = network_by_id(catalog.networks(), ref.target))
    return check_fixed_on_overlay(*network, ref.address, service.name, catalog);
  if (const auto lan = network_by_id(catalog.lans(), ref.target); lan && assigns_addresses(*lan))
    if (!lan->subnet.contains(ref.address) || unassignable_addresses(*lan).contains(ref.address))
      return bad_address(subject + " is not one that network " + lan->name +
                         " can assign; choose an unused address in " + lan->subnet.text());
  if (const NodeInfo* owner = host_with_address(catalog, ref.address))
    return bad_address(subject + " is the address of node " + owner->name + "; choose another");
  if (floating_addresses(catalog).contains(ref.address))
    return bad_address(subject + " is a floating address; choose another");
  return check_reserved_for(catalog, ref.target, ref.address, service.name);
}

/// How many addresses the service's tasks take on the network at once. A fixed one takes room only
/// in a small subnet.
uint64_t addresses_wanted(const ServiceSpec& spec, const NetworkDoc& network,
                          const Catalog& catalog) {
  const auto ref = std::ranges::find(spec.networks, network.id, &NetworkRef::target);
  if (ref == spec.networks.end() || (!ref->address.none() && !network.small())) return 0;
  if (is_global(spec)) return catalog.roster().size();
  return is_job(spec) ? std::min(spec.max_concurrent, spec.replicas) : spec.replicas;
}

Status check_room(const ServiceDoc& service, const ServiceDoc* before, const NetworkDoc& network,
                  const Catalog& catalog) {
  const uint64_t own = addresses_wanted(service.spec, network, catalog);
  if (!lends_slices(network) ||
      (before != nullptr && own <= addresses_wanted(before->spec, network, catalog)))
    return {};
  uint64_t others = 0;
  for (const auto& [name, other] : catalog.services())
    if (name != service.name) others += addresses_wanted(other->spec, network, catalog);
  const uint64_t room = network.small() ? small_pool(network).size()
                                        : uint64_t{last_index(network)} *
                                              container_range(*slice_of(network, 1)).count;
  if (own == 0 || others + own <= room) return {};
  return bad_address("network " + network.name + " is full: its subnet " + network.subnet.text() +
                     " holds " + std::to_string(room) +
                     " containers, and its services would have " + std::to_string(others + own) +
                     "; use fewer replicas, or recreate it with a larger --subnet or with none");
}

Status assign_on_lan(ServiceDoc& service, const ServiceDoc* before, const NetworkDoc& lan,
                     const Catalog& catalog) {
  const std::string subject = "an address on network " + lan.name;
  if (service.spec.mode != ServiceMode::kReplicated)
    return bad_address(subject + " belongs to a replica, so " + service.name +
                       " must be a replicated service; or create the network with --config-from");
  if (auto alone = check_one_at_a_time(service.spec, subject); !alone) return alone;
  std::set<Ipv4> taken = unassignable_addresses(lan);
  taken.merge(floating_addresses(catalog));
  for (const NodeInfo* info : member_infos(catalog))
    for (const LanAddress& own : info->addresses) taken.insert(own.address);
  const ReservedAddresses reserved = reserved_addresses(catalog.services(), lan.name);
  for (const auto& [address, owner] : reserved) taken.insert(address);

  for (uint32_t slot = 1; slot <= service.spec.replicas; ++slot) {
    const std::string key = replica_address_key(lan.name, slot);
    std::optional<Ipv4> address;
    if (before != nullptr && before->addresses.contains(key)) address = before->addresses.at(key);
    const auto owner = reserved.find(address.value_or(Ipv4()));
    if (owner == reserved.end() || owner->second->id != service.id)
      address = free_lan_address(lan, taken);
    if (!address)
      return bad_address(
          "network " + lan.name + " is full: " + lan.lan->range.value_or(lan.subnet).text() +
          " has no address for replica " + std::to_string(slot) + " of " + service.name +
          "; use fewer replicas, or recreate it with a larger --ip-range");
    taken.insert(*address);
    service.addresses[key] = *address;
  }
  return {};
}

/// Those that the service has stay.
void assign_virtual_ips(ServiceDoc& service, const Catalog& catalog,
                        const FormerAddresses& former) {
  for (const NetworkRef& ref : service.spec.networks) {
    const auto network = network_by_id(catalog.networks(), ref.target);
    if (!network || !has_address_in(service.spec, network->id)) continue;
    const auto present = service_addresses(*network, catalog.services());
    if (const auto own = present.find(service.id); own != present.end())
      service.addresses[network->id] = own->second;
    else if (const auto free =
                 free_service_address(*network, catalog.services(), service.name, former))
      service.addresses[network->id] = *free;
  }
}

/// Replicas keep what they have, or else what they had before the service was removed.
void assign_in_small_subnet(ServiceDoc& service, const NetworkDoc& network, const Catalog& catalog,
                            const FormerAddresses& former) {
  const auto wishing = std::make_shared<ServiceDoc>(service);
  const auto write_down = [&](const Services& services, ServiceDoc& to) {
    for (const auto& [replica, address] : replica_addresses(network, services))
      if (replica.first == service.name)
        to.addresses[small_address_key(network, replica.second)] = address;
  };
  Services services = catalog.services();
  for (const auto& [name, addresses] : former)
    if (name == service.name && !services.contains(name)) wishing->addresses = addresses;
  write_down(services, *wishing);
  services[service.name] = wishing;
  write_down(services, service);
}

/// The subnet that the hosts have on this interface.
Result<Ipv4Prefix> subnet_on_device(const std::string& device, const Catalog& catalog) {
  for (const NodeInfo* info : member_infos(catalog))
    for (const HostRoute& route : info->routes)
      for (const LanAddress& own : info->addresses)
        if (route.device == device && route.prefix == own.subnet()) return route.prefix;
  return bad_address("no host has an IPv4 address on the parent interface '" + device +
                     "'; name the LAN's subnet, or correct the option parent");
}

bool some_host_has(const Catalog& catalog, Ipv4 address) {
  const auto on_dockers_bridge = [&](const HostRoute& route) {
    return (route.device.starts_with("docker") || route.device.starts_with("br-")) &&
           route.prefix.contains(address);
  };
  const auto infos = member_infos(catalog);
  return address.value >> 24 == 127 || infos.size() < catalog.roster().size() ||
         host_with_address(catalog, address) != nullptr ||
         floating_addresses(catalog).contains(address) ||
         std::ranges::any_of(infos, [&](const NodeInfo* info) {
           return std::ranges::any_of(info->routes, on_dockers_bridge);
         });
}

}  // namespace

Status check_reserved_for(const Catalog& catalog, const std::string& network, Ipv4 address,
                          const std::string& service) {
  const ReservedAddresses reserved = reserved_addresses(catalog.services(), network);
  const auto owner = reserved.find(address);
  if (owner == reserved.end() || owner->second->name == service) return {};
  return bad_address("address " + address.text() + " is already in use by service " +
                     owner->second->name + "; choose another");
}

Status may_have_fixed(const Catalog& catalog, const NetworkDoc& network, Ipv4 address,
                      const std::string& service) {
  const std::string why = why_not_assignable(network, address);
  if (why.empty()) return check_reserved_for(catalog, network.id, address, service);
  const ReservedAddresses reserved = reserved_addresses(catalog.services(), network.id);
  std::string fix = "choose another";
  for (uint64_t i = std::min<uint64_t>(network.subnet.size(), 256); i-- > 0;)
    if (const Ipv4 other = network.subnet.at(i);
        !reserved.contains(other) && why_not_assignable(network, other).empty())
      fix = "choose another, such as " + other.text();
  return bad_address("network " + network.name + ": the fixed address " + address.text() + " " +
                     why + "; " + fix);
}

Status check_addresses(const ServiceDoc& service, const ServiceDoc* before,
                       const Catalog& catalog) {
  // Other hosts enter by that network, from an address that a small subnet has no room for.
  if (const NetworkDoc* entry = encrypted_entry(service.spec, catalog.networks());
      entry != nullptr && entry->small())
    return bad_address("service " + service.name +
                       " publishes ports through the encrypted network " + entry->name +
                       ", whose subnet " + entry->subnet.text() +
                       " is too small for that; use a /24 or larger");
  std::set<Ipv4> floating =
      service.spec.floating.empty() ? std::set<Ipv4>() : floating_addresses(catalog);
  for (const Ipv4 address : service.spec.floating) {
    if (!floating.insert(address).second) continue;
    if (floating.size() > kMaxFloating)
      return bad_address("a cluster has at most " + std::to_string(kMaxFloating) +
                         " floating addresses; let services share one");
    if (auto usable = check_floating(address, catalog); !usable) return usable;
  }
  for (const NetworkRef& ref : service.spec.networks) {
    if (!ref.address.none())
      if (auto usable = check_fixed(service, ref, catalog); !usable) return usable;
    if (const auto network = network_by_id(catalog.networks(), ref.target))
      if (auto fits = check_room(service, before, *network, catalog); !fits) return fits;
  }
  return {};
}

Status assign_lan_addresses(ServiceDoc& service, const ServiceDoc* before, const Catalog& catalog) {
  for (const NetworkRef& ref : service.spec.networks)
    if (const auto lan = network_by_id(catalog.lans(), ref.target);
        lan && ref.address.none() && assigns_addresses(*lan))
      if (auto given = assign_on_lan(service, before, *lan, catalog); !given) return given;
  return {};
}

Status give_addresses(ServiceDoc& service, const ServiceDoc* before, const Catalog& catalog,
                      const FormerAddresses* former) {
  static const FormerAddresses kNone;
  if (former == nullptr) former = &kNone;
  if (auto usable = check_addresses(service, before, catalog); !usable) return usable;
  service.addresses.clear();
  assign_virtual_ips(service, catalog, *former);
  for (const NetworkRef& ref : service.spec.networks)
    if (const auto network = network_by_id(catalog.networks(), ref.target);
        network && network->small())
      assign_in_small_subnet(service, *network, catalog, *former);
  return assign_lan_addresses(service, before, catalog);
}

Result<NetworkDoc> lan_network(const NewNetwork& asked, const Catalog& catalog, WallTime now) {
  NetworkDoc doc;
  doc.id = doc.name = asked.name;
  doc.attachable = asked.attachable;
  doc.internal = asked.internal;
  doc.labels = asked.labels;
  doc.options = asked.options;
  doc.lan = asked.lan;
  doc.created = now;
  if (is_docker_id(doc.name))
    return bad_address("network name " + doc.name + " looks like an id; choose another");
  if (!assigns_addresses(doc)) return doc;
  const auto parent = asked.options.find("parent");
  if (parent == asked.options.end())
    return bad_address(
        "network " + doc.name +
        " needs the hosts' LAN interface; add the option parent, such as parent=eth0");
  const auto subnet =
      asked.subnet ? Result<Ipv4Prefix>(*asked.subnet) : subnet_on_device(parent->second, catalog);
  if (!subnet) return fail(subnet.error());
  doc.subnet = *subnet;
  doc.gateway = asked.gateway.value_or(doc.subnet.at(1));
  for (const auto* networks : {&catalog.lans(), &catalog.networks()})
    for (const auto& [name, other] : *networks)
      if (other->subnet.bits != 0 && other->subnet.overlaps(doc.subnet))
        return bad_address(
            "subnet " + doc.subnet.text() + " overlaps network " + name +
            "; Docker allows one network in a subnet, so use that one as an external network");
  return doc;
}

std::vector<std::string> address_warnings(const Catalog& catalog) {
  std::vector<std::string> out;
  for (const auto& [name, service] : catalog.services()) {
    std::vector<std::pair<std::string, Ipv4>> held;
    for (const NetworkRef& ref : service->spec.networks)
      if (!ref.address.none()) held.emplace_back(ref.target, ref.address);
    for (const auto& [key, address] : service->addresses)
      if (const size_t slash = key.find('/'); slash != key.npos)
        held.emplace_back(key.substr(0, slash), address);
    for (const auto& [network, address] : held)
      if (const auto own = check_reserved_for(catalog, network, address, name); !own)
        out.push_back("service " + name + ": " + own.error().message);
    for (const PortSpec& port : service->spec.ports)
      for (const std::string& text : port.addresses)
        if (const auto address = Ipv4::parse(text);
            address && !address->none() && !some_host_has(catalog, *address))
          out.push_back("service " + name + ": port " + std::to_string(port.published) +
                        " is bound to " + text +
                        ", which no host has; bind it to a host's address or a floating address");
  }
  return out;
}

}  // namespace kith
