#pragma once

// The gate's file on this host. These calls block.

#include "protected_host/docker/docker_state.h"
#include "protected_host/gate_script.h"

namespace kith::protected_host {

/// OpenRC reads this file for each service, after it has set its own PATH.
constexpr const char* kOpenRcPathFile = "/etc/rc.conf.d/kith.conf";
constexpr const char* kOpenRcPathLine =
    "case ${RC_SVCNAME%%.*} in docker | containerd) PATH=/usr/local/sbin:$PATH ;; esac\n";

/// Why the gate could not be installed, or would be bypassed, with the fix. Changes nothing.
[[nodiscard]] std::string gate_obstacle();
/// Only what would show at the next boot, and so also concerns a gate that is proven.
[[nodiscard]] std::string gate_boot_obstacle();
/// The one whose restart gives Docker the PATH of kOpenRcPathFile; empty if there is no need.
[[nodiscard]] std::string openrc_service_to_restart();
/// In one step, and never over another program's file. An empty script removes the gate.
[[nodiscard]] Status install_gate(const std::string& script);
/// Empty if there is none.
[[nodiscard]] std::string installed_gate();
/// Each of these two leaves the other's rules as they are. The gate goes with its last rule.
[[nodiscard]] Status gate_units(const std::vector<GateRule>& rules, const std::string& docker_root);
[[nodiscard]] Status gate_converted(const ConvertedServices& services,
                                    const std::string& docker_root);
/// Fails unless the gate refuses a container under that runtime. Empty: Docker's default.
[[nodiscard]] Status prove_gate(const DockerState& docker, const std::string& runtime);
/// The container and the image of a proof, if Docker has them.
void remove_canary(const copier::Engine& engine);

}  // namespace kith::protected_host
