#include "volumes/sqlite_file.h"

#include <array>
#include <filesystem>
#include <fstream>

namespace kith::volumes {

bool is_sqlite_with_wal(const std::string& path) {
  constexpr size_t kWriteVersion = 18;
  std::array<char, kWriteVersion + 1> head{};
  if (std::error_code unknown; !std::filesystem::is_regular_file(path, unknown)) return false;
  std::ifstream(path, std::ios::binary).read(head.data(), head.size());
  return std::string_view(head.data(), head.size()).starts_with("SQLite format 3") &&
         head[kWriteVersion] == 2;
}

}  // namespace kith::volumes
