#pragma once

#include <string>

#include "volumes/tree/files.h"

namespace kith::volumes {

struct PathEnd {
  Fd parent;         ///< O_PATH
  std::string name;  ///< it may be missing, or a broken link
};

/// Resolves an absolute path that users control. The copier is root, so it follows a link only if
/// that belongs to root, to this process's user, or to the owner of its target; kInvalid otherwise.
/// kNotFound: a folder above the last name is missing.
[[nodiscard]] Result<PathEnd> walk_trusted(const std::string& path);
[[nodiscard]] Result<Fd> open_trusted_folder(const std::string& path);

}  // namespace kith::volumes
