#include "overlay/plan/small_subnet.h"

#include <algorithm>
#include <tuple>

namespace kith {

std::vector<Ipv4> small_pool(const NetworkDoc& network) {
  const uint64_t size = network.subnet.size();
  std::vector<Ipv4> out;
  for (uint64_t i = 0; i < size; ++i) {
    const uint64_t offset = (size / 2 + i) % size;
    const Ipv4 address = network.subnet.at(offset);
    if (offset != 0 && offset != size - 1 && address != network.gateway) out.push_back(address);
  }
  return out;
}

std::string small_address_key(const NetworkDoc& network, uint32_t slot) {
  return network.id + "." + std::to_string(slot);
}

ReplicaAddresses replica_addresses(const NetworkDoc& network, const Services& services) {
  if (!network.small()) return {};
  std::vector<Ipv4> pool = small_pool(network);
  std::vector<const ServiceDoc*> users;
  for (const auto& [name, doc] : services) {
    const ServiceSpec& spec = doc->spec;
    const auto ref = std::ranges::find(spec.networks, network.id, &NetworkRef::target);
    if (ref == spec.networks.end()) continue;
    if (!ref->address.none())
      std::erase(pool, ref->address);
    else if (spec.mode == ServiceMode::kReplicated && !spec.update.start_first &&
             !spec.rollback.start_first)
      users.push_back(doc.get());
  }
  std::ranges::sort(users, {},
                    [](const ServiceDoc* doc) { return std::tie(doc->created, doc->id); });

  std::vector<ReplicaAddresses::key_type> replicas;
  std::vector<Wish> wishes;
  for (const ServiceDoc* doc : users)
    for (uint32_t slot = 1; slot <= doc->spec.replicas && slot <= pool.size(); ++slot) {
      replicas.emplace_back(doc->name, slot);
      Wish& wish = wishes.emplace_back();
      if (const auto at = doc->addresses.find(small_address_key(network, slot));
          at != doc->addresses.end())
        wish.wished = static_cast<uint32_t>(std::ranges::find(pool, at->second) - pool.begin());
    }
  const auto granted = grant(wishes, static_cast<uint32_t>(pool.size()));
  ReplicaAddresses out;
  for (size_t i = 0; i < replicas.size(); ++i)
    if (const auto place = granted[i]) out[replicas[i]] = pool[*place];
  return out;
}

std::vector<Ipv4> borrowing_order(const NetworkDoc& network, size_t rank, size_t hosts) {
  std::vector<Ipv4> pool = small_pool(network);
  std::ranges::sort(pool, {}, [&](Ipv4 address) {
    return std::pair(address.value % hosts != rank, ~address.value);
  });
  return pool;
}

}  // namespace kith
