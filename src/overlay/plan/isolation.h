#pragma once

#include "overlay/plan/host_events.h"
#include "overlay/plan/nft_ruleset.h"
#include "overlay/plan/overlay_view.h"

namespace kith {

/// Follows the networks that each task has, which may differ from its service's during an update.
[[nodiscard]] IngressIsolation isolation_of(const OverlayView& view, const NetworkDoc& ingress);

/// IngressIsolation::containers.
[[nodiscard]] std::map<std::string, IngressContainer> ingress_containers(
    const std::vector<HostContainer>& containers);

/// It publishes a port, and the networks that it names are all internal.
[[nodiscard]] bool is_confined(const ServiceSpec& spec, const Networks& networks);

}  // namespace kith
