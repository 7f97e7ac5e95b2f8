#pragma once

#include "copier/copy_host.h"

namespace kith::copier {

/// Carries out one SendOrder, as it changes, until the session is stopped or the set is handed
/// over.
void send_copies(CopyHost& host, Session& session, const Items& items, const NodeId& to);

}  // namespace kith::copier
