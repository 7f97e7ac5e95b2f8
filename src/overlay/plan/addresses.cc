#include "overlay/plan/addresses.h"

namespace kith {

std::optional<Ipv4> AddressGiver::give(const std::string& network_id, const Ipv4Prefix& slice,
                                       const std::function<bool(Ipv4)>& in_use) {
  const AddressRange range = container_range(slice);
  Ipv4& last = last_[network_id];
  const uint32_t from = range.contains(last) ? last.value - range.first.value + 1 : 0;
  for (uint32_t i = 0; i < range.count; ++i) {
    const Ipv4 address{range.first.value + (from + i) % range.count};
    if (in_use(address)) continue;
    last = address;
    return address;
  }
  return std::nullopt;
}

}  // namespace kith
