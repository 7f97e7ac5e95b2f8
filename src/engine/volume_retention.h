#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "engine/host.h"
#include "store/doc_store.h"

namespace kith {

/// Decides what a change of the service `name` means for its anonymous volumes on this host.
/// `before` is the service as this node knew it, or null. `services` and `docs` hold the change.
///
/// Volumes are removed only if a user removed or scaled down that very service. They are kept if
/// the service is merely absent or unreadable, is in a conflict, is rolled back, or is scaled to
/// zero, which is the usual way to stop a service.
[[nodiscard]] std::optional<HostCommand> volume_retention(
    const std::string& name, const ServiceDoc* before,
    const std::map<std::string, std::shared_ptr<const ServiceDoc>>& services, const DocStore& docs);

}  // namespace kith
