#pragma once

// What a node reports to the APIs: plain data, shared by node/ and api/.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "failover/reason.h"
#include "placement/view.h"
#include "report/symptom.h"
#include "state/backlog.h"
#include "state/data_doc.h"
#include "state/network_doc.h"
#include "state/output_commit.h"
#include "state/records.h"
#include "state/storage.h"

namespace kith {

/// A rostered node, as this node sees it.
struct NodeEntry {
  NodeView view;
  std::optional<NodeInfo> info;  ///< nothing as long as it never said anything of itself
  Endpoint address;              ///< of its gossip
  WallTime since;                ///< of the last change of `view.liveness`
  WallTime created;              ///< when it was first admitted
  uint64_t version_index = 0;    ///< Docker's Version.Index
  bool self = false;
  Endpoint outside = {};  ///< where a host at another site can join it; none: nowhere
  /// For Swarm's tools, which run on the leader what is to run once. Nothing in kith reads it.
  bool leader = false;
  bool relays = false;  ///< between two other hosts
};

struct ServiceEntry {
  ServiceDoc doc;
  uint64_t version_index = 0;
  std::map<std::string, std::string> addresses = {};  ///< by network id: `10.192.255.7/16`
  std::shared_ptr<const RolloutDoc> rollout = {};     ///< what is known of the present one
};

/// The spec is that of the task's service; null if that was removed.
using TaskTest = std::function<bool(const TaskRecord&, const ServiceSpec*)>;

/// An overlay network.
struct NetworkEntry {
  NetworkDoc doc;
  uint64_t version_index = 0;
  uint32_t vni = 0;
  std::string fault;  ///< why it cannot be on this host; empty: nothing is known of that
  /// A host with containers on it.
  struct Peer {
    std::string name;
    std::string address;
  };
  std::vector<Peer> peers;
  /// A container of this host.
  struct Container {
    std::string id;
    std::string name;
    Ipv4 address;
    Mac mac;
  };
  std::vector<Container> containers;
  bool suffixed = false;  ///< on this host: see overlay/plan/engine_name.h
};

/// What a container is to have of one overlay network.
struct AttachWish {
  std::string network;            ///< id
  std::optional<Ipv4> address{};  ///< of this host's slice
  std::optional<Mac> mac{};
  std::vector<std::string> aliases{};
  bool own_dns = false;  ///< the container names DNS servers
};

/// What a stack would write: a network, or a service; or the removal of one, without a spec.
struct StackEdit {
  std::optional<NewNetwork> network = {};
  std::string service = {};  ///< id of the one that it would update; empty: a new one
  uint64_t expected_index = 0;
  std::string spec_json = {};
};

/// A secret or a config.
struct DataEntry {
  std::shared_ptr<const DataDoc> doc;  ///< shared, so that a listing copies no contents
  uint64_t version_index = 0;
};

/// One slot's story, as `kith explain` tells it.
struct Explanation {
  std::string slot;     ///< `web.2`
  std::string verdict;  ///< one line: where it runs, or what it waits for
  struct Seat {
    std::string node;
    std::string state;
    std::string note;  ///< term, health, asking, moving
  };
  std::vector<Seat> seats;
  struct Step {
    std::string node;
    bool chosen = false;
    std::string reason;  ///< why it was passed over, or `chosen`
  };
  std::vector<Step> walk;                      ///< clockwise from the slot's hash
  std::vector<std::string> unmet_wishes = {};  ///< a sentence for each
  std::string last_move = {};                  ///< a sentence; empty: the slot has not moved
};

/// What the hosts that answered have found.
using StorageSurvey = std::map<NodeId, StorageAnswer>;

/// Where a service would run if it were deployed now.
struct ServicePreview {
  std::string name;
  std::vector<NodeId> hosts;  ///< one for each task that can be placed
  std::string reason;         ///< why there; empty: any host would do
  std::string survival;       ///< the forecast, once it runs and has its standby copies
  std::string after_loss;     ///< completes "The task ..."; empty if it survives
  std::string waits;          ///< why a task cannot start
  Reason storage_fault;       ///< if `waits` is about storage, and lasts until somebody acts
  std::vector<StorageNeed> needs;
};

/// About an object of which kith cannot tell whether it was removed.
enum class Doubt : uint8_t {
  kNone,
  kHeldBack,  ///< it is not in force on this host
  kKeptHere,  ///< it is in force on this host, and another host refuses it
};

/// A secret, config or network that the cluster no longer has.
struct GoneObject {
  std::string kind;
  std::string name;       ///< of an overlay network, its ID
  bool replaced = false;  ///< another one has its name
};

/// The losing side of two edits that did not know each other.
struct ConflictEntry {
  std::string key;  ///< `service/web`
  WallTime lost_at;
  std::string lost_author;  ///< node name, or its id
  WallTime won_at;
  std::string won_author;
  std::string lost_body;  ///< JSON
  std::string reason;     ///< `edited on both sides`, `from the far future`, ...
  Doubt doubt = Doubt::kNone;
  std::optional<GoneObject> needs = {};  ///< the overwritten service cannot start without it
  /// The services whose tasks get this secret or config, and not the one that has its name.
  std::vector<std::string> used_by = {};
};

/// One key of the cluster's ring.
struct KeyEntry {
  std::string id;      ///< 16 hexadecimal digits
  WallTime created{};  ///< zero: it came with the configuration
  WallTime used{};     ///< when it was last made the primary; zero: never, or by the configuration
  bool primary = false;
  bool configured = false;  ///< it stands in this node's configuration
  bool next = false;        ///< becomes the primary once all who are present have it
  bool leaving = false;     ///< of before the last rotation: goes once nobody needs it
  std::vector<std::string>
      lacking;  ///< nodes that never said to have it; of the primary, to use it
  std::vector<std::string> needed_by;  ///< of one that is leaving: nodes that may have no newer one
};

/// Something happened in the cluster, as this node came to know it.
struct ClusterEvent {
  WallTime at;
  std::string type;    ///< node, service, task, cluster
  std::string action;  ///< node: join, suspect, dead, return, left, ...; service: create, update,
                       ///< remove; task: its state
  std::string id;      ///< Docker id of the subject
  std::string name;    ///< node name, service name, or `web.2`
  std::string text;    ///< one readable line, without the time
  std::map<std::string, std::string> attributes;
};

/// What one name stands for on the overlay networks, as `kith dns` tells it.
struct NameReport {
  struct Candidate {
    std::string name;  ///< `web.2`, or the container's
    std::string node;
    std::string address;
    bool answered = false;
    std::string why;
  };
  struct Meaning {
    std::string network;
    std::string meaning;
    std::vector<std::string> answer;
    std::vector<Candidate> candidates;
  };
  std::string name;
  std::vector<Meaning> meanings;       ///< by network; none: it is a name like any other
  std::vector<std::string> resolvers;  ///< which other names are asked for at
};

/// What the overlay carries to another host and back.
struct PathEntry {
  std::string node;
  std::string network;
  uint32_t mtu = 0;
  bool tested = false;
  uint32_t passes = 0;   ///< bytes of the largest packet; 0: none
  bool testing = false;  ///< a test that was asked for has not finished
};

/// How this host reaches another.
struct LinkEntry {
  enum class Route : uint8_t { kDirect, kRelayed, kDown, kUntested };
  /// Which container traffic is encrypted.
  enum class Encrypts : uint8_t { kNothing, kEncryptedNetworks, kEverything };
  NodeId id;
  std::string node;
  Route route = Route::kDirect;
  std::string relay = {};
  Encrypts encrypts = Encrypts::kNothing;
  bool crosses_nat = false;
  std::optional<Duration> round_trip = {};
};

struct FloatingEntry {
  std::string address;
  std::vector<std::string> holders;  ///< one node, except during a handover or a fault
  std::vector<std::string> services;
};

/// A standby copy, as the primary or the standby itself knows it.
struct CopyEntry {
  std::string volume;  ///< or a folder's path
  std::string node;
  Duration lag{};
};
/// One standby's copy of the data that a project writes.
struct ProjectCopyEntry {
  std::string project;  ///< or the slot, if its service is in no stack
  std::string slot;
  std::string node;
  std::optional<Duration> lag = {};  ///< as in CopyStanding
  Backlog backlog = {};
};
/// Whether a project that runs is synchronous, as its primary has published it.
struct SyncEntry {
  std::string project;  ///< as in ProjectCopyEntry
  std::string slot;
  PublishedSync state = {};
  std::string text = {};  ///< why it is asynchronous, with the fix; empty if it is synchronous

