#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "compose/field.h"
#include "compose/variables.h"

namespace kith::compose {

/// `path` made absolute from `directory`, without a slash at the end. `~` is the home folder.
[[nodiscard]] std::string resolved(const std::string& path, const std::string& directory,
                                   const Variables& variables);

/// The same from the project folder of the file in which `at` stands.
[[nodiscard]] std::string absolute(const std::string& path, const Field& at);

/// A URL, or the address of a Git repository.
[[nodiscard]] bool is_remote(std::string_view path);

/// Without empty items, and without spaces around the others.
[[nodiscard]] std::vector<std::string> split_list(std::string_view text, char separator);

/// With commas between them.
[[nodiscard]] std::string joined(const std::vector<std::string>& items);

}  // namespace kith::compose
