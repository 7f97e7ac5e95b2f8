#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/hlc.h"
#include "base/ids.h"
#include "base/instant.h"
#include "base/ipv4.h"
#include "base/result.h"
#include "gossip/shared_ring.h"
#include "state/features.h"
#include "state/rollout_doc.h"
#include "state/service_spec.h"
#include "state/shared_writer.h"
#include "state/task_move.h"

namespace kith {

using Generation = uint64_t;
using Term = uint64_t;

/// A volume or folder that had data when a backup was made.
struct BackedUpData {
  uint32_t hosts = 1;                      ///< that each had data of their own in it
  std::vector<std::string> outdated = {};  ///< names of the hosts that had an older copy
  bool operator==(const BackedUpData&) const = default;
};

/// An anonymous volume that goes with its slot, to a standby or in a move.
struct ListedVolume {
  std::string name;  ///< in the engine, on every host
  /// Copies up to this CopyRank::generation are from before it was listed, and may be outdated.
  uint64_t void_until = 0;
  bool operator==(const ListedVolume&) const = default;
};
using ListedVolumes = std::map<std::string, ListedVolume>;  ///< by the path in the container

/// How a service's slots came by their homes.
struct HomeHistory {
  NodeId origin;  ///< the deploying host: it took the last change of the service's mounts
  /// Those of the service's homes that were chosen before their slots had run.
  std::map<uint32_t, NodeId> tentative;
  std::map<uint32_t, uint64_t> moves;  ///< how often `kith move` has moved each slot
  /// When the service began to ask for standby copies. Records of copies from before that are void.
  uint64_t copies_since = 0;
  /// By volume name or path. In a backup, nothing means that it is too old to say. A restored
  /// service waits for each until tasks have used it on that many hosts.
  std::optional<std::map<std::string, BackedUpData>> had_data = {};
  std::map<uint32_t, ListedVolumes> anonymous = {};  ///< by slot; none is empty
  bool operator==(const HomeHistory&) const = default;
};

/// `service/<name>`: what somebody asked for. Serialised as one JSON object; fields written by a
/// newer version are kept in `unknown` and written back.
struct ServiceDoc {
  std::string id;  ///< 25 characters of base 36, as Docker's clients know it
  std::string name;
  Generation generation = 1;  ///< names what needs new containers if it changes
  std::string spec_json;      ///< Docker's ServiceSpec, whole
  /// What a rollback goes to: the last spec before this one whose rollout ended well; after a
  /// rollback by hand what was rolled back, after an automatic one nothing.
  std::string previous_json;
  Generation previous_generation = 0;
  RolloutId rollout;  ///< none: there is nothing to replace, or no more; of a job its present run
  WallTime created;
  WallTime updated;
  bool rolled_back = false;          ///< the last update was a rollback; its step: automatic
  std::map<uint32_t, NodeId> homes;  ///< pinned slots: where each lives
  HomeHistory storage;
  /// Its own address in each overlay network, by the network's id, as wished for when it was made:
  /// service_addresses of overlay/address_plan.h settles clashes.
  std::map<std::string, Ipv4> addresses;
  /// The group whose leases its slots need, or needed last; 0: none.
  uint64_t voters = 0;
  /// Names a change to or from `majority` until every host has confirmed it; else 0. Meanwhile
  /// tasks start under a lease, and nothing fails over.
  uint64_t policy_change = 0;
  ServiceSpec spec;  ///< parsed from spec_json; never serialised
  /// Of a job: what is known of its present run, which `rollout` names; null: nothing. Never
  /// serialised.
  std::shared_ptr<const RolloutDoc> run;
  std::string unknown;  ///< JSON object of fields this version does not know
  std::optional<SharedWriter> shared_writer = {};
  /// Of a stopped service: it was failing when it was stopped. No task is left to show that.
  bool stopped_failing = false;
};

/// Empty if the slot has none.
[[nodiscard]] const ListedVolumes& listed_volumes(const ServiceDoc& doc, uint32_t slot);

enum class Availability : uint8_t { kActive, kPause, kDrain };

/// `roster/<node id, hex>`: a node that was admitted, and what an operator says of it.
struct RosterDoc {
  NodeId node;
  std::string name;     ///< as last seen, for when the node is away
  std::string address;  ///< host:port, as last seen: where to dial it
  Availability availability = Availability::kActive;
  std::map<std::string, std::string> labels;  ///< added by an operator; win over the node's own
  Admission admission;                        ///< of who came in after the last rotation
  Stamp enrolled;                             ///< when it came in; 0: not known, long ago
  std::string unknown;
};

[[nodiscard]] std::string service_key(std::string_view name);
[[nodiscard]] std::string roster_key(const NodeId& node);

[[nodiscard]] std::string to_json(const ServiceDoc& doc);
/// The rollout that a service's document names; none if it is not one.
[[nodiscard]] RolloutId rollout_of(std::string_view service_json);
/// The group of voters that a service's document names, even if the rest is unreadable; 0: none.
[[nodiscard]] uint64_t voter_group_of(std::string_view service_json);
[[nodiscard]] Result<ServiceDoc> service_from_json(std::string_view json);
[[nodiscard]] std::string to_json(const RosterDoc& doc);
[[nodiscard]] Result<RosterDoc> roster_from_json(std::string_view json);

// What a node says of itself: signed by it, never on disk, newest (epoch, sequence) wins.

struct EngineInfo {
  bool present = true;  ///< false: a witness, or a member with `engine.docker: none`
  bool up = false;
  std::string error;  ///< why it is not up
  std::string version;
  std::string api_version;
  std::string os;                             ///< linux
  std::string architecture;                   ///< x86_64
  std::map<std::string, std::string> labels;  ///< the engine's own: engine.labels.*
  bool selinux = false;
  uint32_t unnoticed_ms = 0;  ///< about how long it had hung when `error` was first published
  bool operator==(const EngineInfo&) const = default;
};

/// A network that a host has a route of its own to: no overlay network may overlap it.
struct HostRoute {
  Ipv4Prefix prefix;
  std::string device;
  auto operator<=>(const HostRoute&) const = default;
};
constexpr size_t kMaxHostRoutes = 64;  ///< of one node; the widest

/// One of a host's own IPv4 addresses, other than those of container networks.
struct LanAddress {
  Ipv4 address;
  uint8_t bits = 32;
  Mac mac = {};  ///< none: its link has no carrier or no ARP

