#pragma once

#include <string>
#include <string_view>

#include "node/context.h"
#include "node/edits/edit.h"

namespace kith {

/// What this host checks edits against.
[[nodiscard]] Drafting drafting(const Context& ctx);
/// Refuses a body that a member would misread.
[[nodiscard]] Status may_write(const Context& ctx, const std::string& key, std::string_view body);
/// Names the features that the draft uses, and refuses it if a member would misread it.
[[nodiscard]] Result<Drafted> compatible(const Context& ctx, Result<Drafted> drafted,
                                         const DocStore& docs);

}  // namespace kith
