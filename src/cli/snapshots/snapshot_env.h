#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "compose/variables.h"

namespace kith {

/// restic's variables in a form that works on every host.
struct ResticEnv {
  compose::Values values;
  compose::Values files;  ///< the text of those that variables name
  std::vector<std::string> warnings = {};
};

/// `-` is standard input. No error quotes the content.
[[nodiscard]] Result<std::string> read_setting_file(const std::string& path);
/// `text` is that of the env file at `path`. Reads the files that it names, and refuses a value
/// that a shell, systemd and Docker would read differently.
[[nodiscard]] Result<ResticEnv> read_restic_env(const std::string& path, std::string_view text,
                                                const compose::Values& environment);

}  // namespace kith
