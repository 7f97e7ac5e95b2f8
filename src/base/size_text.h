#pragma once

#include <cstdint>
#include <string>

#include "base/instant.h"

namespace kith {

/// `1.2 GB`
[[nodiscard]] std::string size_text(int64_t bytes);
/// `8 s`, `5 min`, `3 h`, `2 days`; rounded up, so that an age is never understated.
[[nodiscard]] std::string span_text(Duration time);

}  // namespace kith
