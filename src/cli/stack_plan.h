#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/json.h"
#include "cli/client.h"
#include "compose/stack.h"

namespace kith {

enum class ChangeKind { kCreate, kUpdate, kKeep, kRemove, kStray };

/// What becomes of one object of a stack.
struct Change {
  ChangeKind kind = ChangeKind::kKeep;
  std::string what = {};  ///< network, secret, config, service
  std::string name = {};  ///< in the cluster
  std::string id = {};    ///< of what is there already
  uint64_t version = 0;
  Json body = {};                       ///< of the request that makes it so; of a stray, its spec
  std::vector<std::string> lines = {};  ///< what differs
  std::string registry_auth = {};       ///< goes with the request
  std::string at = {};                  ///< `compose.yaml:12: services.web`
  const compose::StackService* service = nullptr;  ///< of the stack that the plan is of
  /// Of a service: the VOLUME paths of its image. Nothing if no host has the image yet.
  std::optional<std::vector<std::string>> image_volumes = {};
  bool only_login = false;  ///< an update that changes nothing but `registry_auth`
  bool new_mounts = false;
};

/// A volume or folder to which both `old`, a service that the file no longer has, and the service
/// that `change` starts would write. Empty: none.
[[nodiscard]] std::string taken_over(const Change& old, const Change& change);

/// Everything that deploying a stack would do, in its order: networks, secrets, configs, services
/// that others depend on, the others; then what the file has no more.
struct StackPlan {
  std::vector<Change> changes;
  std::vector<std::string> warnings;
  std::set<std::string> pulls = {};  ///< private images that this host has to pull first
  [[nodiscard]] bool anything() const;
};

struct PlanOptions {
  bool prune = false;  ///< services that the file has no more are removed; else they are kStray
  bool with_registry_auth = false;
  std::set<std::string> freed_networks = {};  ///< this host's bridges that will be gone by then
  bool cached_tags = false;  ///< Docker Hub is not asked about a tag that it was asked about lately
  /// A service of `docker stack deploy` is kept if it lacks only what kith adds to the same file.
  bool accepts_docker_specs = false;
  std::string protection = {};  ///< the setting that the stack will have by then, as JSON
};

/// Looks, and has the agent check, but writes nothing.
/// An Error's message is one line for each thing that is wrong.
[[nodiscard]] Result<StackPlan> plan_stack(const AgentClient& agent, const compose::Stack& stack,
                                           const PlanOptions& options);

}  // namespace kith
