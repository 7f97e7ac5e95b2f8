#pragma once

// Data that has to keep its mode in a shared folder lies in a private folder there, behind a link.
// Docker follows the link as root, so a container of any user finds the data as it was.

#include <string>

#include "base/result.h"
#include "state/file_bundle.h"

namespace kith::volumes {

// These take paths whose folders have no links.
/// Where the data of `path` lies behind its link.
[[nodiscard]] std::string private_path(const std::string& path);
[[nodiscard]] bool is_private_path(const std::string& path);
[[nodiscard]] bool has_private_link(const std::string& path);

/// Nothing may be at `path`, except that link. The private folder becomes like `guard`, and never
/// more open than it was. For a path that is private already, it does only that. Durable when it
/// returns.
[[nodiscard]] Status make_private_link(const std::string& path, const ParentFolder& guard);
/// Removes the link that leads to `target`, and the private folder if that is empty.
void remove_private_link(const std::string& target);

}  // namespace kith::volumes
