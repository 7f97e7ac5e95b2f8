#pragma once

#include <cstdint>

namespace kith {

/// Where bridges are asked whether packets get through. Only they listen there.
constexpr uint16_t kPathPort = 7118;

}  // namespace kith
