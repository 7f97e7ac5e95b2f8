#pragma once

#include "copier/copy_host.h"

namespace kith::copier {

/// Gives up the copies of the entries that this rest has superseded, once the unit no longer lists
/// them. The caller holds no item. What fails is tried again by the next call.
void drop_former_entries(CopyHost& host, const StorageItem& rest);

}  // namespace kith::copier
