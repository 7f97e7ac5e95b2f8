#pragma once

// kith stop, start and restart: docs/guides/compose.md, "Daily commands".

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cli/stack_commands.h"

namespace kith {

struct LifecycleChoice {
  std::vector<std::string> services;     ///< as in the Compose file; none: all
  std::optional<uint32_t> grace_s = {};  ///< instead of each one's stop_grace_period
};

int stop_services(const AgentClient& agent, const StackChoice& stack,
                  const LifecycleChoice& choice);
int start_services(const AgentClient& agent, const StackChoice& stack,
                   const LifecycleChoice& choice);
int restart_services(const AgentClient& agent, const StackChoice& stack,
                     const LifecycleChoice& choice);

/// Stops each service after those that depend on it, and waits until no reachable host runs one.
/// Stopping the whole project also removes its one-offs. It may be repeated.
[[nodiscard]] Status stop_project(const AgentClient& agent, const std::string& name,
                                  const LifecycleChoice& choice = {});
/// Starts those of `services` that are stopped, with their dependencies, and waits for them. It
/// reports on stderr.
[[nodiscard]] Status resume_project(const AgentClient& agent, const std::string& name,
                                    const std::vector<std::string>& services, uint32_t timeout_s);

}  // namespace kith
