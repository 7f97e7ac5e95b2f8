#pragma once

#include <string>

namespace kith::volumes {

/// Such a database has its latest commits in PATH-wal.
[[nodiscard]] bool is_sqlite_with_wal(const std::string& path);

}  // namespace kith::volumes
