#pragma once

// The files of UnitFiles. They are in memory, and end with the boot.

#include <set>
#include <string>

namespace kith::protected_host {

/// The names of the files in the folder. `cut`: only up to their first dot.
[[nodiscard]] std::set<std::string> marks_in(const std::string& folder, bool cut = true);
/// Creates the folder too.
bool mark(const std::string& folder, const std::string& name);
void unmark(const std::string& folder, const std::string& name);
[[nodiscard]] bool is_there(const std::string& path);

}  // namespace kith::protected_host
