#pragma once

// After an adoption, Compose's container is replaced by a copy of its files that cannot start.
// Docker cannot change labels, so only another container escapes Compose and tools that go by them.

#include <string>

#include "base/json.h"
#include "cli/client.h"

namespace kith {

/// Of the name of such a copy, and of a container that was only renamed.
constexpr const char* kRetiredPrefix = "kith-old-";
/// On such a copy: the service that has replaced the container.
constexpr const char* kReplacedByLabel = "io.kith.replaced-by";

/// Replaces the stopped container, or else only renames it, and gives a line that says which. It
/// can be repeated after an interruption.
[[nodiscard]] Result<std::string> retire_container(const AgentClient& agent, const Json& inspected,
                                                   const std::string& service);

/// The copies on this host as Docker lists them, the newest first. None without Docker.
[[nodiscard]] Json retired_containers(const AgentClient& agent, const std::string& service);
[[nodiscard]] Status remove_retired(const AgentClient& agent, const std::string& service);

}  // namespace kith
