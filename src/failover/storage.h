#pragma once

// Where storage lets each slot run: src/node/storage/README.md. A pure function, whose result is an
// input of `assign`.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "failover/reason.h"
#include "placement/view.h"
#include "state/copier_io.h"
#include "state/copies.h"
#include "state/in_place.h"
#include "state/records.h"
#include "state/storage.h"

namespace kith {

struct StorageView {
  /// A node of the roster, or one that was removed and is remembered.
  struct Host {
    NodeId id;
    const NodeView* node = nullptr;   ///< null: it was removed
    const StorageDoc* doc = nullptr;  ///< null: nothing is remembered
    const CopiesDoc* copies = nullptr;
    const NodeInfo* info = nullptr;
    bool incompatible = false;  ///< it learns of no service
  };
  /// A task that is present, also on a host that is down.
  struct Task {
    uint32_t slot = 0;
    NodeId node;
    bool running = false;
    Term term = 0;
  };
  /// A service with needs, or one whose namespaces another joins.
  struct Service {
    const ServiceDoc* doc = nullptr;
    const StorageNeeds* needs = nullptr;
    std::map<NodeId, const StorageReport*> reports = {};
    std::vector<Task> tasks = {};
    std::vector<std::pair<uint32_t, NodeId>> refusals = {};  ///< slots, and who cannot run them
    std::string home = {};  ///< of a unit: Protection::home, if it has a setting
  };
  std::vector<Host> hosts;        ///< ordered by id
  std::vector<Service> services;  ///< ordered by (created, id)
  /// For an edit or a preview: a missing report is not waited for, and a slot without a home gets
  /// choices instead of a home.
  bool drafting = false;
  std::vector<const TransferDoc*> transfers = {};
  bool forecasting = false;  ///< the delay of each failover counts as over
  bool promoting = false;    ///< for a forecast: a user makes each manual failover of a project
};

/// A slot of a pinned service.
struct SlotStorage {
  NodeId home;             ///< none: any of `choices`
  bool tentative = false;  ///< it has not run yet, so its home may still change
  /// Of the tentative slot that decides its group's host, unless the data does: the hosts that
  /// would do.
  std::vector<NodeId> choices = {};
  Reason waits = {};
  std::string reason = {};  ///< why there: `volume db is there`
};

struct ServiceStorage {
  StorageLimits limits;
  bool own_copies = false;                ///< each host has its own copy of what all slots mount
  std::map<uint32_t, SlotStorage> slots;  ///< of a pinned service; the rest is of the others
  std::vector<NodeId> startable;          ///< `limits.hosts` without those that may yet say no
  std::map<NodeId, std::string> lacks;    ///< why not on the other hosts
  bool sent = false;  ///< `kith move` has chosen its host, and it has not run there yet
  Reason waits;       ///< if no host that is up can start it
  std::string reason;
  std::map<StorageItem, std::set<NodeId>> of_others = {};  ///< StorageHosts::of_others

  /// Whether a task of the slot may start there now.
  [[nodiscard]] bool allows(uint32_t slot, const NodeId& node) const;
  [[nodiscard]] const Reason& wait_of(uint32_t slot) const;
};

/// What becomes of one part of a unit: docs/design/in-place.md.
struct PartFate {
  enum class State : uint8_t {
    kProtected,  ///< a standby would take it over
    kFirstCopy,  ///< no standby has all of it at one instant
    kTooOld,     ///< the standby's copy is beyond the lag limit, or has missed the last writes
    kUnfit,      ///< the standby could not run it
    kHeld,       ///< the primary cannot use its own copy
    kLeft,       ///< its newest data is on another host than the primary, so it runs nowhere
  };

  std::vector<StorageItem> items;
  std::set<std::string> projects = {};
  State state = State::kFirstCopy;
  NodeId host = {};      ///< kLeft: has the data, if any is known to. kUnfit: that standby.
  std::string why = {};  ///< of kUnfit and kHeld; else the error of its connection, if any
  std::set<NodeId> follows_to = {};    ///< the standbys that would take it over, also if it is held
  std::set<std::string> readers = {};  ///< as in UnitPart
  bool flawed = false;                 ///< of kTooOld: the cause is a flaw of that copy

  /// The projects that answer for it. None: only Compose reads it.
  [[nodiscard]] const std::set<std::string>& users() const {
    return projects.empty() ? readers : projects;
  }
};

/// A group whose data has standby copies or is being moved: docs/design/volumes.md.
struct CopySet {
  /// Why `heir` is to become the primary.
  enum class Succession : uint8_t {
    kNone,
    kHandover,   ///< the primary has stopped and sent everything
    kChoice,     ///< a user promotes its copy
    kTake,       ///< a user starts on whatever it has
    kReinstall,  ///< it is the primary's host under a new identity
    kFailover,   ///< the primary is down, or fenced
  };
  /// Derived from the hosts' records, and stored nowhere. CopySet::consistent has what holds in
  /// each.
  enum class Phase : uint8_t {
    kUnclaimed,  ///< no copier has taken the data on yet
    kSplit,      ///< its items have different primaries
    kServing,
    kContested,      ///< two hosts are primaries, and `contender` has yet to raise its rank
    kUnheard,        ///< the primary has booted, and cannot rule out a promotion elsewhere
    kCopying,        ///< for a move, while the members run
    kHandingOver,    ///< the members stop, and the primary sends the rest
    kPromoting,      ///< the heir makes its copy the primary
    kArrived,        ///< a move's target has to record the new home
    kAwaitingLease,  ///< the heir takes over once it has the lease
    kAwaitingDelay,  ///< the heir takes over after the policy's delay
    kHostDown,       ///< only the return of `host`, or a user, can start it
    kFencing,        ///< the primary cannot run the members, and stops them for a standby
  };
  Phase phase = Phase::kUnclaimed;
  std::vector<SlotKey> members;         ///< as in StoragePlan::groups
  std::vector<StorageItem> items = {};  ///< that have standby copies; ordered
  CopyPolicy policy = {};
  Failover failover = Failover::kManual;     ///< or kEager, or kMajority
  std::vector<uint64_t> since = {};          ///< see PublishedCopy
  std::optional<TransferDoc> transfer = {};  ///< that is under way
  bool arrived = false;  ///< its target is the primary, and has to record the new home
  std::optional<TransferDoc> overtaken = {};  ///< a move that cannot go on, with the reason

