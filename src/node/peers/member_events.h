#pragma once

#include <string>

#include "node/context.h"

namespace kith {

[[nodiscard]] std::string member_name(const Context& ctx, const NodeId& node);
/// Tells people of a change in membership.
void note_member_event(const Context& ctx, const MemberEvent& event, Now now);

}  // namespace kith