  bool operator==(const LanAddress&) const = default;
  [[nodiscard]] Ipv4Prefix subnet() const { return Ipv4Prefix::around(address, bits); }
};

/// The link that a host would put the floating address on; null if it has none that works.
[[nodiscard]] const LanAddress* link_for(std::span<const LanAddress> addresses, Ipv4 floating);

/// A floating address that a host holds, or is trying to take.
struct FloatingState {
  Ipv4 address;
  uint64_t term = 0;  ///< higher than that of each holder before; 0: it is not held here
  Mac other = {};     ///< who else answers ARP for it; none: nobody

  bool operator==(const FloatingState&) const = default;
};

constexpr size_t kMaxLanAddresses = 64;  ///< of one node
constexpr size_t kMaxFloating = 64;      ///< of a cluster

/// A published port that a host leaves to a program of its own.
struct PortInUse {
  uint8_t protocol = 0;  ///< IPPROTO_*
  uint16_t port = 0;
  Ipv4 published_at = {};  ///< as PortKey::address

  auto operator<=>(const PortInUse&) const = default;
};
constexpr size_t kMaxPortsInUse = 16;  ///< that one node reports

/// Whether a host's rules isolate the ingress network, and accept relayed connections for all
/// ports. 0.6.0 relays nothing to a host with kOld.
enum class IngressRules : uint8_t {
  kOld,      ///< its agent is older than 0.3.0
  kPending,  ///< the kernel still has whatever the agent before wrote
  kWritten,
};

constexpr size_t kMaxImagesListed = 1'024;  ///< of one node

/// A host cannot run, or take over, one group of services with standby copies:
/// docs/design/failover.md. It is no part of a document, because the host's disk may be dead.
struct Unfit {
  enum class Stage : uint8_t {
    kWatching,  ///< it may recover
    kGivenUp,   ///< its tasks stop if a standby can take over
    kFenced,    ///< they have stopped, and it has sent what it could
  };
  std::string set;  ///< CopySet::name; empty: any task may fail to start here
  std::string cause;
  Stage stage = Stage::kWatching;
  // For the history.
  std::vector<std::string> failed = {};  ///< the services or projects whose data cannot be used
  uint32_t unnoticed_ms = 0;  ///< about how long that had lasted when it was first published
  /// kFenced: the services, or `UNIT/PROJECT`, whose last writes each standby has acknowledged.
  std::vector<std::string> complete = {};
  bool operator==(const Unfit&) const = default;
};
constexpr size_t kMaxPolicyChanges = 256;  ///< that one node confirms at a time
constexpr size_t kMaxInvites = 4'096;
constexpr size_t kMaxUnfit = 64;
constexpr size_t kMaxUnfitCause = 200;
constexpr size_t kMaxUnfitFailed = 100;

/// `node/<node>/info`
struct NodeInfo {
  NodeId node;
  std::string name;
  std::string version;       ///< of kith
  std::string host_address;  ///< numeric, without port
  bool ready = true;         ///< false: boots, leaves, or is held down; gates new placement only
  bool held_down = false;    ///< not ready, for it flapped alone
  bool hands_over = false;   ///< is about to leave: counts as drained, whatever the roster says
  bool shuts_down = false;   ///< and is expected back
  bool agent_stops = false;  ///< only its agent is about to stop, and with it its vote
  std::map<std::string, std::string> labels;  ///< node.labels of its own configuration
  int64_t nano_cpus = 0;
  int64_t memory_bytes = 0;
  GenericResources generic;
  uint32_t weight = 1;           ///< share of the ring
  uint64_t inventory_epoch = 0;  ///< the epoch whose tasks it has listed whole; 0: not yet
  uint64_t inventory_size = 0;   ///< its records then, this among them; 0: long ago
  // Of the key ring that it has on disk; 0 and none from a version that shares no ring.
  uint64_t key = 0;            ///< id of its primary
  std::vector<uint64_t> keys;  ///< ids of all
  uint64_t ring = 0;           ///< SharedRing::digest
  EngineInfo engine;
  std::vector<HostRoute> routes;  ///< without its overlay networks
  uint32_t mtu = 0;               ///< of the device that `host_address` is on; 0: not known
  Capabilities capabilities;
  std::vector<LanAddress> addresses = {};
  std::vector<FloatingState> floating = {};
  std::vector<PortInUse> ports_in_use = {};
  IngressRules ingress_rules = IngressRules::kOld;
  bool silent_voter = false;  ///< it is a voter, and grants no lease yet
  /// Of the images that it runs or keeps for a failover, those that it has: image_mark, ordered.
  std::vector<uint64_t> images = {};
  std::vector<Unfit> unfit = {};
  std::vector<uint64_t> policy_changes = {};  ///< that it confirms: ServiceDoc::policy_change
  std::string store_fault = {};               ///< why it cannot store documents; empty: it can
  /// The copy sets whose stored records would let an outdated copy start after its next boot.
  std::vector<std::string> unstored = {};
  /// For each service that asks for a GPU or a CDI device: why this host lacks it, or no cause.
  std::vector<Unfit> devices = {};
  std::vector<uint64_t> invites = {};  ///< as in NodeView
  uint32_t stable = 0;                 ///< as in NodeView; 0 without wishes and priorities
  /// The projects that serve on in a handover until slower ones have stopped, and have had no stop
  /// signal: the stable_hash of each `UNIT/PROJECT`.
  std::vector<uint64_t> stops_later = {};
};

/// Swarm's, in Swarm's order.
enum class TaskState : uint8_t {
  kNew,
  kPending,
  kAssigned,
  kAccepted,
  kPreparing,
  kReady,
  kStarting,
  kRunning,
  kComplete,
  kShutdown,
  kFailed,
  kRejected,
  kRemove,
  kOrphaned,
};
[[nodiscard]] std::string_view to_string(TaskState state);

enum class Health : uint8_t { kNone, kStarting, kHealthy, kUnhealthy };

/// A container's place in one overlay network. It has the address and the MAC for as long as it
/// exists, running or not.
struct Attachment {
  std::string network;  ///< id
  Ipv4 address;
  Mac mac;
  std::vector<std::string> aliases;  ///< that were asked for
  bool operator==(const Attachment&) const = default;
};
constexpr size_t kMaxAttachments = 16;  ///< of one container

/// "Your lower copy may go: mine stays" in answer to one ask.
struct Confirmation {
  NodeId asker;
  uint64_t nonce = 0;
};

/// `node/<node>/task/<task id>`: one copy of a slot on one node, or what became of it.
struct TaskRecord {
  std::string id;  ///< 25 characters of base 36
  SlotKey slot;
  std::string service_id;
  Generation generation = 0;
  Term term = 0;
  NodeId node;
  TaskState state = TaskState::kNew;
  TaskState desired = TaskState::kRunning;  ///< running or shutdown
  std::string image;
  std::string message;  ///< `started`, `pulling 3 of 7 layers`
  std::string error;    ///< one line, the engine's or the registry's words
  std::string container_id;
  uint32_t pid = 0;
  int32_t exit_code = 0;
  Health health = Health::kNone;
  bool backing_off = false;  ///< failed, waiting to restart in place: still counts as present
  bool moving = false;       ///< its node starts it by an allowed move, handback or drain
  bool stable = false;       ///< ran through the update monitor time at this generation
  uint32_t failures = 0;     ///< of this slot on this node in a row
  uint64_t ask = 0;          ///< nonzero: asks a higher copy to confirm under this nonce
  std::vector<Confirmation> confirmations;
  WallTime created;
  WallTime since;                       ///< of the last change of `state`
  std::vector<PortSpec> ports;          ///< as really published, host mode
  std::vector<Attachment> attachments;  ///< none once it has ended
  GenericResources generic;             ///< that it was given
  std::string warning = {};             ///< Docker's, from the creation of its container
  bool failing_check = false;  ///< unhealthy for Docker, but still starting until its deadline
  /// It has a local anonymous volume, so it is updated stop-first and is not rebalanced.
  bool exclusive_volumes = false;
  std::vector<std::string> anonymous_paths = {};  ///< where the first few of those are mounted
  std::map<std::string, std::string> anonymous_names = {};  ///< by path, if they can be copied
  // These decide which duplicate stays after a partition.
  WallTime held_since = {};  ///< its node has run the slot since then, restarts included
  uint32_t side = 0;         ///< nodes that its node reached while another task's was unreachable
  bool frozen = false;       ///< by the fencing watchdog, until its lease is confirmed
  /// Its host took the slot because others were still booting, so even a single replica may move.
  bool provisional = false;
  TaskMove moved = {};
  /// It stands for a slot without a task, and `error` completes "The task ...". Never stored.
  bool waits = false;
};

/// `node/<node>/container/<container id>`: a container of no service on overlay networks.
struct ContainerRecord {
  NodeId node;
  std::string id;  ///< the engine's
  std::string name;
  std::string hostname;
  bool running = false;
  std::vector<Attachment> attachments;
  bool operator==(const ContainerRecord&) const = default;
};

/// `node/<node>/refused/<slot>`: this node cannot run this generation of the slot.
struct RefusedRecord {
  NodeId node;
  SlotKey slot;
  std::string service_id;
  Generation generation = 0;
  std::string reason;
};

[[nodiscard]] std::string node_info_key(const NodeId& node);
[[nodiscard]] std::string task_key(const NodeId& node, std::string_view task_id);
[[nodiscard]] std::string refused_key(const NodeId& node, const SlotKey& slot);
[[nodiscard]] std::string container_key(const NodeId& node, std::string_view container_id);

// msgpack maps; unknown fields are skipped (the signed bytes travel on as they came).
[[nodiscard]] Bytes encode(const NodeInfo& info);
[[nodiscard]] Bytes encode(const TaskRecord& task);
[[nodiscard]] Bytes encode(const RefusedRecord& refused);
[[nodiscard]] Bytes encode(const ContainerRecord& container);
[[nodiscard]] Result<NodeInfo> decode_node_info(ByteView bytes);
[[nodiscard]] Result<TaskRecord> decode_task(ByteView bytes);
[[nodiscard]] Result<RefusedRecord> decode_refused(ByteView bytes);
[[nodiscard]] Result<ContainerRecord> decode_container(ByteView bytes);

}  // namespace kith
