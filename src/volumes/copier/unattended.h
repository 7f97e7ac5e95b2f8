#pragma once

// What the copier sends while its agent hangs or is gone.

#include <functional>
#include <vector>

#include "io/lease_alarm.h"
#include "volumes/copier/copy_host.h"

namespace kith::volumes {

/// A standby that takes over waits only for seconds, and only for a primary that is still sending.
[[nodiscard]] CopyOrders hurried(CopyOrders orders, LeaseAlarm alarm);

/// Does the agent's part for orders that it has left behind. An order turns idle when its
/// containers have stopped, and ends after its last round, since the owner may then be at work on
/// the data. `changed` gets the orders that remain. Returns when there are none.
void follow_containers(const CopyHost& host, const std::vector<SendOrder>& orders,
                       const std::function<void(std::vector<SendOrder>)>& changed);

}  // namespace kith::volumes
