#pragma once

#include <string>

#include "base/json_fwd.h"
#include "report/entries.h"

namespace kith {

/// `relayed by vps, encrypted, 41 ms`
[[nodiscard]] std::string link_text(const LinkEntry& link);
[[nodiscard]] Json link_json(const LinkEntry& link);

}  // namespace kith
