#pragma once

#include <vector>

#include "engine/go_template.h"
#include "node/store/catalog.h"

namespace kith {

[[nodiscard]] TemplateHost template_host(const Catalog& catalog, const NodeId& node);

/// The hosts that the service's mounts may name. None if the mounts are the same on every host.
[[nodiscard]] std::vector<TemplateHost> hosts_in_mounts(const Catalog& catalog,
                                                        const ServiceSpec& spec);

}  // namespace kith
