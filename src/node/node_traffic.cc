// Node: where connections to service addresses and published ports go, and which paths are tested.

#include <algorithm>
#include <utility>

#include "node/node.h"
#include "overlay/plan/traffic.h"

namespace kith {
namespace {

/// After a start; then what is up has to do without the others.
constexpr Duration kNetworksComeUp = std::chrono::seconds(30);

}  // namespace

OwnPorts Node::own_ports() const {
  return {setup_.address.port, setup_.overlay.port};
}

Drafting Node::drafting() const {
  Drafting out{self(), setup_.overlay, own_ports(), usable_voters(), {}};
  out.containers_known = !setup_.has_engine || host_containers_listed_;
  if (out.voters != 0) return out;
  if (const auto voters = first_voters(); !voters) out.no_voters = voters.error().message;
  return out;
}

/// What is not known to be here yet leads nowhere; what was told before goes on meanwhile.
void Node::look_at_traffic(const OverlayView& view, Now now) {
  // After a start, what an earlier agent wrote stays until all of it can be worked out anew.
  const auto is_settled = [&](const HostNetwork& network) {
    return networks_up_.contains(network.id) || network_faults_.contains(network.id);
  };
  if (!traffic_told_ && !std::ranges::all_of(overlay_told_.networks, is_settled)) {
    if (traffic_due_ == kNever) traffic_due_ = now.mono + kNetworksComeUp;
    grown_at_ = traffic_due_;
    if (now.mono < traffic_due_) return;
  }
  std::vector<BridgedNetwork> here;
  for (const HostNetwork& network : overlay_told_.networks)
    if (networks_up_.contains(network.id))
      here.push_back({network.id, {network.bridge, network.subnet, network.internal, true}});
  const Instant grown = now.mono - kYoung;
  grown_at_ = kNever;
  if (!here.empty())
    for (const auto& [node, records] : view.records)
      for (const Attached& attached : records->attached)
        if (attached.healthy && !attached.checked && attached.since > grown)
          grown_at_ = std::min(grown_at_, attached.since + kYoung);
  Ruleset rules = ruleset_of(traffic_of(view, here, own_ports(), grown));
  if (traffic_told_ == rules) return;
  traffic_told_ = rules;
  out_.traffic = std::move(rules);
}

void Node::look_at_paths(const OverlayView& view) {
  PathPlan paths{path_peers(view, overlay_told_, networks_up_),
                 path_sites(overlay_told_, networks_up_)};
  if (paths == paths_told_) return;
  paths_told_ = paths;
  out_.paths = std::move(paths);
}

}  // namespace kith
