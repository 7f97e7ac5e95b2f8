#pragma once

#include <string>
#include <vector>

#include "lease/lease.h"
#include "node/context.h"
#include "node/store/voter_presence.h"

namespace kith {

// Who votes on leases, as far as it follows from the members and the roster.

[[nodiscard]] std::string names_of(const Context& ctx, const VoterList& list);
[[nodiscard]] bool can_vote(const Context& ctx, const VoterList& list);
[[nodiscard]] Result<std::vector<NodeId>> first_voters(const Context& ctx);
[[nodiscard]] std::vector<NodeId> next_voters(const Context& ctx, const VoterList& list, Now now);

}  // namespace kith
