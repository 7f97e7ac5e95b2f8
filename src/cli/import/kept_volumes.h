#pragma once

#include <string>
#include <vector>

#include "cli/client.h"
#include "cli/import/swarm_plan.h"

namespace kith::swarm {

/// An image without files, for a container that needs none. `query` is added to the request's.
[[nodiscard]] Status make_empty_image(const AgentClient& docker, const std::string& name,
                                      const std::string& query = {});

/// Creates their containers, which never run. Docker deletes no volume that a container mounts.
[[nodiscard]] Status keep_anonymous_volumes(const AgentClient& kith,
                                            const std::vector<KeptVolumes>& all);

}  // namespace kith::swarm
