#pragma once

// What the copier sends while its agent hangs or is gone.

#include <functional>
#include <vector>

#include "copier/copy_host.h"
#include "copier/session.h"
#include "io/lease_alarm.h"

namespace kith::copier {

/// A standby that takes over waits only for seconds, and only for a primary that is still sending.
[[nodiscard]] CopyOrders hurried(CopyOrders orders, LeaseAlarm alarm);

/// Does the agent's part for orders that it has left behind. An order turns idle when its
/// containers have stopped. After its last round it is dormant until one runs again, since the
/// owner may be at work on the data. `changed` gets the orders that are not dormant. Once
/// `session` is stopped, it returns when those have had one more round, or cannot have it.
void follow_containers(const CopyHost& host, Session& session, const std::vector<SendOrder>& orders,
                       const std::function<void(std::vector<SendOrder>)>& changed);

}  // namespace kith::copier
