#pragma once

#include "api/error.h"
#include "base/json_fwd.h"

namespace kith {

/// What a host will fill in of a service's spec: hostname, environment and mounts.
[[nodiscard]] Answer<void> check_spec_templates(const Json& spec);

/// The driver that a posted secret or config has as `Templating`, empty for none. Its data is then
/// a template that any host can fill in.
[[nodiscard]] Answer<std::string> templating_of(const Json& posted);

}  // namespace kith
