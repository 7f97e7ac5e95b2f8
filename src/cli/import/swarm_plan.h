#pragma once

// The decisions of `kith import swarm`, without I/O: src/cli/import/README.md.

#include <map>
#include <string>
#include <vector>

#include "base/json.h"
#include "base/result.h"
#include "cli/import/swarm_facts.h"
#include "placement/view.h"
#include "state/service_spec.h"

namespace kith::swarm {

struct Node {
  std::string id;
  std::string name;
  std::string availability;  ///< before the import
  Json labels;               ///< the user's
  bool manager = false;
  std::string host_id = {};  ///< of kith; empty: it has none
  std::string host = {};
  NodeView view = {};  ///< what constraints see under Swarm
  /// It was paused, and is active during the way back because a replica has its data there.
  bool resumes = false;

  /// What its host gets in kith: the user's labels, and the node's identity.
  [[nodiscard]] std::map<std::string, std::string> host_labels() const;
};

/// What stopping a service changes in its spec, and what its tasks showed. Swarm forgets those.
struct Record {
  uint32_t replicas = 0;
  std::vector<std::string> constraints = {};
  std::vector<std::string> homes = {};  ///< the Swarm node of each slot's last task, or empty
  std::string last_node = {};           ///< of its newest task
  bool ran = false;
  bool on_worker = false;
  uint32_t idle = 0;       ///< slots without a running task
  std::string ended = {};  ///< as kSwarmEndedLabel, but with the IDs of Swarm's nodes
  Json anonymous = {};     ///< as kAnonymousField
};

struct Service {
  enum class Stage : uint8_t {
    kUntouched,
    kHeld,       ///< by kHoldConstraint
    kReturning,  ///< the way back has begun to start it
  };
  std::string id;
  std::string name;
  uint32_t version = 0;  ///< in Swarm, when it was read
  Stage stage = Stage::kUntouched;
  Json original = {};       ///< Swarm's spec before the import
  ServiceSpec parsed = {};  ///< of `original`; blank if kith cannot read that
  Record record = {};
  bool replicated = false;
  /// A job, or a service whose tasks have ended for good. An update in Swarm would run it again.
  bool ended = false;
  bool slot_gaps = false;  ///< its slots are not numbered from 1 to its replicas
  bool shared = false;     ///< it has data, and all of that is on shared storage
  bool pinned = false;     ///< it has data on its hosts
  bool bound = false;      ///< it is pinned, or clients reach it by its hosts' addresses
  bool in_kith = false;
  Json spec = {};  ///< to create in kith; null: there is nothing to create
};

/// A network, secret or config to create in kith.
struct Object {
  std::string kind;
  std::string id;  ///< in Swarm
  Json body;       ///< of a secret, without its value
  /// kith has kept one of that name since an earlier import. It serves if it has the same value.
  bool kept = false;
  [[nodiscard]] std::string name() const { return text_of(member(body, "Name")); }
};

/// Anonymous volumes that would be deleted with their containers, unless another one mounts them.
struct KeptVolumes {
  std::string host_id;
  std::string container;  ///< the name of that other one
  std::vector<std::string> volumes;
};

struct Plan {
  bool begun = false;
  bool done = false;
  bool needs_overlay = false;  ///< a service has an overlay network, or a port on the ingress
  std::vector<Node> nodes = {};
  std::vector<Service> services = {};
  std::vector<Object> objects = {};
  std::vector<KeptVolumes> kept = {};
  std::vector<std::string> notes = {};  ///< what kith does differently
  std::vector<std::string> refusals = {};

  /// Null if Swarm has no such node.
  [[nodiscard]] const Node* node(const std::string& id) const;
  /// kith's name for it; empty if there is none.
  [[nodiscard]] std::string host_of(const std::string& node) const;
  void note(const Service& service, const std::string& text);
  void refuse(const Service& service, const std::string& text);
};

/// Fails unless `info` is that of a working manager.
[[nodiscard]] Status check_manager(const Json& info);
[[nodiscard]] Plan plan_import(const Facts& facts);
/// Its `objects` are those to remove from kith.
[[nodiscard]] Plan plan_way_back(const Facts& facts);

}  // namespace kith::swarm
