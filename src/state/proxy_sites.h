#pragma once

#include <set>
#include <string>

#include "base/json_fwd.h"

namespace kith {

/// The host names in a JSON object of labels: ``Host(`a`) || Host(`b`, `c`)`` in a rule of Traefik,
/// and `a, https://b` in a site of Caddy.
[[nodiscard]] std::set<std::string> sites_in(const Json& labels);

}  // namespace kith
