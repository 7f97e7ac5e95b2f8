#pragma once

#include <set>
#include <string>

#include "state/lineage.h"
#include "state/subject.h"

namespace kith {

/// The warning for files that lie in an item's place on its standby `host`, with the command
/// that sets them aside, and for a folder those that put them to use. `projects` is empty if a
/// service of the set belongs to none.
[[nodiscard]] std::string ignored_data_text(const IgnoredData& data, const std::string& host,
                                            const std::set<std::string>& projects,
                                            const Subject& set, WallTime now);

}  // namespace kith
