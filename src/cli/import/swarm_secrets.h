#pragma once

// Swarm's API returns no secret's value, so a task reads them. It runs this program in an empty
// image, has no log, and hands the values over through an exec.

#include <string>

#include "cli/client.h"
#include "cli/import/swarm_plan.h"

namespace kith::swarm {

/// Gives each secret among `plan.objects` its `Data`, or adds a refusal. `self`: the manager's ID.
void read_secrets(const AgentClient& docker, const std::string& self, Plan& plan);

/// Also the one that an interrupted command has left.
void remove_reader(const AgentClient& docker);

}  // namespace kith::swarm
