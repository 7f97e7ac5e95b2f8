#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith {

/// The name by which Docker's client also reaches the service's container.
constexpr const char* kContainerNameLabel = "io.kith.container-name";
/// `unless-completed`: see RestartPolicy::resumes.
constexpr const char* kRestartLabel = "io.kith.restart";

/// What a container may have that Docker's ServiceSpec has no word for. It stands in labels of the
/// service, `io.kith.NAME`, since of all that a client does not know it gives back only labels.
struct RunOptions {
  struct Device {
    std::string host;
    std::string container;
    std::string permissions = "rwm";
  };
  bool privileged = false;                       ///< privileged: true
  std::vector<Device> devices;                   ///< devices: /dev/a,/dev/b:/dev/c:rw
  std::vector<std::string> device_cgroup_rules;  ///< device-cgroup-rules: c 13:* rmw
  std::vector<std::string> security_opt;         ///< security-opt: seccomp=unconfined,...
  int64_t shm_size = 0;                          ///< shm-size: bytes, or 64m; 0: the engine's
  std::string cpuset;                            ///< cpuset: 0-3,6
  int64_t cpu_shares = 0;                        ///< cpu-shares: a number; 0: the engine's
  int64_t memswap_limit = 0;                     ///< memswap-limit: as shm-size, or -1 for no limit
  std::optional<int64_t> mem_swappiness;         ///< mem-swappiness: 0 to 100; for cgroup v1 alone
  std::string pid;                               ///< pid: host
  std::string ipc;                               ///< ipc: host, private, shareable, none
  // The services whose namespaces the container joins, on its own host.
  std::string network_of;            ///< network-mode: service:NAME
  std::string pid_of;                ///< pid: service:NAME
  std::string ipc_of;                ///< ipc: service:NAME
  std::string runtime;               ///< runtime: nvidia
  int64_t gpus = 0;                  ///< gpus: a number, or all, which is -1
  std::vector<std::string> gpu_ids;  ///< gpus: device=0,GPU-3a23c669
  bool cluster_socket = false;       ///< docker-socket: cluster; see cluster_socket.h
};

/// Of a service's labels; others are passed over. kInvalid names the label, its value and what it
/// may be.
[[nodiscard]] Result<RunOptions> parse_run_options(
    const std::map<std::string, std::string>& labels);

/// kInvalid for a label that begins with `io.kith.` and is none of kith's, with the one that may be
/// meant: what is only misspelt must not be lost. For new specs: one that is stored may be of a
/// later version.
[[nodiscard]] Status check_label_names(const std::map<std::string, std::string>& labels);

/// Whether a change of this label needs new containers.
[[nodiscard]] bool shapes_container(std::string_view label);

}  // namespace kith
