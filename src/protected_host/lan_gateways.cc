#include "protected_host/lan_gateways.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "base/ipv4.h"
#include "base/json.h"

namespace kith::protected_host {
namespace {

constexpr int kChoosesNoGateway = 29;  ///< Docker's version
/// Of the addresses that are tried for a gateway that leads nowhere.
constexpr uint64_t kMostGatewaysTried = 256;

bool is_lan_network(const Json& request) {
  const std::string driver = text_at(request, "Driver");
  const std::string ipam = text_of(&field(request, {"IPAM", "Driver"}));
  return (driver == "macvlan" || driver == "ipvlan") && (ipam.empty() || ipam == "default") &&
         field(request, {"IPAM", "Config"}).is_array();
}

bool routes_by_gateway(const Json& request) {
  return is_lan_network(request) && field(request, {"Internal"}) != true &&
         !text_of(&field(request, {"Options", "ipvlan_mode"})).starts_with("l3");
}

/// The address this far into a prefix of either family. Empty if the prefix is too small.
std::string address_in_prefix(const std::string& prefix, uint64_t offset) {
  if (const auto four = Ipv4Prefix::parse(prefix))
    return offset < four->size() ? four->at(offset).text() : "";
  const size_t colon = prefix.rfind(':');
  const size_t slash = prefix.find('/');
  if (colon == std::string::npos || slash == std::string::npos || slash < colon) return {};
  if (offset == 0) return prefix.substr(0, slash);
  uint64_t group = 0;
  std::from_chars(prefix.data() + colon + 1, prefix.data() + slash, group, 16);
  std::array<char, 4> digits{};
  const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), group + offset, 16);
  return end.ec == std::errc() ? prefix.substr(0, colon + 1) + std::string(digits.data(), end.ptr)
                               : "";
}

/// The first address of the range, unless that is the subnet's own.
std::string implied_gateway(const Json& range) {
  const std::string subnet = text_at(range, "Subnet");
  const std::string first = address_in_prefix(text_at(range, "IPRange"), 0);
  return first.empty() || first == address_in_prefix(subnet, 0) ? address_in_prefix(subnet, 1)
                                                                : first;
}

bool is_spoken_for(const std::string& address, const Json& range,
                   const std::set<std::string>& fixed) {
  const Json& reserved = field(range, {"AuxiliaryAddresses"});
  return fixed.contains(address) ||
         std::find(reserved.begin(), reserved.end(), address) != reserved.end();
}

/// As near to none as an older Docker allows. Routers have a subnet's first or last address, so it
/// searches down from the one before the last, and prefers one that containers cannot get.
std::string idle_gateway(const Json& range, const std::set<std::string>& fixed) {
  constexpr int kIpv6Bits = 128;
  constexpr int kGroupBits = 16;
  const std::string subnet = text_at(range, "Subnet");
  int bits = 0;
  std::from_chars(subnet.data() + (subnet.find('/') + 1), subnet.data() + subnet.size(), bits);
  const auto four = Ipv4Prefix::parse(subnet);
  const uint64_t size =
      four ? four->size() : uint64_t{1} << std::clamp(kIpv6Bits - bits, 0, kGroupBits);
  const auto pool = Ipv4Prefix::parse(text_at(range, "IPRange"));
  std::string in_pool;
  for (uint64_t back = 3; back < std::min(size, kMostGatewaysTried); ++back) {
    std::string address = address_in_prefix(subnet, size - back);
    if (is_spoken_for(address, range, fixed)) continue;
    if (!pool || !four || !pool->contains(four->at(size - back))) return address;
    if (in_pool.empty()) in_pool = address;
  }
  return in_pool;
}

}  // namespace

void name_gateways(Json& request, int docker) {
  if (docker == 0 || !is_lan_network(request)) return;
  const bool implied = docker < kChoosesNoGateway && routes_by_gateway(request);
  for (Json& range : request["IPAM"]["Config"])
    if (range.is_object() && text_at(range, "Gateway").empty())
      range["Gateway"] = implied ? implied_gateway(range) : "";
}

void fit_gateways(Json& request, int docker, const std::set<std::string>& fixed) {
  if (docker == 0 || !is_lan_network(request)) return;
  const bool routes = routes_by_gateway(request);
  for (Json& range : request["IPAM"]["Config"]) {
    if (!range.is_object() || !text_at(range, "Gateway").empty()) continue;
    // An old record is taken for an old Docker's, unless its containers could not have run there.
    if (routes && !range.contains("Gateway") && !text_at(range, "IPRange").ends_with("/32") &&
        !is_spoken_for(implied_gateway(range), range, fixed))
      range["Gateway"] = implied_gateway(range);
    else if (docker < kChoosesNoGateway)
      range["Gateway"] = idle_gateway(range, fixed);
  }
}

std::string lost_gateway(const Json& existing, const Json& wanted) {
  if (!routes_by_gateway(wanted)) return {};
  for (const Json& range : field(wanted, {"IPAM", "Config"}))
    for (const Json& other : field(existing, {"IPAM", "Config"}))
      if (std::string gateway = text_at(range, "Gateway");
          !gateway.empty() && text_at(range, "Subnet") == text_at(other, "Subnet") &&
          other.contains("Gateway") && text_at(other, "Gateway").empty())
        return gateway;
  return {};
}

}  // namespace kith::protected_host
