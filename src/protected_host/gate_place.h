#pragma once

// Whether the gate is still in its place when Docker starts at the next boot. Docker starts the
// containers with a restart policy either way, so a returning host would run a second writer.

#include <set>
#include <string>
#include <vector>

namespace kith::protected_host {

/// How a host mounts its file systems.
struct BootFacts {
  std::string mountinfo = {};  ///< of process 1
  std::string fstab = {};
  bool openrc = false;  ///< its boot goes on after a mount has failed
  /// The drop-ins of docker.service, or /etc/conf.d/docker.
  std::string docker_settings = {};
  // The names of systemd's units.
  std::set<std::string> units = {};
  std::set<std::string> boot_units = {};  ///< those that local-fs.target requires
};

/// With the fix; empty if it lasts. `folders`: the gate's, and each that holds a link on the way to
/// it, as paths without links.
[[nodiscard]] std::string why_gate_can_vanish(const BootFacts& facts,
                                              const std::vector<std::string>& folders);

}  // namespace kith::protected_host
