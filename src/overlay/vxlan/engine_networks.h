#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/host_events.h"

namespace kith {

/// Of a network of the engine's that stands behind an overlay network: the id of that.
constexpr std::string_view kNetworkLabel = "io.kith.network";

/// A network of the engine's with our label.
struct EngineNetwork {
  std::string engine_id;
  std::string name;
  std::string id;  ///< of the overlay network
  Ipv4Prefix slice;
  uint32_t mtu = 0;
};

/// Whether the network is to be removed from the engine.
[[nodiscard]] bool is_obsolete(const EngineNetwork& network, const HostOverlay& wanted);
/// Body of POST /networks/create.
[[nodiscard]] std::string create_body(const HostNetwork& network, bool suffixed = false);
/// From GET /networks: the overlay names that have or need a suffix here (plan/engine_name.h).
[[nodiscard]] std::set<std::string> suffixed_names(const std::string& body);
/// From GET /networks: whether the engine is in a swarm, which may bring a network of any name
/// here.
[[nodiscard]] bool has_swarm_networks(const std::string& body);
/// From GET /networks; those without our label are left out.
[[nodiscard]] Result<std::vector<EngineNetwork>> engine_networks(const std::string& body);
/// From GET /containers/json?all=1; those on none of `networks` are left out. Ordered by id.
[[nodiscard]] Result<std::vector<HostContainer>> host_containers(
    const std::string& body, const std::vector<EngineNetwork>& networks);
/// From GET /containers/ID/json: its host name, DNS servers and namespace, and its aliases on each
/// network.
void add_names(const std::string& body, const std::vector<EngineNetwork>& networks,
               HostContainer& container);
/// Why the engine refused, in one line.
[[nodiscard]] std::string engine_words(int status, const std::string& body);
/// One line of GET /events: whether it may tell of a change to networks or who is on them.
[[nodiscard]] bool concerns_networks(std::string_view line);
/// The container that it has connected to one of `networks`, or disconnected; otherwise empty.
[[nodiscard]] std::string reattached_container(std::string_view line,
                                               const std::vector<EngineNetwork>& networks);

}  // namespace kith
