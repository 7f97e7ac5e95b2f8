#pragma once

// Asks hosts that are alive for figures that are not gossiped, a few at a time. It gives
// a JSON object by node id, with `{"error": TEXT}` for a host that did not answer.

#include <functional>
#include <string>

#include "dashboard/agent_calls.h"

namespace kith {

/// GET /kith/v1/projects of every other host with a primary copy, which knows its lag and progress.
void survey_primaries(Cluster& cluster, AgentCalls& calls, std::function<void(std::string)> done);

}  // namespace kith
