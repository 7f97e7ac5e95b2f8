#pragma once

// The temporary service of `kith run`: src/engine/docker/README.md, "One-off containers".

#include <cstdint>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/run_command.h"

namespace kith {

/// One of a few suffixes that belong to `host` and that none of the `running` one-offs has. The
/// cluster keeps a tombstone for each name, so names must recur. `draw` is a random number.
[[nodiscard]] std::string one_off_suffix(const std::string& host,
                                         const std::vector<DeployedService>& running,
                                         uint32_t draw);
/// The same for the agent's host and the stack's present one-offs.
[[nodiscard]] Result<std::string> free_one_off_suffix(const AgentClient& agent,
                                                      const std::string& stack);
[[nodiscard]] std::string one_off_name(const std::string& service, const std::string& suffix);

/// `spec` with one replica that is never restarted, and with nothing that leads clients to it.
/// `suffix` makes its name unique. `choice.volumes` must have absolute paths.
[[nodiscard]] Result<Json> one_off_spec(Json spec, const RunChoice& choice,
                                        const std::string& suffix);

/// Creates what the one-off needs and the cluster lacks, starts its dependencies, and returns its
/// spec. That comes from the deployed service, or else from the Compose file.
[[nodiscard]] Result<Json> prepare_one_off(const AgentClient& agent, const StackChoice& stack,
                                           const RunChoice& choice);

}  // namespace kith
