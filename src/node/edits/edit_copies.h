#pragma once

#include <vector>

#include "node/edits/edit.h"

namespace kith {

/// `home`: the draft of the MoveHome, which is all that a slot without data to carry needs.
[[nodiscard]] Result<Drafted> draft_move(const MoveSlot& edit, const Catalog& catalog,
                                         const Work& work, Drafted home);
[[nodiscard]] Result<Drafted> draft_end(const EndTransfer& edit, const Catalog& catalog);
/// The host's record of copies without the item; empty if it does not have it.
[[nodiscard]] std::vector<Drafted> forget_copy(const ForgetStorage& edit, const Catalog& catalog);

}  // namespace kith