  [[nodiscard]] bool synchronous() const { return state.cause == AsyncCause::kNone; }
};
/// One set of volumes and folders that is captured together.
struct CopySetEntry {
  std::string slot;
  uint32_t wanted = 0;
  uint32_t current = 0;  ///< copies on hosts that are up and do not lag, with the primary
  // On its primary:
  int64_t sent_bytes = 0;
  uint64_t pauses = 0;
  Duration last_pause{};
  Duration longest_pause{};
};

/// What `kith status` shows beside the nodes.
struct StatusReport {
  std::string cluster;
  std::string cluster_id;  ///< 25 characters, equal on every node
  std::string node_name;
  NodeId node;
  uint64_t epoch = 0;
  WallTime started;
  uint64_t docs_root = 0;
  uint32_t health_multiplier = 0;            ///< Lifeguard's local health; 0 is well
  std::map<std::string, uint64_t> counters;  ///< datagrams_unauthentic, ...
  std::vector<PathEntry> paths;
  std::vector<std::string> warnings;    ///< one line each, with the mend
  std::vector<std::string> notes = {};  ///< advice for `kith doctor`; not faults
  std::vector<CopyEntry> copies = {};
  std::vector<CopySetEntry> copy_sets = {};
  std::vector<FloatingEntry> floating = {};
  std::map<std::string, std::vector<std::string>> ports_in_use = {};  ///< warnings, by service
  std::vector<std::string> shut_out = {};  ///< services with a port that is in use on every host
  std::vector<LinkEntry> links = {};
  std::vector<Reason> problems = {};   ///< of the warnings about storage and copies
  std::vector<Symptom> symptoms = {};  ///< of the other warnings
  /// How far this host's clock is ahead of most others'. Unless zero, it begins no scheduled work.
  std::chrono::milliseconds clock_skew = {};
  std::map<std::string, std::string> operations = {};  ///< the progress of this host's, by ID
  std::vector<ProjectCopyEntry> project_copies = {};
  std::vector<SyncEntry> sync = {};

  /// `subject` begins the warning: `service db `.
  void warn(const std::string& subject, const Reason& reason) {
    warnings.push_back(subject + reason.text());
    problems.push_back(reason);
  }
  /// A warning that every host gives. The arguments are those of Symptom.
  Symptom& warn(std::string code, std::string subject, std::string text, std::string host = {}) {
    warnings.push_back(text);
    return symptoms.emplace_back(
        Symptom{std::move(code), std::move(subject), std::move(text), {}, std::move(host)});
  }
  /// One that only this host can give.
  void warn_here(std::string code, std::string subject, std::string text, std::string host = {}) {
    warn(std::move(code), std::move(subject), std::move(text), std::move(host)).local = true;
  }
};

/// A slot that would run better elsewhere.
struct MoveEntry {
  std::string slot;
  std::string from;  ///< names of nodes
  std::string to;
  bool by_itself = false;  ///< it needs no user
};

/// The message of the pending task that stands for a slot without a copy.
constexpr std::string_view kUnscheduledMessage = "pending task scheduling";

}  // namespace kith
