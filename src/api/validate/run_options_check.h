#pragma once

#include "api/error.h"
#include "base/json_fwd.h"

namespace kith {

/// The `Privileges` of a ContainerSpec, those for Linux.
[[nodiscard]] Answer<void> check_privileges(const Json& privileges);

/// What a service with the label io.kith.failover=majority cannot have; any other is passed over.
[[nodiscard]] Answer<void> check_majority(const Json& spec);

/// Of a spec whose `Labels` are a map of texts: those of kith's own.
[[nodiscard]] Answer<void> check_kith_labels(const Json& spec);

}  // namespace kith
