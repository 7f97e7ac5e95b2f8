#pragma once

// Where each part of a unit is, and which hosts could take it over: docs/design/in-place.md.

#include <functional>
#include <optional>

#include "failover/storage_hosts.h"

namespace kith {

/// The host's record of the item, if it claims to have the primary copy.
using ClaimOf = std::function<const PublishedCopy*(uint32_t host, const StorageItem&)>;

/// For a set with fates whose anchor has that primary, if any. Fills `fates`, `elsewhere` and
/// `pending`, and takes what is left on other hosts out of `items`. The primary becomes the
/// contender if another host's claim outranks data that it serves.
void find_fates(const StorageHosts& hosts, std::optional<uint32_t> primary, const ClaimOf& claim_of,
                CopySet& set);

/// The anchor, and the parts that the host takes over without their primary's help. `chosen`: by a
/// user, who accepts copies that are as old as the anchor's.
[[nodiscard]] std::vector<StorageItem> inherited_items(const StorageHosts& hosts, uint32_t heir,
                                                       bool chosen, const CopySet& set);

/// Why the part could not run on that host, whatever its copy there is like. Empty if it could.
[[nodiscard]] std::string unfit_on(const HostUnit& unit, const PartFate& part,
                                   const CopiesDoc* theirs);
/// The same for the first part that a user's move to that host would stop for good.
[[nodiscard]] std::string unfit_part(const CopySet& set, const CopiesDoc* theirs);

/// Whether the set has fates, and they are the projects of that host. A reinstall changes its ID.
[[nodiscard]] bool is_home_of(const CopySet& set, const NodeId& node, const std::string& name);

}  // namespace kith
