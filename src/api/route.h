#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "api/error.h"

namespace kith {

/// What a route requires, and what a client has. Each level includes those before it.
enum class Access : uint8_t {
  kPublic,     ///< anyone who can connect to `api.listen`
  kDiscovery,  ///< containers that mount the cluster socket
  kAdmin,      ///< clients of the unix socket, and other agents
};

/// One row of an API's route table. The first row that matches a request handles it.
struct Route {
  /// No default for `level`: every route states who may use it.
  constexpr Route(std::string_view verb, std::string_view pattern, Access level)
      : method(verb), path(pattern), access(level) {}

  [[nodiscard]] bool matches_path(std::span<const std::string> segments) const;
  [[nodiscard]] bool matches_method(std::string_view asked) const;

  std::string_view method;  ///< `GET` includes HEAD; `*` is any
  std::string_view path;    ///< `{id}` matches one segment; a final `{rest...}` any number
  Access access;
};

/// `/nodes/x` -> {nodes, x}
[[nodiscard]] std::vector<std::string> path_segments(std::string_view path);
/// `/v1.41/nodes/x` -> {nodes, x}. An Error for versions before 1.24.
[[nodiscard]] Answer<std::vector<std::string>> docker_path_segments(std::string_view path);

}  // namespace kith
