#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "engine/reconcile.h"
#include "failover/reason.h"
#include "node/context.h"

namespace kith {

struct CopiesDoc;
struct CopySet;
struct Drafting;
struct FailoverInput;
struct PartFate;

/// How long a task or a container waits for an overlay network to come up on its host.
constexpr Duration kNetworkOnItsWay = std::chrono::seconds(15);

/// One feature of a node, with the state that it owns. Every hook is optional. Node calls each hook
/// on all controllers, in the order of its list. Controllers do not include each other.
class Controller {
 public:
  virtual ~Controller() = default;

  /// The catalog already shows the change. `before`: the service that the key named, if any.
  virtual void document_changed(const std::string& /*key*/, const ServiceDoc* /*before*/, Now) {}
  /// An event of the engine, before the reconciler gets it. The controller may amend it.
  virtual void host_event(HostEvent&, Now) {}

  // At each wake-up, in this order. `reconcile` runs only if a pass was requested.
  virtual void before_pass(Now) {}
  virtual void reconcile(Now) {}
  virtual void advance(Now) {}
  /// A time in the past means now.
  [[nodiscard]] virtual Instant next_deadline() const { return kNever; }

  /// Corrects what the plan asks of this host's tasks, by what only this controller knows.
  virtual void amend(Situation&) const {}
  /// Why a task may not start yet; no reason lets it start. The hold has no time limit unless it
  /// sets `start.fault`. An error fails the task.
  [[nodiscard]] virtual Result<Reason> hold_start(StartTask&) { return Reason{}; }
  /// Adds what a task needs to its start. False: `start.fault` says what is missing, and fails the
  /// task unless that arrives within a few seconds. An error fails it at once.
  [[nodiscard]] virtual Result<bool> prepare_start(StartTask&) { return true; }
  /// Why a slot waits or may run, for people; empty if this controller has no say in it.
  /// With `waits`, it completes "The task ...".
  [[nodiscard]] virtual std::string explain(const ServiceDoc&, bool /*waits*/) const { return {}; }

  /// What keeps this host from completing its first copy of the set, or any round of that part of
  /// it; empty if it knows nothing.
  [[nodiscard]] virtual std::string blocks_copy(const CopySet&, const PartFate*) const {
    return {};
  }

  /// False until this controller has published all that the host had before this start.
  [[nodiscard]] virtual bool inventory_listed(Now) const { return true; }
  /// True while a host that leaves has more to hand over than its tasks.
  [[nodiscard]] virtual bool hands_over() const { return false; }
  /// Adds to the record that this node is about to publish.
  virtual void describe(NodeInfo&) {}
  /// Adds to this host's record of copies.
  virtual void describe_copies(CopiesDoc&) const {}
  /// Adds what it knows that a failover needs.
  virtual void describe_failover(FailoverInput&) const {}
  /// Adds to what edits are checked against.
  virtual void describe_drafting(Drafting&) const {}
  /// Adds its warnings and counters.
  virtual void report(StatusReport&) const {}
};

/// The tasks of this host, as other controllers may use them. TaskController implements it.
class LocalTasks {
 public:
  struct Lease {
    SlotKey slot;
    Instant until;  ///< Instant::min(): it has none, and what runs under it is killed
    bool freezes = false;
  };

  virtual ~LocalTasks() = default;
  // These mean what Reconciler's methods of the same names do.
  virtual void each_task(const std::function<void(const TaskRecord&)>& visit) const = 0;
  [[nodiscard]] virtual uint64_t changes() const = 0;
  [[nodiscard]] virtual bool listed() const = 0;
  [[nodiscard]] virtual std::vector<RolloutNote> rollout_notes() const = 0;
  virtual void replace(std::span<const std::string> task_ids, std::string_view why, Now now) = 0;
  virtual void attached(const std::string& task_id, const std::vector<Attachment>& attachments) = 0;
  [[nodiscard]] virtual std::vector<LeaseWish> lease_wishes() const = 0;
  virtual void renewed(std::span<const Lease> leases, Now now) = 0;
};

/// What other controllers may know of this host's leases. LeaseController implements it.
class LocalLeases {
 public:
  virtual ~LocalLeases() = default;
  /// Empty if no member needs a lease.
  [[nodiscard]] virtual std::span<const NodeId> voters_of(const CopySet& set) const = 0;
  /// A member runs here, or may, beyond what its voters have granted.
  [[nodiscard]] virtual bool waived(const CopySet& set) const = 0;
  /// The voters that have given this host the set's leases all knew that CopyLink::sender as
  /// synchronous.
  [[nodiscard]] virtual bool was_synchronous(const CopySet& set, uint64_t sender) const = 0;
};

/// Tells the voters which links are synchronous, with the renewals of this host's leases.
/// LeaseController implements it.
class Announcer {
 public:
  /// By the slot whose lease carries them: CopyLink::sender of each. The lease of such a slot is
  /// kept, even if its list is empty.
  using Senders = std::map<SlotKey, std::vector<uint64_t>>;

  virtual ~Announcer() = default;
  virtual void announce(Senders senders, Now now) = 0;
  /// A majority has renewed that lease with the last announcement.
  [[nodiscard]] virtual bool is_announced(const SlotKey& slot) const = 0;
  [[nodiscard]] virtual bool holds(const SlotKey& slot) const = 0;
  /// A majority of that lease's voters would answer if one more of them failed.
  [[nodiscard]] virtual bool can_spare_a_voter(const SlotKey& slot) const = 0;
  /// Containers may run under a lease whose voters know only what an earlier agent has announced.
  [[nodiscard]] virtual bool inherits_announcement() const = 0;
};

}  // namespace kith
