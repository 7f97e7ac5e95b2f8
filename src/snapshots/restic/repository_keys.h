#pragma once

// The names of a repository's key files identify its folder in a project's data, by any path.

#include <string>
#include <vector>

#include "cluster/cluster.h"

namespace kith {

constexpr const char* kListKeysScript = "restic list keys --no-lock";

/// From that script's output.
[[nodiscard]] std::vector<std::string> key_names(const std::string& list);
void record_keys(Cluster& cluster, bool second, const std::string& repository_id,
                 const std::vector<std::string>& names);
/// `own`, and the other repository's as a host has last recorded them, since it may be out of
/// reach.
[[nodiscard]] std::vector<std::string> keys_of_both(const Cluster& cluster, bool second,
                                                    const std::vector<std::string>& own);

}  // namespace kith
