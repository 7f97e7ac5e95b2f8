#pragma once

// Resolves the absolute paths of data and project files, which users control.

#include <string>

#include "copier/tree/files.h"

namespace kith::copier {

/// The path without links. It may be missing. A standby marker counts as missing, not as a link.
[[nodiscard]] Result<std::string> resolved(const std::string& path);
/// The same for a path that root will read or write. kInvalid: an ordinary user's link leads where
/// that user may not write.
[[nodiscard]] Result<std::string> trusted_path(const std::string& path);
/// The first link in the path whose target is missing; empty if there is none.
[[nodiscard]] std::string broken_link_in(const std::string& path);

struct PathEnd {
  Fd parent;         ///< O_PATH
  std::string name;  ///< it may be missing
};

/// Opens the folder that holds `trusted_path(path)`. kNotFound: that folder is missing.
[[nodiscard]] Result<PathEnd> walk_trusted(const std::string& path);
[[nodiscard]] Result<Fd> open_trusted_folder(const std::string& path);

}  // namespace kith::copier
