#pragma once

#include <functional>
#include <string>

#include "dashboard/agent_calls.h"
#include "dashboard/usage_meter.h"

namespace kith {

/// The answer of GET /kith/v1/usage. The disk is Docker's, or on a witness that of `data_dir`.
[[nodiscard]] std::string usage_json(const HostLoad& load, Cluster& cluster);

/// Asks every host that is alive for that, a few at a time. Gives a JSON object by node id, with
/// `{"error": TEXT}` for a host that did not answer.
void survey_usage(const Cluster& cluster, AgentCalls& calls, std::function<void(std::string)> done);

}  // namespace kith
