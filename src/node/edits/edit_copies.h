#pragma once

#include <optional>
#include <vector>

#include "node/edits/edit.h"

namespace kith {

/// Nothing if the slot has no data to carry. `listed`: services that are written with the transfer.
[[nodiscard]] Result<std::optional<Drafted>> draft_transfer(const MoveSlot& edit,
                                                            const Catalog& catalog,
                                                            const Work& work,
                                                            const std::vector<ServiceDoc>& listed);
/// Each host's action record of its last move of each service that gave up writes without a
/// promotion, in the format of projects/promotions.h. Only the history reads it.
constexpr const char* kDiscardsAction = "discards";
/// For a move without a transfer. Nothing if it keeps every write.
[[nodiscard]] std::optional<ActionRecord> record_discards(const MoveSlot& edit,
                                                          const Catalog& catalog,
                                                          const DocStore& docs, const Work& work,
                                                          const NodeId& self, WallTime now);
[[nodiscard]] Result<Drafted> draft_alone(const StartAlone& edit, const Catalog& catalog,
                                          const Work& work, const NodeId& self);
/// It keeps a StartAlone that was stored after `doc` was made.
[[nodiscard]] Drafted draft_copies(CopiesDoc doc, const Catalog& catalog);
[[nodiscard]] Result<Drafted> draft_end(const EndTransfer& edit, const Catalog& catalog);
/// The host's record of copies without the item; empty if it does not have it.
[[nodiscard]] std::vector<Drafted> forget_copy(const ForgetStorage& edit, const Catalog& catalog);

}  // namespace kith
