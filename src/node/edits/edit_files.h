#pragma once

#include "node/edits/edit.h"

namespace kith {

[[nodiscard]] Result<Drafted> draft_files(const PublishFiles& edit, const Catalog& catalog,
                                          const NodeId& author, WallTime now, Rng& rng);

}  // namespace kith
