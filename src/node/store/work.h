#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "engine/reconcile.h"
#include "failover/storage.h"
#include "membership/swim.h"
#include "node/store/catalog.h"
#include "node/store/volume_hosts.h"
#include "placement/placer.h"
#include "placement/rebalance.h"

namespace kith {

/// One node of the roster with what it says of itself; `info` may be null.
[[nodiscard]] NodeView node_view(const RosterDoc& doc, const NodeInfo* info, Liveness liveness);

/// Who should run what, worked out from the records and one's own view of who is alive: what is
/// between the stores and the Reconciler.
class Work {
 public:
  /// `rings`: null: it makes its own.
  Work(const NodeId& self, std::shared_ptr<RingMemory> rings);
  Work(const Work&) = delete;
  Work& operator=(const Work&) = delete;

  /// `news`: of `catalog`, since the last time. `calm`: membership has not changed for a while, so
  /// that healthy replicas may be moved. Works out again only what follows from what has changed.
  void update(const Catalog& catalog, Catalog::News news, const Swim& swim, bool calm, Instant now);

  // As of the last update.
  [[nodiscard]] const std::vector<NodeView>& nodes() const { return placer_.nodes(); }
  [[nodiscard]] const PlacementView& view() const { return placer_.view(); }
  [[nodiscard]] const Assignment& assignment() const { return *assignment_; }
  [[nodiscard]] const Ring& ring() const { return placer_.ring(); }
  [[nodiscard]] const StoragePlan& storage() const { return storage_; }
  [[nodiscard]] const VolumeHosts& volume_hosts() const { return volume_hosts_; }
  /// The host that a user drains or rules out, if the slot's task stays there until its anonymous
  /// volumes have moved to the slot's target. Else none.
  [[nodiscard]] NodeId carried_from(const SlotTarget& slot) const;
  /// Whether this host has the slot's storage, and runs the services whose namespaces it joins.
  [[nodiscard]] bool may_start(const SlotKey& slot, const Catalog& catalog) const;
  /// Whether this node could, wherever the slot is to go.
  [[nodiscard]] bool can_run(const SlotKey& slot) {
    return placer_.place(slot, self_, UINT32_MAX).has_value();
  }
  /// Of a slot that has a task and no target: the constraint that this node does not meet.
  [[nodiscard]] std::optional<std::string> unmet_constraint(const SlotTarget& slot,
                                                            const ServiceSpec& spec) const;
  /// Slots of `assignment` that are to run on this node.
  [[nodiscard]] std::span<const SlotTarget* const> mine() const { return mine_; }
  /// Since when the slot has had its present target and generation, but no task; else kNever.
  [[nodiscard]] Instant vacant_since(const SlotKey& slot) const;
  /// The same, whatever its targets were meanwhile, and also if it has none.
  [[nodiscard]] Instant pending_since(const SlotKey& slot) const;
  /// Grows with each change of the answers.
  [[nodiscard]] uint64_t changes() const { return changes_; }
  /// All but `synced`. `epoch`: of this start of the agent; own records before it are hidden.
  /// `concerns`: slots to speak of although others run them.
  [[nodiscard]] Situation situation(const Catalog& catalog, Epoch epoch,
                                    const std::vector<SlotKey>& concerns);
  /// All that would make it even, one after the other, of services that are left alone too.
  [[nodiscard]] std::vector<Move> planned_moves() const;
  /// Those that need no user.
  [[nodiscard]] std::vector<Move> automatic_moves() const;
  /// That may begin now.
  [[nodiscard]] std::span<const Move> moves() const { return moves_; }
  /// Membership is calm, and no move is due or under way.
  [[nodiscard]] bool at_rest() const;

  /// The records of a node that is dead, has left, or is not in the roster.
  [[nodiscard]] bool hidden(const NodeId& node) const;
  /// The reachable one with the lowest ID, which does what only one host should.
  [[nodiscard]] NodeId first_member() const;
  /// The hidden that have tasks on record.
  [[nodiscard]] const std::set<NodeId>& lost() const { return lost_; }
  /// The copy that a slot of a manual service waits for until somebody moves it: its node is
  /// hidden. Null: it waits for none, or has another.
  [[nodiscard]] const TaskRecord* awaited(const ServiceDoc& service, const SlotKey& slot,
                                          const Catalog& catalog) const;

 private:
  struct Vacancy {
    NodeId target;
    Generation generation = 0;
    Instant since;
    Instant pending_since;
  };

  void track_vacancies(const Catalog& catalog, Instant now);
  void settle_liveness(const Catalog& catalog, const Swim& swim, std::set<NodeId>& touched);
  void tell_of_nodes(const std::set<NodeId>& ids, const Catalog& catalog, Instant now);
  void settle_roles(const Catalog& catalog, std::set<NodeId>& touched);
  void tell_of_tasks(const NodeId& id, const Catalog& catalog);
  void tell_of_service(const std::string& name, const Catalog& catalog);
  void replan_storage(const Catalog& catalog, Catalog::News& news, bool members_changed);
  [[nodiscard]] SlotFacts facts_of(const SlotTarget& slot, const ServiceDoc& doc,
                                   const TaskIndex& tasks);
  [[nodiscard]] bool may_make_way(const SlotKey& slot, const ServiceDoc& doc,
                                  const TaskIndex& tasks) const;
  [[nodiscard]] bool has_room_for_another(const ServiceSpec& spec, uint32_t node) const;
  [[nodiscard]] bool constraint_stops(const SlotTarget& slot, const ServiceDoc& doc) const;
  [[nodiscard]] bool waits_for_others(const ServiceSpec& spec) const;

  NodeId self_;
  StoragePlan storage_;
  uint64_t layout_changes_ = 0;  ///< the catalog's, of which `storage_` is
  VolumeHosts volume_hosts_;
  Placer placer_;
  const Assignment* assignment_;
  std::vector<const SlotTarget*> mine_;
  std::vector<const SlotTarget*> unseated_;  ///< no copy is present anywhere
  std::map<SlotKey, Vacancy> vacancies_;     ///< of `unseated_`
  std::set<NodeId> lost_;
  std::set<NodeId> with_roles_;
  std::set<std::string> ruled_out_;  ///< services whose update, not this node, broke a constraint
  std::vector<Move> moves_;
  bool calm_ = false;
  uint64_t changes_ = 0;
  uint64_t placed_ = 0;  ///< the placer's changes by then

  // What the placer was told.
  std::map<std::string, std::shared_ptr<const ServiceDoc>> services_;  ///< by name
  std::map<NodeId, std::vector<std::shared_ptr<const TaskRecord>>> seated_;
  std::map<NodeId, std::vector<SlotKey>> refused_;
  using Living = NodeMap<Liveness>;
  std::shared_ptr<Living> liveness_ = std::make_shared<Living>();  ///< changes with an update alone
  uint64_t swim_changes_ = 0;                                      ///< of which `liveness_` is
};

/// The newest running task of a service on a node; null: none.
[[nodiscard]] const TaskRecord* running_task(const Catalog& catalog, const std::string& service,
                                             const NodeId& node);

/// Of a global service: where its copies are, as far as this node sees.
[[nodiscard]] std::set<NodeId> seen_nodes_of(const ServiceDoc& service, const Catalog& catalog,
                                             const Work& work);

}  // namespace kith
