#pragma once

#include <string>

#include "state/file_bundle.h"

namespace kith {

/// The first lines that differ, each after a newline: `-` of `before`, and `+` of `after`.
[[nodiscard]] std::string file_difference(const ProjectFile& before, const ProjectFile& after);

}  // namespace kith
