#pragma once

#include "overlay/vxlan/kernel_entries.h"

namespace kith {

/// Updates the ARP caches of the containers on `bridge` (an interface index) for each remote
/// container that may have had another MAC address before. The VXLAN port suppresses ARP, so a
/// container's own announcement never leaves its host. Best effort: the caches also expire.
void announce_new_macs(const KernelEntries& before, const KernelEntries& after, int bridge);

}  // namespace kith
