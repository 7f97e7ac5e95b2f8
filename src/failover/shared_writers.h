#pragma once

// The rules for a single replica on shared storage: docs/design/failover.md.

#include <optional>

#include "failover/storage_groups.h"

namespace kith {

/// The service's record as of the hosts' reports, if it runs on `host`. Nothing: it has local data,
/// or none. `leased` is left as it is. A share that is not mounted, or hangs, keeps its entry.
[[nodiscard]] std::optional<SharedWriter> shared_writer_on(const StorageHosts& hosts,
                                                           const StorageView::Service& service,
                                                           uint32_t host);

/// Whether a lease would let another host take the service over. Without that it could only stop
/// it.
[[nodiscard]] bool gains_by_lease(const StorageHosts& hosts, const StorageView& view,
                                  const StoragePlan& plan, const StorageView::Service& service);

/// Whether the host has something else under the name of one of the service's shares.
[[nodiscard]] bool has_other_share(const StorageHosts& hosts, const StorageView::Service& service,
                                   const StorageItem& item, uint32_t host);

/// For a user's move to that host. Where it has local data in the place of a share, the service
/// goes on with that.
void accept_local_data(const StorageView& view, const NodeId& node, ServiceDoc& doc);

/// The wait of a service without a lease for a host that is unreachable, and may still run it.
[[nodiscard]] Reason wait_for_writer(const StorageHosts& hosts, const StorageUnit& unit);

}  // namespace kith
