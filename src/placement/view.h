#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "state/records.h"

namespace kith {

enum class Liveness : uint8_t { kAlive, kSuspect, kDead, kLeft };

/// For `node.role`. Only a cluster that has imported a Swarm has managers and workers.
enum class NodeRole : uint8_t { kBoth, kManager, kWorker };

struct Refusal {
  SlotKey slot;
  NodeId node;
  Generation generation = 0;
  std::string reason;
  bool operator==(const Refusal&) const = default;
};

/// One rostered node as placement sees it.
struct NodeView {
  NodeId id;
  std::string name;
  std::string address;  ///< numeric, without port: what `node.ip` is compared with
  Liveness liveness = Liveness::kAlive;
  bool ready = true;
  bool held_down = false;  ///< not ready, for it flapped alone or is cut off
  bool runs_tasks = true;  ///< false: a witness, or its engine is down
  Availability availability = Availability::kActive;
  std::map<std::string, std::string> labels;  ///< the operator's over the node's own
  EngineInfo engine;
  int64_t nano_cpus = 0;
  int64_t memory_bytes = 0;
  GenericCounts generic = {};
  uint32_t weight = 1;  ///< zero counts as one
  Stamp enrolled = {};  ///< as RosterDoc's
  // As in its MeshRecord.
  std::string cannot_encrypt = {};
  bool encrypts_all = false;
  bool cut_off = false;
  /// The services of which it takes its share now, since it has joined or returned: `invite_mark`,
  /// ordered.
  std::vector<uint64_t> invites = {};
  /// It has been available for `stable_wait` of each number below this one.
  uint32_t stable = 0;
  bool expected = false;  ///< it reboots, or its Docker does: slots wait for their volumes there
  NodeRole role = NodeRole::kBoth;
  bool name_taken = false;  ///< `name` was another node's host name under Swarm, and means that one
  bool witness = false;     ///< it only votes, so it acts on nothing
  bool other_side = false;  ///< a witness that counts for hosts that this one does not reach
  /// By service whose GPU or CDI device it lacks. Each counts as a refusal of all its slots.
  std::map<std::string, Refusal> lacks_device = {};
  bool operator==(const NodeView&) const = default;
};

/// A copy that exists, as its node's record says.
struct Seat {
  SlotKey slot;
  NodeId node;
  std::string service_id;
  Generation generation = 0;
  Term term = 0;
  bool healthy = false;  ///< running, and healthy or without a health check
  bool moving = false;
  WallTime created;
  uint64_t task = 0;  ///< a hash of its id: a slot that is updated may have two copies on one node
  bool exclusive_volumes = false;  ///< as in TaskRecord
  bool provisional = false;        ///< as in TaskRecord
  uint32_t setbacks = 0;           ///< as in TaskMove
  bool operator==(const Seat&) const = default;
};

/// All that placement may look at. `nodes` ordered by id, `services` by (created, id), `seats` by
/// (slot, node, task), `refusals` by (slot, node): equal records give equal views.
struct PlacementView {
  std::vector<NodeView> nodes;
  std::vector<ServiceDoc> services;
  std::vector<Seat> seats;
  std::vector<Refusal> refusals;
};

/// Sorts everything into the order stated above, so that a view may be gathered in any order.
/// No two nodes have one id, no two refusals one slot and node, no two seats one task besides.
void put_in_order(PlacementView& view);
[[nodiscard]] bool in_order(const PlacementView& view);

[[nodiscard]] uint64_t invite_mark(std::string_view service);

/// Index in `view.nodes`, or nothing if `id` is not in the roster. Needs the order.
[[nodiscard]] std::optional<uint32_t> find_node(const PlacementView& view, const NodeId& id);

}  // namespace kith
