// Once faults have ended, every slot that can be placed runs exactly once, of the service and the
// image that is asked for.

#include "check_slots.h"

#include <algorithm>
#include <map>
#include <set>

#include "check_priorities.h"
#include "checker.h"
#include "engine/rollout.h"
#include "node/edits/edit_rollout.h"
#include "rollout_bound.h"
#include "state/voters_doc.h"
#include "world.h"

namespace kith::sim {
namespace {

/// Moves for balance run two copies for a moment.
constexpr Duration kOverlap = std::chrono::seconds(15);
/// From the end of a wait to the start, and a tenth of the longest wait more: jitter.
constexpr Duration kBackOffSlack = std::chrono::seconds(1);

/// After so many `failures`, of a wait that is `first` at failure `from` and doubles with each.
Duration longest_wait(Duration first, uint32_t from, uint32_t failures) {
  for (uint32_t n = from; n < failures && first < kMaxBackOff; ++n) first *= 2;
  return std::min(first, kMaxBackOff) * 11 / 10 + kBackOffSlack;
}

bool lives(const World& world, const NodeId& node) {
  const auto host = world.index_of(node);
  return host && world.host(*host).agent_up();
}

class SlotChecker final : public Checker {
 public:
  SlotChecker() : Checker("slots") {}

  void now_and_then(World& world) override {
    note_back_off(world);
    rollouts_.look(world);
    if (world.settled_since() == kNever || world.now() - world.settled_since() <= kSettle) return;
    const std::vector<size_t> live = world.live();
    if (live.empty()) return;
    wrong_.clear();
    overdue_.clear();
    look(world, world.host(live[0]).node());
    std::erase_if(since_, [&](const auto& item) { return !wrong_.contains(item.first); });
    for (const std::string& what : wrong_) {
      const Instant since = since_.try_emplace(what, world.now()).first->second;
      expect(world, "wrong for a moment", world.now() - since <= kOverlap, [&] { return what; });
    }
  }

  void said(World& world, size_t host, const ClusterEvent& event) override {
    if (event.type == "task" && event.action == "refused")
      refused_at_[{event.name, world.host(host).id()}] = world.now();
  }

 private:
  void judge(std::string_view about, bool right, const auto& what) {
    count(about);
    if (!right) wrong_.insert(what());
  }

  void look(World& world, const Node& node) {
    const auto running = world.running();
    for (const auto& [name, doc] : node.catalog().services()) {
      if (doc->spec.image.starts_with("missing")) continue;
      const RolloutState state = rollout_state(*doc, node.catalog().rollout_of(*doc),
                                               seen_nodes_of(*doc, node.catalog(), node.work()));
      if (state != RolloutState::kPaused && state != RolloutState::kRollbackPaused)
        overdue_.merge(rollouts_.overdue(world, *doc, world.settled_since()));
      if (doc->spec.mode == ServiceMode::kGlobal) look_at_global(world, node, name);
      if (doc->spec.mode != ServiceMode::kReplicated) continue;
      for (uint32_t index = 1; index <= doc->spec.replicas; ++index) {
        const auto at = running.find(SlotKey{name, index, {}});
        const size_t copies = at == running.end() ? 0 : at->second.size();
        const SlotKey slot{name, index, {}};
        const auto waits = [&] {
          return lacks_storage(world, node, slot) || outvoted(world, node, *doc) ||
                 backs_off(world, slot) || refused(world, node, slot) ||
                 awaited(world, node, *doc, slot) || lacks_room(world, node, *doc, slot);
        };
        judge("slots", copies == 1 || (copies == 0 && waits()),
              [&] { return slot.text() + " runs " + std::to_string(copies) + " times"; });
      }
    }
    for (size_t i = 0; i < world.size(); ++i) {
      if (!world.host(i).up()) continue;
      for (const ContainerInfo* container : world.host(i).engine().running())
        look_at(world, node, i, *container);
    }
  }

