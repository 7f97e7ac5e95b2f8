#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "overlay/plan/forwarding.h"
#include "overlay/plan/overlay_view.h"
#include "overlay/plan/path_probe.h"

namespace kith {

/// Each host that is here with containers on a network that is up on this host too: on the first
/// plain one of these networks, and then on the first encrypted one. `mtus`: by id of the networks
/// that are up, what the kernel has.
[[nodiscard]] std::vector<PathPeer> path_peers(const OverlayView& view, const HostOverlay& overlay,
                                               const std::map<std::string, uint32_t>& mtus);

/// Where this host answers.
[[nodiscard]] PathSites path_sites(const HostOverlay& overlay,
                                   const std::map<std::string, uint32_t>& mtus);

/// Running containers, on networks that are up here, that no live agent vouches for: their host is
/// suspect or dead, or has not confirmed them. Only a ping tells whether they still serve.
[[nodiscard]] std::set<Ipv4> doubtful_containers(const OverlayView& view,
                                                 const std::map<std::string, uint32_t>& mtus);

/// A container in a small subnet has no route back to another host. For each of `containers` that
/// is in one: the bridge of its host, which is pinged in its place.
[[nodiscard]] std::map<Ipv4, Ipv4> ping_stand_ins(const OverlayView& view,
                                                  const std::set<Ipv4>& containers);

/// What to test and where to answer.
struct PathPlan {
  std::vector<PathPeer> peers;
  PathSites sites;
  std::set<Ipv4> containers = {};  ///< to ping
  std::map<Ipv4, Ipv4> stand_ins = {};
  bool operator==(const PathPlan&) const = default;
};

/// What a fault means and how to mend it, in one line.
[[nodiscard]] std::string path_fault_text(const PathState& fault, uint16_t vxlan_port,
                                          const std::string& underlay_address);

}  // namespace kith
