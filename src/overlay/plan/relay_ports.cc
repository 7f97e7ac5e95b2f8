#include "overlay/plan/relay_ports.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "base/hash.h"
#include "overlay/plan/traffic.h"
#include "state/network_options.h"

namespace kith {

bool is_public_client(Ipv4 address) {
  return std::ranges::none_of(kPrivateRanges,
                              [&](const Ipv4Prefix& range) { return range.contains(address); });
}

bool hides_clients(const ServiceSpec& spec, const PortSpec& port) {
  if (spec.labels.contains(kClientIpLabel) && !spec.preserves_client_ip) return true;
  return !port.addresses.empty() &&
         std::ranges::all_of(port.addresses, [](const std::string& text) {
           return kLoopbackRange.contains(port_key_address(text));
         });
}

bool shows_public_clients(const ServiceSpec& spec) {
  return std::ranges::any_of(spec.ports, [&](const PortSpec& port) {
    return !port.host_mode && !hides_clients(spec, port);
  });
}

std::map<const PortSpec*, uint16_t> relay_ports(const std::vector<RelayWish>& wishes) {
  constexpr uint64_t kAttempts = 256;
  struct Span {
    std::string_view protocol;
    int first;
    int count;
  };
  std::vector<Span> taken;
  taken.reserve(wishes.size());
  for (const auto& [port, keeps_number] : wishes)
    taken.push_back({port->protocol, port->published, port->count});
  const auto overlapping = [&](const PortSpec& port, int first) {
    return std::ranges::count_if(taken, [&](const Span& span) {
      return span.first < first + port.count && first < span.first + span.count &&
             span.protocol == port.protocol;
    });
  };
  std::map<const PortSpec*, uint16_t> out;
  for (const auto& [port, keeps_number] : wishes) {
    if (keeps_number || port->addresses.empty() || overlapping(*port, port->published) == 1) {
      out[port] = port->published;
      continue;
    }
    const uint64_t seed =
        stable_hash(port->addresses.front() + " " + std::to_string(port->published));
    for (uint64_t attempt = 0; attempt < kAttempts; ++attempt) {
      const auto first =
          static_cast<uint16_t>(1 + hash_combine(seed, attempt) % (65536U - port->count));
      if (overlapping(*port, first) != 0) continue;
      taken.push_back({port->protocol, first, port->count});
      out[port] = first;
      break;
    }
  }
  return out;
}

}  // namespace kith
