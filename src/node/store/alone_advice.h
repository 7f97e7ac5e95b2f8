#pragma once

#include <string>

#include "failover/storage.h"
#include "node/context.h"

namespace kith {

/// A sentence that suggests `kith start --alone`, beginning with the full stop of the one before.
/// Empty unless the set is in a project, and a reachable host could start it.
[[nodiscard]] std::string alone_advice(const Context& ctx, const CopySet& set);

}  // namespace kith
