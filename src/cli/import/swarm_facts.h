#pragma once

// What Swarm and kith have answered, and lookups in it.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/json.h"

namespace kith::swarm {

/// The service that reads the secrets, and its image.
constexpr const char* kReaderName = "kith-import-reader";

/// Lists, as Docker's API gives them.
struct Objects {
  Json services = {};
  Json networks = {};
  Json secrets = {};
  Json configs = {};
};

struct Facts {
  Json info = {};  ///< `Swarm` of the engine's /info
  Json nodes = {};
  Json tasks = {};  ///< with the attachments of plain containers
  Objects swarm = {};
  Objects kith = {};
  Json local_networks = {};  ///< of this host's Docker
  Json hosts = {};           ///< GET /kith/v1/nodes
  Json kith_nodes = {};      ///< GET /nodes of kith
  Json kith_tasks = {};      ///< GET /kith/v1/tasks
  Json volumes = {};         ///< the rows of GET /kith/v1/volumes
  // Of each kith host that has answered, by its ID.
  std::map<std::string, Json> containers = {};  ///< Docker's list of all of them
  std::map<std::string, Json> storage = {};     ///< `items` of a probe for `data_sources`
  /// Only on the way back, of the services with mounts: a hash of the layers and settings of each
  /// image that Swarm names, or that kith runs, by that name or ID. Empty where the host lacks it.
  std::map<std::string, std::map<std::string, std::string>> images = {};
  std::string docker_socket = {};
  std::string kith_socket = {};

  /// A command for the user, in backquotes. It works whatever DOCKER_HOST is.
  [[nodiscard]] std::string in_swarm(const std::string& words) const;
  [[nodiscard]] std::string in_kith(const std::string& words) const;
  /// A network's name for its ID in Swarm.
  [[nodiscard]] std::string network_name(const std::string& id) const;
  /// The rows of the hosts that have something in a volume or folder of their own.
  [[nodiscard]] std::vector<const Json*> copies_of(const std::string& source) const;
};

[[nodiscard]] std::string object_name(const Json& object);
/// Null if the list has none of that name.
[[nodiscard]] const Json* named(const Json& list, const std::string& name);
[[nodiscard]] uint32_t count_at(const Json& object, std::initializer_list<const char*> path);
[[nodiscard]] std::map<std::string, std::string> labels_in(const Json& labels);

/// `host` and `bridge`, which every engine has.
[[nodiscard]] bool is_predefined(const Json& network);
/// Of a spec. Older clients put them beside the task template.
[[nodiscard]] const Json& networks_of(const Json& spec);
/// Why a task cannot show a secret's value; empty if it can.
[[nodiscard]] std::string why_unreadable(const Json& secret);
/// Of a kith host.
[[nodiscard]] bool runs_tasks(const Json& host);

// Of a container in Docker's list.
[[nodiscard]] std::string listed_name(const Json& container);
[[nodiscard]] std::string label_at(const Json& container, const char* label);
/// By their mount target.
[[nodiscard]] std::map<std::string, std::string> anonymous_volumes_of(const Json& container);

// Of a Swarm task.
using Tasks = std::vector<const Json*>;
/// Oldest first.
[[nodiscard]] Tasks swarm_tasks(const Facts& facts, const std::string& service);
[[nodiscard]] std::string state_of(const Json& task);
[[nodiscard]] std::string task_container(const Json& task);
/// Whether it has been given to a node, which has not reported its end.
[[nodiscard]] bool is_live(const Json& task);
/// Whether Swarm wants it to run.
[[nodiscard]] bool is_wanted(const Json& task);

}  // namespace kith::swarm
