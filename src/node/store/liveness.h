#pragma once

#include "base/ids.h"
#include "membership/member_table.h"
#include "placement/view.h"

namespace kith {

/// What membership's word is to placement. One that is not known is dead; oneself is alive.
[[nodiscard]] Liveness liveness_of(const Member* member, const NodeId& self);

}  // namespace kith
