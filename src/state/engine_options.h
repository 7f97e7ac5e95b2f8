#pragma once

// Service labels that each set one field of the request that creates a container. Agents apply
// them from the feature `service-options` on; those of kith 0.1.0 are in run_options.h.

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/json_fwd.h"
#include "base/result.h"

namespace kith {

/// With `io.kith.` before each.
[[nodiscard]] std::vector<std::string> engine_option_labels();
[[nodiscard]] bool is_engine_option(std::string_view label);

/// Changes `body`, that of POST /containers/create, as the labels ask. It has its mounts already.
/// kInvalid names a label, its value and what that may be.
[[nodiscard]] Status apply_engine_options(const std::map<std::string, std::string>& labels,
                                          Json& body);

/// What `apply_engine_options` would answer.
[[nodiscard]] Status check_engine_options(const std::map<std::string, std::string>& labels);

}  // namespace kith
