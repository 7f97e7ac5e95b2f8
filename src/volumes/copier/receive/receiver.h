#pragma once

#include "volumes/copier/copy_host.h"

namespace kith::volumes {

/// Serves one connection from a primary until it ends. `serves` is told which order that is.
void receive_copies(CopyHost& host, Session& session, Fd socket,
                    const std::function<void(const ReceiveOrder&)>& serves);

}  // namespace kith::volumes
