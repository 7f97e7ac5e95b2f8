#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "compose/variables.h"

namespace kith::compose {

enum class EnvFormat : uint8_t {
  kCompose,  ///< with `export`, `NAME: VALUE`, quotes, comments and variables
  kRaw,      ///< as `docker run --env-file`: a value is the rest of its line
};

/// Adds the variables of an env file to `values`, replacing those of the same name. A `$NAME` is
/// looked up in `outer` first, and then in `values`. A name without a value is copied from `outer`.
///
/// Returns the warnings. These and an Error's message begin with `:LINE: `, and never quote a
/// value, which may be a password.
[[nodiscard]] Result<std::vector<std::string>> parse_env_file(
    std::string_view text, const Variables& outer, Values& values,
    EnvFormat format = EnvFormat::kCompose);

}  // namespace kith::compose
