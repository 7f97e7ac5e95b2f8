#pragma once

#include "lease/lease.h"
#include "node/context.h"

namespace kith {

/// Removes what a witness may not say, so that it has one vote and cannot hinder the members:
/// docs/design/witness.md. `list`: the present voters; null in a founding.
void screen_witness(const Context& ctx, const NodeId& witness, const VoterList* list,
                    LeaseMessage& message);

}  // namespace kith