  NodeId primary = {};        ///< none: no copier has taken the data on yet
  PublishedCopy record = {};  ///< the primary's
  NodeId heir = {};
  Succession how = Succession::kNone;
  std::vector<StorageItem> inherits = {};
  NodeId contender = {};  ///< it has a rival, and wins by raising its rank
  uint64_t outranks = 0;  ///< the decisions of that rank
  CopyRank highest = {};  ///< each number is the highest of any copy
  NodeId host = {};       ///< where the members belong; none: the other rules decide
  Reason waits = {};

  std::map<NodeId, Unfit> unfit = {};  ///< of the hosts that are up
  bool relieved = false;               ///< the owner has given up, and a standby can take over
  NodeId rival = {};     ///< the primary before an automatic promotion, which has not yielded yet
  NodeId comparer = {};  ///< the primary or its rival, which has yet to look for its own writes
  NodeId alone = {};     ///< the host on which a user has started it without a majority

  std::vector<NodeId> candidates = {};           ///< for standbys, the best first; some may be down
  std::map<NodeId, std::string> obstacles = {};  ///< why the members could not start on a standby
  Reason fault = {};                             ///< why it is not protected as its labels ask
  /// The hosts without a working link for one of the members' floating addresses, with that one.
  std::map<NodeId, Ipv4> unlinked = {};

  /// Of a unit: the name of the host that its projects return to, which `kith move --home` changes.
  std::string home = {};

  // Only of a unit with HostUnit::has_fates. Its `items` lack those that are left on another host.
  std::vector<PartFate> fates = {};
  std::vector<StorageItem> elsewhere = {};  ///< those items
  /// Of `items`: the job that makes the primary's copy the primary one, where it is not yet.
  std::map<StorageItem, CopyJob::Kind> pending = {};

  [[nodiscard]] bool consistent() const;
  [[nodiscard]] bool has_fates() const { return policy.unit && policy.unit->has_fates(); }
  /// The part without which no host takes `whole` over: the anchor. A set without fates is one
  /// part.
  [[nodiscard]] std::vector<StorageItem> lead(const std::vector<StorageItem>& whole) const {
    return has_fates() ? std::vector{policy.unit->anchor()} : whole;
  }
  [[nodiscard]] std::vector<StorageItem> lead() const { return lead(items); }
  /// Those whose claims say which host is the primary, also during a move.
  [[nodiscard]] std::vector<StorageItem> deciding_items() const { return lead(all_items()); }
  [[nodiscard]] std::vector<StorageItem> user_items() const { return kith::user_items(items); }
  /// Null without fates, and for the anchor.
  [[nodiscard]] const PartFate* fate_of(const StorageItem& item) const;
  [[nodiscard]] bool has(const SlotKey& slot) const;
  /// A lease keeps its writers from running on two hosts.
  [[nodiscard]] bool leased() const { return failover == Failover::kMajority; }
  /// A standby takes over without a user.
  [[nodiscard]] bool fails_over() const { return failover != Failover::kManual; }
  /// The primary, or the host that it has handed over to.
  [[nodiscard]] const NodeId& owner() const {
    return record.copy.successor.none() ? primary : record.copy.successor;
  }
  /// Whether the host says that it is unfit, and has come to that stage.
  [[nodiscard]] bool reached(const NodeId& node, Unfit::Stage stage) const {
    return unfit.contains(node) && unfit.at(node).stage >= stage;
  }
  /// Empty unless it is a unit.
  [[nodiscard]] std::vector<LinkPart> parts() const;
  /// The slot that stands for the set in commands.
  [[nodiscard]] SlotKey slot() const;
  [[nodiscard]] std::string name() const { return slot().text(); }
  [[nodiscard]] Subject subject() const { return Subject::of(slot()); }
  /// Those of the transfer, which include the others.
  [[nodiscard]] const std::vector<StorageItem>& all_items() const {
    return transfer ? transfer->items : items;
  }
  [[nodiscard]] bool evicts(const NodeId& node) const {
    const bool stops = phase == Phase::kHandingOver || phase == Phase::kFencing;
    return !host.none() && node != contender && (stops || node != host);
  }
};

struct StoragePlan {
  std::map<std::string, ServiceStorage, std::less<>> services;
  /// Slots that run on one host. Index 0 stands for every slot of a service that is not pinned.
  std::vector<std::vector<SlotKey>> groups;
  std::vector<CopySet> copy_sets;

  /// Null: storage has no say in this service.
  [[nodiscard]] const ServiceStorage* find(std::string_view service) const;
  /// Empty if the slot is in none.
  [[nodiscard]] std::vector<SlotKey> group_of(const SlotKey& slot) const;
  /// Null if the slot is in none.
  [[nodiscard]] const CopySet* copy_set_of(const SlotKey& slot) const;
  /// The document as `assign` is to see it.
  [[nodiscard]] ServiceDoc limited(ServiceDoc doc) const;
};

/// Equal views give equal plans.
[[nodiscard]] StoragePlan plan_storage(const StorageView& view);

}  // namespace kith
