#pragma once

// A single replica whose data is all on shared storage: docs/design/failover.md.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/ids.h"

namespace kith {

struct ServiceDoc;
struct ServiceSpec;

constexpr std::string_view kSharedWritersFeature = "shared-writers";

/// What the hosts have found out about such a service. It decides the failover policy in the place
/// of a label.
struct SharedWriter {
  uint64_t mounts = 0;  ///< `tying_mounts` of the spec for which it holds
  /// The volumes and paths that only the hosts know to be shared, with StorageFacts::share_id.
  std::map<std::string, uint64_t> sources = {};
  NodeId host = {};     ///< where it ran last, or is moving to
  bool leased = false;  ///< its policy is `majority`, and otherwise `manual`
  bool operator==(const SharedWriter&) const = default;
};

/// A hash of the mounts that pin the service unless they are shared storage.
[[nodiscard]] uint64_t tying_mounts(const ServiceSpec& spec);
/// For a `doc.spec` that was just parsed, or a new `doc.shared_writer`: the record sets the policy,
/// or is dropped if it does not hold for that spec.
void apply_shared_writer(ServiceDoc& doc);
/// Drops the record, as for a service that is restored to other hosts.
void forget_shared_writer(ServiceDoc& doc);

}  // namespace kith
