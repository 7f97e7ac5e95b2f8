#pragma once

// Which bind sources belong to a host rather than to a service.

#include <string>
#include <string_view>

namespace kith {

/// Without `.`, `..` and extra slashes, as Docker reads a bind source. Empty for `/`.
[[nodiscard]] std::string clean_path(std::string_view path);

/// Whether `path` is `folder` or lies in it.
[[nodiscard]] bool path_within(std::string_view path, std::string_view folder);

/// Each host has its own, such as /etc/localtime.
[[nodiscard]] bool system_path(std::string_view path);

/// Such as /srv: it holds the data of many programs.
[[nodiscard]] bool broad_folder(std::string_view path);

}  // namespace kith
