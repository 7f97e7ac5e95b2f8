#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/client.h"
#include "compose/stack.h"

namespace kith {

enum class BuildMode : uint8_t {
  kAuto,    ///< all but what comes from a registry or was built by other means
  kAlways,  ///< --build
  kNone,    ///< --no-build
};

/// The builds that a deployment runs, in their order. The pointers are into `stack`.
[[nodiscard]] Result<std::vector<const compose::StackBuild*>> builds_to_run(
    const AgentClient& agent, const compose::Stack& stack, BuildMode mode);

/// Runs `docker build` on this host's engine, with its output on standard error.
[[nodiscard]] Status run_build(const AgentClient& agent, const compose::StackBuild& build);

/// Keeps each service whose image was built on this host to hosts of the same platform.
[[nodiscard]] Status add_built_platforms(const AgentClient& agent, compose::Stack& stack);

/// Pulls to the agent's host with the user's `docker login`, which is not stored.
[[nodiscard]] Status run_pull(const AgentClient& agent, const std::string& image);

}  // namespace kith
