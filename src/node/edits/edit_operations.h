#pragma once

// The documents of operations: their own records, and those of drills and restores.

#include "node/edits/edit.h"
#include "projects/operations/overlap.h"

namespace kith {

[[nodiscard]] Operations stored_operations(const Catalog& catalog, const DocStore& docs,
                                           const Work& work, const NodeId& self, WallTime now);

[[nodiscard]] Result<Drafted> draft_operations(const ChangeOperations& edit, const Catalog& catalog,
                                               const DocStore& docs, const Work& work,
                                               const Drafting& host, WallTime now, Rng& rng);

}  // namespace kith
