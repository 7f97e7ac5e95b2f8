#pragma once

#include <vector>

#include "node/context.h"

namespace kith {

/// Adds the warnings about every host's copies, and the figures that this host's copier has.
void report_copies(const Context& ctx, const CopierFacts& facts, StatusReport& report);

/// The copies that hosts have set aside.
[[nodiscard]] std::vector<ConflictEntry> kept_copies(const Context& ctx);

}  // namespace kith
