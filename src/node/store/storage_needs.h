#pragma once

#include <span>

#include "engine/go_template.h"
#include "state/records.h"
#include "state/storage.h"

namespace kith {

/// The volumes, bind sources, devices and host-local networks that a service names. A name that
/// differs by host is listed for each of `hosts`. One that differs by task is left out.
[[nodiscard]] StorageNeeds storage_needs(const ServiceDoc& doc,
                                         std::span<const TemplateHost> hosts = {});

/// The folders that the service binds and `name` stands for: a path on the host, the path in the
/// container, or the end of a host path as in `./data`.
[[nodiscard]] std::vector<StorageItem> binds_named(const ServiceDoc& doc, std::string_view name);

/// Whether a service names other storage than it did `before`, which is null for a new one.
[[nodiscard]] bool needs_differ(const StorageNeeds& needs, const ServiceDoc* before);

}  // namespace kith