  void look_at(const World& world, const Node& node, size_t host, const ContainerInfo& container) {
    const auto at = node.catalog().services().find(container.slot.service);
    const auto copy = [&] { return container.slot.text() + " on " + world.host(host).name(); };
    if (at == node.catalog().services().end() || at->second->id != container.service_id)
      return judge("copies", false, [&] { return copy() + " is of a service that is no more"; });
    const ServiceSpec& spec = at->second->spec;
    const bool replicated = spec.mode == ServiceMode::kReplicated;
    judge("copies", !replicated || container.slot.index <= spec.replicas,
          [&] { return copy() + " is scaled away"; });
    judge("copies", container.image == spec.image || !overdue_.contains(container.slot),
          [&] { return copy() + " runs " + container.image + ", asked for is " + spec.image; });
  }

  /// Data with standbys excuses a slot only if its primary is down or takes no tasks, or a volume
  /// was wiped. check_forecast.cc bounds the time of a failover.
  static bool lacks_primary(const World& world, const Node& node, const CopySet& set) {
    for (size_t i = 0; i < world.size(); ++i)
      if (world.host(i).engine().storage().lost_data()) return true;
    return !lives(world, set.primary) || takes_nothing(node, set.primary);
  }

  /// The service was removed, its partner took their shared volume away, and it was created again.
  /// It must not start without its other volume, nor without the shared one once the partner has
  /// left the set.
  static bool left_behind(const World& world, const Node& node, const CopySet& set,
                          const SlotKey& slot) {
    const StorageItem own{StorageItem::Kind::kVolume, slot.service + "-log"};
    const auto has = [&](size_t host) {
      return world.host(host).engine().storage().items().contains(own);
    };
    const auto primary = world.index_of(set.primary);
    const auto kept_for_another = [&](const auto& doc) {
      const PublishedCopy* shared = doc.second->find({StorageItem::Kind::kVolume, slot.service});
      return doc.first != set.primary && shared != nullptr &&
             shared->copy.role == CopyRole::kPrimary &&
             std::ranges::find_first_of(shared->since, set.since) == shared->since.end();
    };
    if (primary && has(*primary) && std::ranges::any_of(node.catalog().copies(), kept_for_another))
      return node.work().storage().find(slot.service)->wait_of(slot.index).code ==
             ReasonCode::kDataElsewhere;
    if (!primary || has(*primary) || set.members.size() < 2) return false;
    for (size_t host = 0; host < world.size(); ++host)
      if (has(host)) return true;
    return false;
  }

  /// Its home is away, or it waits for storage and something has happened that can explain that.
  static bool lacks_storage(const World& world, const Node& node, const SlotKey& slot) {
    const ServiceStorage* storage = node.work().storage().find(slot.service);
    if (storage == nullptr) return false;
    if (const CopySet* set = node.work().storage().copy_set_of(slot);
        set != nullptr && !set->primary.none() && !set->items.empty())
      return lacks_primary(world, node, *set) || left_behind(world, node, *set, slot);
    const auto away = [&](const NodeId& host) {
      return !lives(world, host) || takes_nothing(node, host);
    };
    const auto own = storage->slots.find(slot.index);
    if (own != storage->slots.end() && !own->second.home.none() && away(own->second.home))
      return true;
    if (slot.service == "sidecar" && world.running_count("stored") == 0) return true;
    const Reason& wait = storage->wait_of(slot.index);
    if (!wait || wait.passing()) return false;
    size_t writers = 0;
    for (size_t i = 0; i < world.size(); ++i) {
      const SimHost& host = world.host(i);
      if (host.engine().storage().lost_data() || host.identities() > 1 || away(host.id()))
        return true;
      writers += host.engine().storage().uses().empty() ? 0 : 1;
    }
    return writers > 1;
  }

  /// A lost host ran it, and nobody has said yet that another is to.
  static bool awaited(const World& world, const Node& node, const ServiceDoc& service,
                      const SlotKey& slot) {
    return service.spec.failover == Failover::kManual &&
           std::ranges::any_of(node.catalog().tasks_by_slot()->of(slot), [&](const auto& entry) {
             return present(*entry.record) && !lives(world, entry.record->node);
           });
  }

