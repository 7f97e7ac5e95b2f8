#pragma once

// Which projects are synchronous, and why the others are not. Being asynchronous is no warning.

#include <string>

#include "report/entries.h"

namespace kith {

struct CopySet;
struct CopiesDoc;

/// Adds an entry for each of `projects` that the primary has published, and the notes for doctor.
/// `projects`: the items that each one writes.
void report_sync(const CopySet& set, const CopiesDoc& primary,
                 const std::map<std::string, std::vector<StorageItem>>& projects,
                 StatusReport& report);

}  // namespace kith
