#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/commands.h"
#include "cli/stack_commands.h"

namespace kith {

/// As `docker compose run` has them.
struct RunChoice {
  std::string service;  ///< as in the Compose file
  std::vector<std::string> command;
  ExecChoice process;
  std::optional<std::string> entrypoint;
  std::vector<std::string> volumes;
  bool no_deps = false;
};

/// Returns the command's exit status, or 1 if it could not run to its end.
int run_one_off(const AgentClient& agent, const StackChoice& stack, RunChoice choice);

}  // namespace kith
