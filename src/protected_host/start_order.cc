#include "protected_host/start_order.h"

#include <algorithm>
#include <charconv>

#include "base/json.h"

namespace kith::protected_host {
namespace {

constexpr uint64_t kOutOfReach = UINT64_MAX;
/// The network's own address and its gateway.
constexpr uint64_t kReservedAddresses = 2;

/// Of `fd00::2` or `fd00::100/120`: what follows the last colon.
uint64_t last_group(std::string_view address) {
  uint64_t out = 0;
  address.remove_prefix(address.rfind(':') + 1);
  std::from_chars(address.data(), address.data() + address.size(), out, 16);
  return out;
}

/// `range`: of IPAM.Config.
uint64_t offset_in(const Json& range, const std::string& address) {
  std::string pool = text_at(range, "IPRange");
  if (pool.empty()) pool = text_at(range, "Subnet");
  if (const auto four = Ipv4::parse(address)) {
    const auto prefix = Ipv4Prefix::parse(pool);
    return prefix && prefix->contains(*four) ? four->value - prefix->base.value : kOutOfReach;
  }
  const size_t colon = pool.rfind(':');
  if (colon == std::string::npos || !address.starts_with(pool.substr(0, colon + 1)) ||
      address.rfind(':') != colon || last_group(address) < last_group(pool))
    return kOutOfReach;
  return last_group(address) - last_group(pool);
}

/// At least so many addresses go out before one of the container's fixed ones.
uint64_t addresses_below(const Inspected& holder, const std::string& name,
                         const DockerView::Network& network) {
  const Json body = Json::parse(holder.body, nullptr, false);
  const Json request = Json::parse(network.request, nullptr, false);
  const Json& fixed = field(body, {"Endpoints", name.c_str(), "IPAMConfig"});
  uint64_t offset = kOutOfReach;
  for (const Json& range : field(request, {"IPAM", "Config"}))
    for (const char* key : {"IPv4Address", "IPv6Address"})
      offset = std::min(offset, offset_in(range, text_at(fixed, key)));
  return offset - std::min(offset, kReservedAddresses);
}

}  // namespace

StartOrder::StartOrder(const DockerView& docker, std::set<std::string> owed)
    : docker_(docker), owed_(std::move(owed)) {
  const auto could_take = [&](const Claim& claim, const std::set<std::string>& starting) {
    uint64_t others = 0;
    for (const auto& [id, one] : docker_.containers)
      if (&one != claim.holder && one.networks.contains(claim.network) &&
          (one.active() || starting.contains(id)))
        ++others;
    return others > claim.below && std::ranges::any_of(starting, [&](const std::string& id) {
             const Inspected* one = docker_.find(id);
             return one != nullptr && one->networks.contains(claim.network) &&
                    !one->fixed_on.contains(claim.network);
           });
  };
  for (const auto& [id, one] : docker_.containers)
    for (const std::string& name : one.fixed_on) {
      if (!owed_.contains(id) || !docker_.networks.contains(name)) continue;
      const Claim claim{&one, name, addresses_below(one, name, docker_.networks.at(name))};
      if (could_take(claim, owed_)) claims_.push_back(claim);
    }
  for (const Claim& claim : claims_) add_first(*claim.holder);
  for (const Claim& claim : claims_)
    if (claim.holder->partners.empty() && could_take(claim, first_))
      urgent_.insert(claim.holder->id);
}

void StartOrder::add_first(const Inspected& one) {
  if (!first_.insert(one.id).second) return;
  for (const auto& [id, other] : docker_.containers)
    if (owed_.contains(id) && needs(one, other)) add_first(other);
}

bool StartOrder::waits(const Inspected& one, Duration waited) const {
  if (urgent_.contains(one.id)) return false;
  const auto could_take = [&](const Claim& claim) {
    return one.networks.contains(claim.network) && !one.fixed_on.contains(claim.network) &&
           (!first_.contains(one.id) || urgent_.contains(claim.holder->id));
  };
  const auto is_awaited = [&](const auto& other) {
    return start_waits_for(one, other.second, owed_.contains(other.first), waited);
  };
  return std::ranges::any_of(claims_, could_take) ||
         std::ranges::any_of(docker_.containers, is_awaited);
}

}  // namespace kith::protected_host
