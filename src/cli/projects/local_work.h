#pragma once

// The parts of an adoption and of an ejection that the agent does on its host's Docker.

#include <string>

#include "cli/client.h"
#include "projects/operations/steps.h"

namespace kith {

/// It blocks, and can be repeated. Gives lines for the user. kUnavailable: try again.
[[nodiscard]] Result<std::string> do_local_work(const AgentClient& agent,
                                                const op::LocalWork& work);

/// Fails while this host has a container of the service, running or not.
[[nodiscard]] Status check_no_container(const AgentClient& agent, const std::string& service);

}  // namespace kith
