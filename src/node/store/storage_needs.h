#pragma once

#include "state/records.h"
#include "state/storage.h"

namespace kith {

/// The volumes, bind sources, devices and host-local networks that a service names. A name with a
/// template that differs by node or by task is left out: no other host could have it.
[[nodiscard]] StorageNeeds storage_needs(const ServiceDoc& doc);

/// Whether a service names other storage than it did `before`, which is null for a new one.
[[nodiscard]] bool needs_differ(const StorageNeeds& needs, const ServiceDoc* before);

}  // namespace kith
