#pragma once

#include <cstdint>
#include <string>

#include "api/error.h"

namespace kith {

// Docker's locks: an edit names the Version.Index that it was made from.

/// 400 unless `text` is a number; `kind` as in `invalid service version`.
[[nodiscard]] Answer<uint64_t> version_in(const std::string& text, const char* kind);
/// What became of an edit that failed: a stale index in Docker's words.
[[nodiscard]] ApiError update_error(const Error& error);

}  // namespace kith
