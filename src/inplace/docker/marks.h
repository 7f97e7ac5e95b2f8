#pragma once

// The files of UnitFiles. They are in memory, and end with the boot.

#include <set>
#include <string>

namespace kith::inplace {

/// The containers that have a file in the folder.
[[nodiscard]] std::set<std::string> marks_in(const std::string& folder);
/// Creates the folder too.
bool mark(const std::string& folder, const std::string& name);
void unmark(const std::string& folder, const std::string& name);
[[nodiscard]] bool is_there(const std::string& path);

}  // namespace kith::inplace
