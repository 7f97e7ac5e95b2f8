#pragma once

// The gate's file on this host. These calls block.

#include "inplace/docker/docker_state.h"
#include "inplace/gate_script.h"

namespace kith::inplace {

/// Why the gate could not be installed, or would be bypassed, with the fix. Changes nothing.
[[nodiscard]] std::string gate_obstacle();
/// In one step, and never over another program's file. An empty script removes the gate.
[[nodiscard]] Status install_gate(const std::string& script);
/// Fails unless the gate refuses a container under that runtime. Empty: Docker's default.
[[nodiscard]] Status prove_gate(const DockerState& docker, const std::string& runtime);

}  // namespace kith::inplace
