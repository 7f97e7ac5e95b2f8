#pragma once

#include "base/result.h"
#include "node/store/catalog.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {

/// Fails if the voters of a service have a majority now, and would have none without `voter`.
[[nodiscard]] Status can_spare_vote(const NodeId& voter, const Catalog& catalog,
                                    const DocStore& docs, const Work& work);

}  // namespace kith
