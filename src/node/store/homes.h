#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "node/store/catalog.h"
#include "node/store/work.h"

namespace kith {

// Where the slots of a pinned service live. Whoever takes a create or an update writes the home of
// each slot that has a node to go to; a slot that has none then gets its home where it comes to
// run. For a service with storage that home is tentative until the slot has run there.

/// By service and slot.
using PlannedHomes = std::map<std::string, std::map<uint32_t, NodeId>>;
/// Not a slot: under it is the host where Docker Compose runs on one of several copies of the data.
constexpr uint32_t kAdoptedFrom = 0;

/// Its update may yet be rolled back. An edit that yields would take precedence over that rollback.
[[nodiscard]] bool may_go_back(const ServiceDoc& doc, const Catalog& catalog);

/// Gives a home to each slot without one that has a node to go to. What is scaled away keeps its
/// own: its data lies there. `planned` may be null.
void settle_homes(ServiceDoc& doc, const Catalog& catalog, const Work& work,
                  const PlannedHomes* planned);
/// Takes it from slots whose home was removed from the roster.
void drop_lost_homes(ServiceDoc& doc, const DocStore& docs);

/// The service with the homes that `self` is to write: of slots that run without their home on
/// record, and of those that were to start here and cannot. Or it is `relisted`. Else nothing.
[[nodiscard]] std::optional<ServiceDoc> rehomed(const ServiceDoc& doc, const Catalog& catalog,
                                                const Work& work, const NodeId& self);
/// A service for which `rehomed` gives something. Empty: none.
[[nodiscard]] std::string homes_to_write(const Catalog& catalog, const Work& work,
                                         const NodeId& self);

/// The slots whose homes change when this one is moved, itself included.
[[nodiscard]] std::vector<SlotKey> moved_with(const SlotKey& slot, const Catalog& catalog,
                                              const Work& work);
/// Whether the slot is moved by a change of its home. Any other is taken over by its new host.
[[nodiscard]] bool moves_by_home(const SlotKey& slot, const Catalog& catalog, const Work& work);

}  // namespace kith
