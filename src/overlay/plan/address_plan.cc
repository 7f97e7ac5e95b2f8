#include "overlay/plan/address_plan.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "base/hash.h"

namespace kith {
namespace {

uint64_t slice_count(const NetworkDoc& network) {
  return uint64_t{1} << (network.slice_bits - network.sliced().bits);
}

Ipv4Prefix slice(const NetworkDoc& network, uint64_t number) {
  const uint64_t size = uint64_t{1} << (32 - network.slice_bits);
  return {network.sliced().at(number * size), network.slice_bits};
}

/// Oldest first, on every node alike.
template <class Doc>
std::vector<const Doc*> by_age(const std::map<std::string, std::shared_ptr<const Doc>>& docs) {
  std::vector<const Doc*> out;
  for (const auto& [name, doc] : docs) out.push_back(doc.get());
  std::ranges::sort(out, {}, [](const Doc* doc) { return std::tie(doc->created, doc->id); });
  return out;
}

uint64_t hash_of(std::string_view id) {
  return stable_hash(id, stable_hash("kith overlay 1"));
}

}  // namespace

uint32_t last_index(const NetworkDoc& network) {
  return static_cast<uint32_t>(std::min<uint64_t>(kMaxIndex, slice_count(network) - 2));
}

std::optional<Ipv4Prefix> slice_of(const NetworkDoc& network, uint32_t index) {
  if (index == 0 || index > last_index(network)) return std::nullopt;
  return slice(network, index);
}

Ipv4 bridge_address(const Ipv4Prefix& slice) {
  return slice.at(1);
}

// Less the network's own address, the bridge's, and the last, which some take for a broadcast's.
AddressRange container_range(const Ipv4Prefix& slice) {
  return {slice.at(2), static_cast<uint32_t>(slice.size() - 3)};
}

bool lends_slices(const NetworkDoc& network) {
  constexpr uint8_t kRoomForAHundred = 25;
  return network.small() || network.slice_bits > kRoomForAHundred;
}

uint32_t index_at(const NetworkDoc& network, Ipv4 address) {
  return (address.value - network.subnet.base.value) >> (32 - network.slice_bits);
}

std::vector<Ipv4Prefix> spare_slices(const NetworkDoc& network, const std::set<uint32_t>& claimed,
                                     uint32_t own) {
  std::vector<Ipv4Prefix> out;
  if (!lends_slices(network)) return out;
  for (uint32_t index = last_index(network); index > 0; --index)
    if (index != own && !claimed.contains(index)) out.push_back(slice(network, index));
  if (out.empty()) return out;
  const auto rank = std::distance(claimed.begin(), claimed.lower_bound(own));
  const auto first = out.begin() + rank % std::ssize(out);
  std::rotate(out.begin(), first, out.end());
  return out;
}

Ipv4Prefix service_slice(const NetworkDoc& network) {
  return slice(network, slice_count(network) - 1);
}

// Less the first address, the resolver's and the broadcast's.
AddressRange service_range(const NetworkDoc& network) {
  if (network.small()) return {};
  const Ipv4Prefix all = service_slice(network);
  return {all.at(1), static_cast<uint32_t>(all.size() - 3)};
}

Ipv4 resolver_address(const NetworkDoc& network) {
  return network.small() ? network.gateway : network.subnet.at(network.subnet.size() - 2);
}

std::vector<std::optional<uint32_t>> grant(std::span<const Wish> wishes, uint32_t count) {
  std::vector<std::optional<uint32_t>> out(wishes.size());
  std::set<uint32_t> taken;
  for (size_t i = 0; i < wishes.size(); ++i)
    if (wishes[i].wished && *wishes[i].wished < count && taken.insert(*wishes[i].wished).second)
      out[i] = wishes[i].wished;
  for (size_t i = 0; i < wishes.size() && taken.size() < count; ++i) {
    if (out[i]) continue;
    auto number = static_cast<uint32_t>(wishes[i].hash % count);
    while (!taken.insert(number).second) number = (number + 1) % count;
    out[i] = number;
  }
  return out;
}

std::shared_ptr<const NetworkDoc> network_by_id(const Networks& networks, std::string_view id) {
  for (const auto& [name, network] : networks)
    if (network->id == id) return network;
  return nullptr;
}

std::map<std::string, uint32_t> settle_vnis(const Networks& networks) {
  const auto docs = by_age(networks);
  std::vector<Wish> wishes;
  for (const NetworkDoc* doc : docs) {
    Wish wish{std::nullopt, hash_of(doc->id)};
    if (doc->vni >= kFirstVni) wish.wished = doc->vni - kFirstVni;
    wishes.push_back(wish);
  }
  const auto granted = grant(wishes, kVniCount);
  std::map<std::string, uint32_t> out;
  for (size_t i = 0; i < docs.size(); ++i)
    if (granted[i]) out[docs[i]->id] = kFirstVni + *granted[i];
  return out;
}

uint32_t free_vni(const Networks& networks, std::string_view id) {
  std::set<uint32_t> taken;
  for (const auto& [other, vni] : settle_vnis(networks)) taken.insert(vni);
  auto number = static_cast<uint32_t>(hash_of(id) % kVniCount);
  while (taken.contains(kFirstVni + number)) number = (number + 1) % kVniCount;
  return kFirstVni + number;
}

bool has_address_in(const ServiceSpec& spec, std::string_view network_id) {
  return !spec.dnsrr && std::ranges::any_of(spec.networks, [&](const NetworkRef& network) {
    return network.target == network_id;
  });
}

std::map<std::string, Ipv4> service_addresses(const NetworkDoc& network, const Services& services) {
  const AddressRange range = service_range(network);
  std::vector<const ServiceDoc*> docs = by_age(services);
  std::erase_if(docs,
                [&](const ServiceDoc* doc) { return !has_address_in(doc->spec, network.id); });
  std::vector<Wish> wishes;
  for (const ServiceDoc* doc : docs) {
    Wish wish{std::nullopt, hash_combine(hash_of(doc->id), hash_of(network.id))};
    const auto at = doc->addresses.find(network.id);
    if (at != doc->addresses.end()) wish.wished = at->second.value - range.first.value;
    wishes.push_back(wish);
  }
  const auto granted = grant(wishes, range.count);
  std::map<std::string, Ipv4> out;
  for (size_t i = 0; i < docs.size(); ++i)
    if (granted[i]) out[docs[i]->id] = {range.first.value + *granted[i]};
  return out;
}

std::optional<Ipv4> free_service_address(const NetworkDoc& network, const Services& services,
                                         const std::string& name, const FormerAddresses& former) {
  const AddressRange range = service_range(network);
  std::set<Ipv4> taken;
  for (const auto& [id, address] : service_addresses(network, services)) taken.insert(address);
  std::set<Ipv4> vacated;
  for (const auto& [service, addresses] : former) {
    const auto at = addresses.find(network.id);
    if (at == addresses.end() || !range.contains(at->second) || taken.contains(at->second))
      continue;
    if (service == name) return at->second;
    vacated.insert(at->second);
  }
  for (uint32_t i = 0; i < range.count; ++i) {
    const Ipv4 address{range.first.value +
                       static_cast<uint32_t>((hash_of(name) + i) % range.count)};
    if (!taken.contains(address) && !vacated.contains(address)) return address;
  }
  if (vacated.empty()) return std::nullopt;
  return *vacated.begin();
}

std::vector<TakenPrefix> taken_prefixes(const Networks& networks,
                                        std::span<const NodeInfo* const> members) {
  std::vector<TakenPrefix> out;
  for (const auto& [name, network] : networks)
    for (const Ipv4Prefix& range : std::set{network->subnet, network->sliced()})
      out.push_back({range, "network " + name + "'s " + range.text()});
  for (const NodeInfo* info : members)
    for (const HostRoute& route : info->routes)
      out.push_back({route.prefix, "node " + info->name + "'s " + route.prefix.text() + " (" +
                                       route.device + ")"});
  return out;
}

bool occupies(const NetworkDoc& network, const Ipv4Prefix& range) {
  return network.subnet.overlaps(range) || network.sliced().overlaps(range);
}

const NetworkDoc* displaced(const Networks& networks) {
  const auto docs = by_age(networks);
  for (size_t younger = 1; younger < docs.size(); ++younger)
    for (size_t elder = 0; elder < younger; ++elder)
      if (occupies(*docs[elder], docs[younger]->subnet) ||
          occupies(*docs[elder], docs[younger]->sliced()))
        return docs[younger];
  return nullptr;
}

const TakenPrefix* overlapped(const Ipv4Prefix& subnet, std::span<const TakenPrefix> taken) {
  for (const TakenPrefix& one : taken)
    if (subnet.overlaps(one.prefix)) return &one;
  return nullptr;
}

std::optional<uint8_t> slice_bits_of(const OverlayConfig& config, const Ipv4Prefix& subnet) {
  if (subnet.bits + kFewestSliceBits > kSmallSlice) return std::nullopt;
  return static_cast<uint8_t>(
      std::min<int>(subnet.bits + config.node_prefix - config.network_prefix, kSmallSlice));
}

Result<Ipv4Prefix> choose_subnet(const OverlayConfig& config, std::string_view id,
                                 std::span<const TakenPrefix> taken) {
  const uint64_t count = uint64_t{1} << (config.network_prefix - config.pool.bits);
  const uint64_t size = uint64_t{1} << (32 - config.network_prefix);
  const uint64_t first = hash_of(id) % count;
  const TakenPrefix* last = nullptr;
  for (uint64_t i = 0; i < count; ++i) {
    const Ipv4Prefix subnet{config.pool.at((first + i) % count * size), config.network_prefix};
    const TakenPrefix* other = overlapped(subnet, taken);
    if (other == nullptr) return subnet;
    last = other;
  }
  return fail(ErrorCode::kTooLarge,
              "no subnet is free in overlay.pool " + config.pool.text() + ", which holds " +
                  std::to_string(count) + " of overlay.network_prefix " +
                  std::to_string(config.network_prefix) + " (the last one tried overlaps " +
                  last->name + "): name one with --subnet, or change these keys on every host");
}

}  // namespace kith
