#pragma once

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/json.h"
#include "base/result.h"

namespace kith::compose {

constexpr const char* kNamespaceLabel = "com.docker.stack.namespace";
constexpr const char* kImageLabel = "com.docker.stack.image";

/// Of a service. `service:NAME` in one of these joins a namespace of that service. The planner
/// turns a `container:NAME` into that.
inline constexpr std::array kNamespaceLabels = {"io.kith.network-mode", "io.kith.pid",
                                                "io.kith.ipc"};

/// Of a service: a task that exits with 0 by itself is not restarted.
constexpr const char* kRestartLabel = "io.kith.restart";

enum class Condition : uint8_t { kStarted, kHealthy, kCompleted };

struct StackService {
  std::string key;   ///< in the file
  std::string name;  ///< in the cluster: `shop_web`
  Json spec;         ///< Docker's ServiceSpec; references to secrets and configs lack their ids
  std::map<std::string, Condition> depends_on;  ///< by key
  std::string at;                               ///< `compose.yaml:12: services.web`
  bool only_built = false;                      ///< no registry has its image
};

/// A secret or a config.
struct StackData {
  std::string key;
  std::string name;
  bool external = false;  ///< it is there already, and not the stack's
  std::map<std::string, std::string> labels;
  std::string content;
  std::string template_driver;  ///< golang; empty: the content is no template
  std::string at;
};

struct StackNetwork {
  std::string key;
  std::string name;
  bool external = false;
  bool implied = false;  ///< the `default` that the file does not speak of
  Json body;             ///< of POST /networks/create
  std::string at;
};

/// The `build` section of a service.
struct StackBuild {
  std::string service;                                  ///< its key
  std::string image;                                    ///< the service's `image`, else `shop-web`
  std::string context;                                  ///< an absolute path, or a URL
  std::vector<std::string> options;                     ///< of `docker build`, without the tag
  std::string dockerfile;                               ///< of `dockerfile_inline`, for stdin
  std::map<std::string, std::string> environment;       ///< that the options name
  std::map<std::string, std::string> service_contexts;  ///< keys of services, by context name
  bool may_pull = false;  ///< the image may come from a registry instead
  bool always = false;    ///< `pull_policy: build`
  bool uncached = false;  ///< each build would give another image
  std::string at;
};

/// The key `x-kith`, which says what the flags of `kith protect` do.
struct StackExtension {
  bool protect = false;
  std::optional<std::string> address = {};
  std::optional<std::string> failover = {};
  std::optional<std::vector<std::string>> exclude = {};  ///< as written
};

/// What a Compose file asks for, in Docker's words, as `docker stack deploy` makes it.
struct Stack {
  std::string name;
  std::vector<StackService> services;  ///< what one depends on stands before it
  std::vector<StackData> secrets;      ///< those that a service uses
  std::vector<StackData> configs;
  std::vector<StackNetwork> networks;
  std::map<std::string, std::string> external_volumes;  ///< by name: where the file declares it
  std::vector<StackBuild> builds;                       ///< in the order to build them
  std::vector<std::string> warnings;                    ///< one line each
  std::string directory = {};
  std::set<std::string> read_files = {};  ///< all that were read, by absolute path
  StackExtension extension = {};
};

/// What StackInput::read fails with for a folder.
constexpr ErrorCode kIsFolder = ErrorCode::kInvalid;

struct StackInput {
  /// The first, and what goes over it. Empty: those of COMPOSE_FILE, or Compose's default names.
  std::vector<std::string> files;
  std::string name;                ///< empty: the file's, or that of its folder
  std::set<std::string> profiles;  ///< `*` for all
  std::map<std::string, std::string> environment;
  std::string directory;  ///< absolute: where relative names of `files` begin
  /// A whole file by its absolute path. Fails with kNotFound, kIsFolder, kTooLarge or kFailed; the
  /// message says only why.
  std::function<Result<std::string>(const std::string& path)> read;
  std::vector<std::string> env_files = {};  ///< instead of `.env`
  std::string project_directory = {};       ///< empty: the folder of the first file
  bool selinux = false;                     ///< some host's engine uses it
  /// Deployed services without SELinux modes. They are not restarted for them unless `selinux`.
  std::set<std::string> without_relabel = {};
  /// Whether a stack of this name has services or volumes. May be empty.
  std::function<bool(const std::string& name)> stack_exists = {};
  /// Whether the project of this name is protected, or is about to be. Its braces are then the
  /// containers', but for Swarm's plain fields. May be empty.
  std::function<bool(const std::string& name)> is_compose_project = {};
};

/// StackService::name
[[nodiscard]] std::string service_name(const std::string& stack, const std::string& key);

/// Reads everything, or says everything that is wrong with it, one line each:
/// `compose.yaml:12: services.web.ports[0]: "80:80:80:80" is not a port mapping; ...`.
[[nodiscard]] Result<Stack> load_stack(const StackInput& input);

}  // namespace kith::compose
