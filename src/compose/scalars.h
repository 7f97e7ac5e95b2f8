#pragma once

// Texts that Compose gives a meaning of its own.

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith::compose {

struct CommandLine {
  std::vector<std::string> words;
  std::string dropped;  ///< from the first unquoted `;`, `&`, `|`, `<` or `>` on
};

/// Splits a `command` or `entrypoint` string as Compose does. No shell is involved. kInvalid if a
/// quote is not closed.
[[nodiscard]] Result<CommandLine> split_command(std::string_view text);

/// What a container gets for an unquoted YAML value. Compose reads numbers and booleans and writes
/// them again, so `010` becomes `8`, `1.10` becomes `1.1` and `True` becomes `true`.
[[nodiscard]] std::string respelled(const std::string& text);

/// Escapes every `{{`, unless all of them are Swarm's plain fields, such as `{{.Task.Slot}}`.
[[nodiscard]] std::string with_braces_escaped(const std::string& text);

}  // namespace kith::compose
