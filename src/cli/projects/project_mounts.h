#pragma once

// Which of a project's bind mounts are configuration, and which are data:
// src/copier/project/README.md.

#include "base/json.h"
#include "compose/stack.h"
#include "state/file_bundle.h"
#include "state/protection.h"

namespace kith {

/// Reads the project's files on this host. `before`: the cluster's, whose paths keep their class.
/// `deployed`: all services of the cluster, as GET /services lists them.
[[nodiscard]] Result<FileBundle> gather_files(const compose::Stack& stack,
                                              const Protection& setting, const FileBundle& before,
                                              const Json& deployed);

}  // namespace kith
