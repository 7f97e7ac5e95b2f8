#pragma once

#include "base/result.h"

namespace kith {

/// Call it before printing a secret. If standard output is a file that other users can read, as
/// after `> FILE` with the usual umask, this leaves it to its owner alone. Fails where it cannot.
[[nodiscard]] Status make_output_private();

}  // namespace kith
