#pragma once

// The label `io.kith.docker-socket=cluster`, which gives a service's containers the read-only
// cluster socket (api/cluster_socket) in place of the engine's.

#include <string>
#include <string_view>

namespace kith {

namespace json_read {
class Value;
}

/// A service label or a container label.
constexpr std::string_view kClusterSocketLabel = "io.kith.docker-socket";
/// On a container: which incarnation of the socket's file it mounted.
constexpr std::string_view kMountedSocketLabel = "io.kith.mounted-socket";

[[nodiscard]] bool wants_cluster_socket(std::string_view spec_json);

/// The spec with `path` mounted wherever it mounted a `docker.sock`, or else on
/// /var/run/docker.sock, and with `incarnation` in kMountedSocketLabel. `spec_json` is normalised.
[[nodiscard]] std::string with_cluster_socket(std::string_view spec_json, const std::string& path,
                                              const std::string& incarnation);

}  // namespace kith
