#pragma once

// `kith volume export` and `import`. They run in the user's own process, and the host's tar reads
// and writes the stream.

#include <string>

#include "base/result.h"
#include "copier/tree/repair.h"

namespace kith::copier {

/// Writes a tar stream of one instant to `out`. `name`: a volume, a folder, or a kept copy, of this
/// host. `agent_socket` leads to Docker. kNotFound: this host has no copy of it.
[[nodiscard]] Status export_tree(const std::string& agent_socket, const std::string& name, int out);

/// Fills a volume or folder that is missing or empty from the tar stream `in`, wholly or not at
/// all.
[[nodiscard]] Status import_tree(const std::string& agent_socket, const std::string& name, int in);

/// As `repair_files`, from the tar stream `in`.
[[nodiscard]] Result<Repairs> repair_tree(const std::string& agent_socket, const std::string& name,
                                          int in);

}  // namespace kith::copier
