#pragma once

// A service's document lists the anonymous volumes that are copied, because only a running task
// shows which ones a slot has: src/node/storage/README.md.

#include <optional>
#include <vector>

#include "node/store/catalog.h"
#include "node/store/work.h"

namespace kith {

/// Null unless exactly one task of the slot runs on the reachable hosts.
[[nodiscard]] const TaskRecord* sole_task(const ServiceDoc& doc, uint32_t slot,
                                          const Catalog& catalog, const Work& work);

/// The service with the anonymous volumes that its tasks have now, for the slots that have standby
/// copies or a list already. Nothing if they are listed, or if another node is to write them.
[[nodiscard]] std::optional<ServiceDoc> relisted(const ServiceDoc& doc, const Catalog& catalog,
                                                 const Work& work, const NodeId& self);

/// The services that a move of the slot has to write, so that its group's volumes are listed.
[[nodiscard]] std::vector<ServiceDoc> listed_for_move(const SlotKey& slot, const Catalog& catalog,
                                                      const Work& work);

/// Fails if a member of the slot's group does not run, so that its anonymous volumes would stay.
[[nodiscard]] Status check_volumes_follow(const SlotKey& slot, const NodeId& to,
                                          const Catalog& catalog, const Work& work);

/// Whether another host than `to` has anonymous volumes of the slot that a move copies, or over
/// which it is refused.
[[nodiscard]] bool has_volumes_to_carry(const SlotKey& slot, const NodeId& to,
                                        const Catalog& catalog, const Work& work);

/// For a preview: lists what the service's tasks will have, under made-up names if they are new.
void list_expected_volumes(ServiceDoc& doc, const Catalog& catalog, const Work& work);

/// For `kith stop`: nothing else would bring a single replica back to its anonymous volumes, so
/// this records a move to the host that it runs on.
void keep_host_while_stopped(ServiceDoc& doc, const ServiceDoc& before, const Catalog& catalog,
                             const Work& work);

/// For a user's update: drops the lists of removed slots, and those that no copy needs any more.
void drop_unused_lists(ServiceDoc& doc, const Catalog& catalog, const Work& work);

}  // namespace kith
