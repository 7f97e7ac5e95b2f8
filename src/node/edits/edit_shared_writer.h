#pragma once

#include "node/edits/edit.h"

namespace kith {

/// It replaces no task, and yields to any user's change.
[[nodiscard]] Result<Drafted> draft_shared_writer(const WriteSharedWriter& edit,
                                                  const Catalog& catalog, const DocStore& docs,
                                                  const Drafting& host, WallTime now);

}  // namespace kith