  static bool takes_nothing(const Node& node, const NodeId& host) {
    const auto entry = node.catalog().roster().find(host);
    return entry != node.catalog().roster().end() &&
           entry->second.availability != Availability::kActive;
  }

  // A wall clock may have jumped since a task began to wait, so its own time says nothing.
  void note_back_off(const World& world) {
    std::map<std::string, Wait> waits;
    for (const size_t i : world.live()) {
      for (const TaskRecord& task : world.tasks_of(i)) {
        if (!task.backing_off || task.failures < 2) continue;
        const auto known = waits_.find(task.id);
        const bool same = known != waits_.end() && known->second.failures == task.failures;
        waits[task.id] = {task.slot, task.failures, same ? known->second.since : world.now()};
      }
    }
    waits_ = std::move(waits);
  }

  /// It failed so often that its owner still waits before the next start, and not longer than it
  /// should: 1 s from the second failure on, doubled with each, and a tenth more.
  bool backs_off(const World& world, const SlotKey& slot) const {
    return std::any_of(waits_.begin(), waits_.end(), [&](const auto& item) {
      const Wait& waits = item.second;
      if (waits.slot != slot) return false;
      return world.now() - waits.since <= longest_wait(kFirstBackOff, 2, waits.failures);
    });
  }

  /// By all that could run it, and who is to try again has not waited longer than it should: the
  /// wait doubles with each failure beyond those that make a refusal.
  bool refused(const World& world, const Node& node, const SlotKey& slot) const {
    const SlotTarget* target = node.work().assignment().find(slot);
    if (target == nullptr || !target->all_refused) return false;
    const auto since = refused_at_.find({slot.text(), target->target});
    uint32_t failures = 0;
    for (const TaskIndex::Entry& entry : node.catalog().tasks_by_slot()->of(slot))
      if (entry.record->node == target->target)
        failures = std::max(failures, entry.record->failures);
    return since != refused_at_.end() &&
           world.now() - since->second <=
               longest_wait(ReconcileConfig{}.refused_retry, kMaxStartFailures, failures);
  }

  // One on each host that may run something.
  void look_at_global(const World& world, const Node& node, const std::string& name) {
    for (const size_t i : world.live()) {
      const auto entry = node.catalog().roster().find(world.host(i).id());
      if (entry == node.catalog().roster().end()) continue;
      const size_t wanted = entry->second.availability == Availability::kDrain ? 0 : 1;
      size_t copies = 0;
      for (const ContainerInfo* container : world.host(i).engine().running())
        copies += container->slot.service == name ? 1 : 0;
      const SlotKey slot{name, 0, entry->first};
      const bool may_lack =
          copies == 0 && (takes_nothing(node, entry->first) || backs_off(world, slot) ||
                          refused(world, node, slot) ||
                          lacks_room(world, node, *node.catalog().services().at(name), slot));
      judge("global slots", copies == wanted || may_lack, [&] {
        return name + " runs " + std::to_string(copies) + " times on " + world.host(i).name();
      });
    }
  }

  struct Wait {
    SlotKey slot;
    uint32_t failures = 0;
    Instant since;
  };
  std::map<std::string, Wait> waits_;
  std::map<std::pair<std::string, NodeId>, Instant> refused_at_;  ///< by slot and node
  RolloutBound rollouts_;
  std::set<SlotKey> overdue_;  ///< their update should have come to them
  std::set<std::string> wrong_;
  std::map<std::string, Instant> since_;
};

}  // namespace

bool outvoted(const World& world, const Node& node, const ServiceDoc& service) {
  if (service.spec.failover != Failover::kMajority) return false;
  const std::string key = voters_key(service.voters);
  const Document* document = node.documents().find(key);
  const auto doc = document == nullptr ? std::nullopt : voters_from(key, document->body);
  if (!doc) return true;
  const auto here =
      std::ranges::count_if(doc->voters, [&](const NodeId& voter) { return lives(world, voter); });
  return static_cast<size_t>(here) * 2 <= doc->voters.size();
}

std::unique_ptr<Checker> check_slots() {
  return std::make_unique<SlotChecker>();
}

}  // namespace kith::sim
