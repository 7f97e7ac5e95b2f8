#include "state/ingress.h"

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "base/json.h"
#include "state/in_place.h"
#include "state/network_options.h"

namespace kith {

bool uses_ingress(const ServiceSpec& spec) {
  return std::ranges::any_of(spec.ports, [](const PortSpec& port) { return !port.host_mode; });
}

bool has_local_ports(const ServiceSpec& spec) {
  return spec.labels.contains(kInPlaceLabel) ||
         std::ranges::any_of(spec.ports, &PortSpec::host_mode) ||
         std::ranges::count(spec.networks, "host", &NetworkRef::target) != 0;
}

namespace {

using Own = std::vector<PortSpec>;

bool has_port(const Own& own, const std::string& protocol, uint16_t number) {
  return std::ranges::any_of(own, [&](const PortSpec& port) {
    return port.protocol == protocol && port.published <= number && number <= port.last();
  });
}

bool had_port(const ServiceDoc* before, const PortSpec& port) {
  return before != nullptr && std::ranges::any_of(before->spec.ports, [&](const PortSpec& one) {
           return one.published == port.published && one.protocol == port.protocol &&
                  one.host_mode == port.host_mode && one.count == port.count &&
                  one.addresses == port.addresses;
         });
}

/// `choose(port, own ports)` for each port of every host that names none; 0: it goes on without.
template <class Choose>
Result<std::string> fill_in(std::string_view spec_json, Choose choose) {
  const auto spec = parse_service_spec(spec_json);
  if (!spec) return fail(spec.error());
  Own own = spec->ports;
  std::optional<Json> json = parse_object(spec_json);
  bool changed = false;
  for (size_t i = 0; i < spec->ports.size(); ++i) {
    const PortSpec& port = spec->ports[i];
    if (port.host_mode || port.published != 0) continue;
    const Result<uint16_t> chosen = choose(port, own);
    if (!chosen) return fail(chosen.error());
    if (*chosen == 0) continue;
    own[i].published = *chosen;
    (*json)["EndpointSpec"]["Ports"][i]["PublishedPort"] = *chosen;
    changed = true;
  }
  return changed ? dump_sorted(*json) : std::string(spec_json);
}

}  // namespace

Result<std::string> with_ports(std::string_view spec_json, const PortTaken& taken) {
  return fill_in(spec_json, [&](const PortSpec& port, const Own& own) -> Result<uint16_t> {
    for (uint16_t free = kFirstFreePort; free <= kLastFreePort; ++free)
      if (!has_port(own, port.protocol, free) && !taken(port.protocol, free)) return free;
    return fail(ErrorCode::kUnavailable, "EndpointSpec: all " + port.protocol + " ports from " +
                                             std::to_string(kFirstFreePort) + " to " +
                                             std::to_string(kLastFreePort) +
                                             " are published; name another");
  });
}

Result<std::string> with_kept_ports(std::string_view spec_json, const ServiceSpec& before) {
  return fill_in(spec_json, [&](const PortSpec& port, const Own& own) -> Result<uint16_t> {
    for (const PortSpec& had : before.ports)
      if (!had.host_mode && had.protocol == port.protocol && had.target == port.target &&
          !has_port(own, had.protocol, had.published))
        return had.published;
    return uint16_t{0};
  });
}

bool clash(const PortSpec& a, const PortSpec& b) {
  if (a.published == 0 || b.published == 0 || a.published > b.last() || b.published > a.last() ||
      a.protocol != b.protocol || (a.host_mode && b.host_mode))
    return false;
  // Whatever the family, because older agents open both.
  const auto unbound = [](const PortSpec& port) {
    return port.addresses.empty() || std::ranges::any_of(port.addresses, is_wildcard_address);
  };
  return unbound(a) || unbound(b) ||
         std::ranges::find_first_of(a.addresses, b.addresses) != a.addresses.end();
}

uint16_t OwnPorts::among(const PortSpec& port) const {
  for (const uint16_t own : {gossip, tunnel, copier, wireguard})
    if (port.published <= own && own <= port.last() && has(port.protocol, own)) return own;
  return 0;
}

Status check_own_ports(const ServiceSpec& spec, const ServiceDoc* before, const OwnPorts& own) {
  for (const PortSpec& port : spec.ports)
    if (const uint16_t taken = own.among(port); taken != 0 && !had_port(before, port))
      return fail(ErrorCode::kInvalid, "port '" + std::to_string(taken) + "/" + port.protocol +
                                           "' is used by kith between the hosts; publish another");
  return {};
}

Status check_ports(const ServiceSpec& spec, const ServiceDoc* before, const ServiceDoc& other) {
  const bool elder = before != nullptr &&
                     std::tie(before->created, before->id) < std::tie(other.created, other.id);
  for (const PortSpec& port : spec.ports)
    for (const PortSpec& theirs : other.spec.ports)
      if (clash(port, theirs) && !(elder && had_port(before, port)))
        return fail(ErrorCode::kInvalid,
                    "port '" + std::to_string(std::max(port.published, theirs.published)) +
                        "' is already in use by service '" + other.name + "' (" + other.id +
                        ") as " + (theirs.host_mode ? "a host-published port" : "an ingress port"));
  return {};
}

}  // namespace kith
