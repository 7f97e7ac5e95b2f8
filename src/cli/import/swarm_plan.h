#pragma once

// The decisions of `kith import swarm`, without I/O: src/cli/import/README.md.

#include <map>
#include <string>
#include <vector>

#include "base/json.h"
#include "base/result.h"

namespace kith::swarm {

/// Of a Swarm node: its availability before the import. Of a Swarm service: its `Record`.
constexpr const char* kMarkLabel = "kith.import";
/// Of a Swarm node: kith has had every service, so one that it lacks was removed there.
constexpr const char* kDoneLabel = "kith.import.done";
/// No Swarm node meets it.
constexpr const char* kHoldConstraint = "node.id==moved-to-kith";
/// The service that reads the secrets, and its image.
constexpr const char* kReaderName = "kith-import-reader";

/// Lists, as Docker's API gives them.
struct Objects {
  Json services = {};
  Json networks = {};
  Json secrets = {};
  Json configs = {};
};

/// What the two clusters have answered.
struct Facts {
  Json info = {};  ///< `Swarm` of the engine's /info
  Json nodes = {};
  Json tasks = {};  ///< with the attachments of plain containers
  Objects swarm = {};
  Objects kith = {};
  Json hosts = {};       ///< GET /kith/v1/nodes
  Json kith_tasks = {};  ///< GET /kith/v1/tasks
  Json volumes = {};     ///< the rows of GET /kith/v1/volumes
  /// Of each kith host that has answered, by its ID: `containers` of POST /kith/v1/storage/probe.
  std::map<std::string, Json> containers = {};
  std::string kith_socket = {};
};

struct Node {
  std::string id;
  std::string name;
  std::string availability;  ///< before the import
  Json labels;               ///< the user's
  bool manager = false;
  std::string host_id = {};  ///< of kith; empty: it has none
  std::string host = {};
};

/// What stopping a service changes in its spec, and what its tasks showed. Swarm forgets those.
struct Record {
  uint32_t replicas = 0;
  std::vector<std::string> constraints = {};
  std::vector<std::string> homes = {};  ///< the Swarm node of each slot's last task, or empty
  std::string last_node = {};           ///< of its newest task
  bool ran = false;
  bool on_worker = false;
};

struct Service {
  enum class Stage : uint8_t {
    kUntouched,
    kHeld,       ///< by kHoldConstraint
    kReturning,  ///< the way back has begun to start it
  };
  std::string id;
  std::string name;
  Stage stage = Stage::kUntouched;
  Json original = {};  ///< Swarm's spec before the import
  Record record = {};
  bool replicated = false;
  /// A job, or a service whose tasks have ended for good. An update in Swarm would run it again.
  bool ended = false;
  bool pinned = false;  ///< it has data on its hosts
  bool in_kith = false;
  Json spec = {};  ///< to create in kith; null: there is nothing to create
};

/// A network, secret or config to create in kith.
struct Object {
  std::string kind;
  std::string id;  ///< in Swarm
  Json body;       ///< of a secret, without its value
  [[nodiscard]] std::string name() const { return text_of(member(body, "Name")); }
};

struct Plan {
  bool begun = false;
  bool done = false;
  bool needs_overlay = false;  ///< a service has an overlay network, or a port on the ingress
  std::vector<Node> nodes = {};
  std::vector<Service> services = {};
  std::vector<Object> objects = {};
  std::vector<std::string> notes = {};  ///< what kith does differently
  std::vector<std::string> refusals = {};

  /// Null if Swarm has no such node.
  [[nodiscard]] const Node* node(const std::string& id) const;
};

/// Fails unless `info` is that of a working manager.
[[nodiscard]] Status check_manager(const Json& info);
[[nodiscard]] Plan plan_import(const Facts& facts);
/// Its `objects` are those to remove from kith.
[[nodiscard]] Plan plan_way_back(const Facts& facts);

/// For Swarm: the service with its record, and a constraint that stops its tasks.
[[nodiscard]] Json held_spec(const Service& service, uint32_t replicas);
/// For Swarm: the service with its record, kept to the hosts that have its data.
[[nodiscard]] Json returning_spec(const Plan& plan, const Service& service, uint32_t replicas);

/// Whether a Swarm task has been given to a node, which has not reported its end.
[[nodiscard]] bool is_live(const Json& task);
/// Whether Swarm wants the task to run.
[[nodiscard]] bool is_wanted(const Json& task);

enum class Side : uint8_t { kSwarm, kKith };
/// Empty once no task of the service runs or can still start on that side. Otherwise the host that
/// has one, or that has not answered.
[[nodiscard]] std::string still_on(const Plan& plan, const Facts& facts, const Service& service,
                                   Side side);

}  // namespace kith::swarm
