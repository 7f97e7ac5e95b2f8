#pragma once

// Compares a host's project files with the cluster's, by what it last saw in place:
// src/copier/project/README.md. `folder` holds that memory.

#include <string>

#include "state/file_bundle.h"

namespace kith::copier {

/// Brings the files up to date. It loses no content that the cluster has not replaced knowingly.
[[nodiscard]] FileReport sync_files(const std::string& folder, const NodeId& self,
                                    const FileOrder& order);

/// Changes nothing.
[[nodiscard]] FileCheck check_files(const std::string& folder, const NodeId& self,
                                    const FileBundle& bundle);

}  // namespace kith::copier
