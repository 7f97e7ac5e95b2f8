#pragma once

#include "copier/copy_host.h"

namespace kith::copier {

/// Serves one connection from a primary until it ends. `serves` is told which order that is.
void receive_copies(CopyHost& host, Session& session, Fd socket,
                    const std::function<void(const ReceiveOrder&)>& serves);

}  // namespace kith::copier
