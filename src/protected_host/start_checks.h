#pragma once

// What a trial cannot show, because Docker checks it only when it starts a container, or because
// the trial would be noticed. Each function gives reasons with their fixes.

#include "protected_host/effects.h"

namespace kith::protected_host {

/// The host that is asked, and its part in the unit.
struct Standby {
  std::string name;
  std::string docker_root = {};
  uint64_t docker_starts = 0;
  std::set<std::string> excluded = {};  ///< as in HostUnit
  std::vector<Ipv4> floating = {};
};

/// `request`: the container's, translated for this host.
[[nodiscard]] std::vector<std::string> missing_devices(Step& step, const Standby& host,
                                                       const Container& container,
                                                       const Json& request);
/// Empty if Docker has the request's log driver.
[[nodiscard]] std::string missing_log_driver(Step& step, const Standby& host,
                                             const Container& container, const Json& request);
/// The request's ports, without those that Docker chooses.
[[nodiscard]] std::set<UnitPort> published_ports(const Json& request);
/// `networks`: this host is to have these.
[[nodiscard]] std::vector<std::string> missing_addresses(Step& step, const Standby& host,
                                                         const Container& container,
                                                         const Json& request,
                                                         const Provisions& networks);
/// Of the request that creates a network here. Empty if nothing speaks against it.
[[nodiscard]] std::string network_obstacle(Step& step, const Standby& host, const Json& request);
/// The same for a volume.
[[nodiscard]] std::string volume_driver_obstacle(Step& step, const Standby& host,
                                                 const Json& request);

}  // namespace kith::protected_host
