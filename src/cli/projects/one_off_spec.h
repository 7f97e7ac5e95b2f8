#pragma once

// The temporary service of `kith run`: src/engine/docker/README.md, "One-off containers".

#include <string>

#include "base/json_fwd.h"
#include "cli/projects/run_command.h"

namespace kith {

/// `spec` with one replica that is never restarted, and with nothing that leads clients to it.
/// `suffix` makes its name unique. `choice.volumes` must have absolute paths.
[[nodiscard]] Result<Json> one_off_spec(Json spec, const RunChoice& choice,
                                        const std::string& suffix);

/// Creates what the one-off needs and the cluster lacks, starts its dependencies, and returns its
/// spec. That comes from the deployed service, or else from the Compose file.
[[nodiscard]] Result<Json> prepare_one_off(const AgentClient& agent, const StackChoice& stack,
                                           const RunChoice& choice);

}  // namespace kith
