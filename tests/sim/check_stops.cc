// A replica that runs is stopped only if somebody asked for it, or if a copy of higher rank ran a
// moment ago, which confirmed that it stays.

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "check_priorities.h"
#include "checker.h"
#include "lease/lease.h"
#include "placement/constraint.h"
#include "placement/eligibility.h"
#include "state/job.h"
#include "world.h"

namespace kith::sim {
namespace {

/// From the confirmation to the decision: the news on its way.
constexpr Duration kFresh = std::chrono::seconds(5);

class StopChecker final : public Checker {
 public:
  StopChecker() : Checker("stops") {}

  void stepped(World& world, size_t host) override {
    const SimHost& at = world.host(host);
    const std::array<uint64_t, 3> from{at.engine().changes(), at.identities(), at.up()};
    if (std::exchange(looked_at_[host], from) != from) note_running(world, host);
    if (std::exchange(tasks_[host], world.tasks_changes(host)) == world.tasks_changes(host)) return;
    if (!at.up() || !at.agent_up()) return;
    bool reranked = false;
    for (const TaskRecord& task : world.tasks_of(host)) {
      reranked |= std::exchange(terms_[task.id], task.term) != task.term;
      look(world, at, task);
    }
    if (reranked) note_running(world, host);
  }

  /// check_priorities.cc judges these. Their reason may have ended before the container does.
  void said(World&, size_t, const ClusterEvent& event) override {
    if (event.action == "stop" && event.text.find(" is more important") != std::string::npos)
      displaced_.insert(event.id);
  }

  void stopping(World& world, size_t host, const ContainerInfo& container) override {
    const SimHost& at = world.host(host);
    if (!at.agent_up() || at.is_clone()) return;
    count("stops");
    if (asked_for(world, at, container) || displaced_.contains(container.task_id)) return;
    if (!known_healthy_.contains(container.task_id)) return;  // its start came about just now
    const Rank mine{term_of(container), at.id()};
    const auto& copies = ran_[container.slot];
    // Its agent may have been frozen since it decided.
    const auto decided = decided_.find(container.task_id);
    const Instant when = decided == decided_.end() ? world.now() : decided->second;
    const bool another = std::any_of(copies.upper_bound(mine), copies.end(), [&](const auto& copy) {
      return copy.second == kNever || when - copy.second <= kFresh;
    });
    expect(world, "stops nobody asked for", another, [&] {
      return at.name() + " stops " + container.slot.text() + " (term " +
             std::to_string(container.term) + "), which nobody else runs";
    });
  }

 private:
  using Rank = std::pair<Term, NodeId>;

  /// A claim raises the term in the task's record, but not in its container's label.
  [[nodiscard]] Term term_of(const ContainerInfo& container) const {
    const auto published = terms_.find(container.task_id);
    return published == terms_.end() ? container.term : published->second;
  }

  void note_running(World& world, size_t host) {
    const SimHost& at = world.host(host);
    auto& here = here_[host];
    for (const auto& [slot, rank] : here) ran_[slot][rank] = world.now();
    here.clear();
    if (!at.up()) return;
    for (const ContainerInfo* container : at.engine().running()) {
      here.push_back({container->slot, {term_of(*container), at.id()}});
      ran_[container->slot][here.back().second] = kNever;
    }
  }

  // A stop is judged when it is decided: it is carried out a second later.
  void look(World& world, const SimHost& at, const TaskRecord& task) {
    if (healthy(task)) {
      known_healthy_[task.id] = task.ask;
    } else if (task.health == Health::kUnhealthy || task.error == "task: unhealthy container") {
      known_healthy_.erase(task.id);  // though it may have got well within the same wake-up
    } else if (task.desired != TaskState::kRunning &&
               decided_.try_emplace(task.id, world.now()).second) {
      ContainerInfo container;
      container.task_id = task.id;
      container.slot = task.slot;
      container.service_id = task.service_id;
      container.generation = task.generation;
      container.image = task.image;
      if (const auto made = at.engine().containers().find(task.id);
          made != at.engine().containers().end()) {
        container.attachments = made->second.info.attachments;
        container.run_until = made->second.info.run_until;
      }
      if (asked_for(world, at, container)) known_healthy_.erase(task.id);
      const auto known = known_healthy_.find(task.id);
      if (known == known_healthy_.end() || at.is_clone() || replaced_here(world, at, task)) return;
      expect(world, "stops confirmed", confirmed(at, task, known->second), [&] {
        return at.name() + " decides to stop " + task.slot.text() + " (term " +
               std::to_string(task.term) + "), and nobody has confirmed that it stays";
      });
    }
  }

  /// A higher copy says that it stays, to the very question that was asked.
  static bool confirmed(const SimHost& at, const TaskRecord& task, uint64_t ask) {
    const auto tasks = at.node().catalog().tasks_by_slot();
    const auto others = tasks->of(task.slot);
    return std::any_of(others.begin(), others.end(), [&](const TaskIndex::Entry& other) {
      const auto& said = other.record->confirmations;
      return outranks(*other.record, task) &&
             std::any_of(said.begin(), said.end(), [&](const Confirmation& c) {
               return c.asker == at.id() && c.nonce == ask;
             });
    });
  }

  /// The second of two copies of one host.
  static bool replaced_here(const World& world, const SimHost& at, const TaskRecord& task) {
    const auto& own = world.tasks_of(at.index());
    return std::any_of(own.begin(), own.end(), [&](const TaskRecord& other) {
      return other.slot == task.slot && healthy(other) && outranks(other, task);
    });
  }

  /// The node lost its index, or the network its subnet, and the container's addresses with it.
  static bool lost_addresses(const Node& node, const std::vector<Attachment>& attachments) {
    const auto index = node.overlay_index();
    for (const auto& [name, network] : node.catalog().networks()) {
      const auto slice = index ? slice_of(*network, *index) : std::nullopt;
      for (const Attachment& attachment : attachments)
        if (slice && (attachment.network == network->id || attachment.network == name) &&
            attachment.address != Ipv4() && !slice->contains(attachment.address))
          return true;
    }
    return false;
  }

  static bool lapsed(const SimHost& at, const ContainerInfo& container) {
    return container.run_until != kNever && at.now().mono >= container.run_until - kLeaseStop;
  }

  static bool nowhere_else(const Node& node, const SlotKey& slot) {
    const ServiceStorage* storage = node.work().storage().find(slot.service);
    return std::ranges::none_of(node.work().nodes(), [&](const NodeView& other) {
      if (storage != nullptr && !storage->allows(slot.index, other.id)) return false;
      return other.availability == Availability::kActive && !node.work().hidden(other.id);
    });
  }

  /// The container whose network it has joined is gone, replaced, or about to leave this host.
  static bool lost_partner(const SimHost& at, const ContainerInfo& container) {
    const auto own = at.engine().containers().find(container.task_id);
    if (own == at.engine().containers().end()) return false;
    return std::ranges::any_of(own->second.partners, [&](const auto& partner) {
      const ServiceStorage* storage = at.node().work().storage().find(container.slot.service);
      return storage == nullptr || !storage->allows(container.slot.index, at.id()) ||
             std::ranges::none_of(at.node().reconciler().tasks(), [&](const TaskRecord& task) {
               return task.container_id == partner.second && healthy(task) &&
                      task.desired == TaskState::kRunning;
             });
    });
  }

  static bool asked_for(const World& world, const SimHost& at, const ContainerInfo& container) {
    const Node& node = at.node();
    if (node.leaving() || lost_addresses(node, container.attachments)) return true;
    if (lost_partner(at, container)) return true;
    // Its data is being handed over, or has its primary elsewhere: check_lineage.cc.
    if (const CopySet* set = node.work().storage().copy_set_of(container.slot);
        set != nullptr && set->evicts(at.id()))
      return true;
    const auto service = node.catalog().services().find(container.slot.service);
    // What is not known is removed only if it would be known; a lease runs out all the same.
    if (service == node.catalog().services().end()) return node.synced() || lapsed(at, container);
    const ServiceDoc& doc = *service->second;
    if (needs_lease(doc)) return true;  // its lease decides: check_leases.cc
    if (doc.id != container.service_id || doc.generation != container.generation) return true;
    const uint32_t first = is_job(doc.spec) ? 0 : 1;
    if (!is_global(doc.spec) && container.slot.index >= first + doc.spec.replicas) return true;
    if (completed(doc, container.slot) || is_crowded_out(world, at.index(), doc)) return true;
    // Not moved, but ended.
    const SlotTarget* slot = node.work().assignment().find(container.slot);
    // A single writer of shared storage ends before it starts on the host that it moves to.
    if (doc.shared_writer && slot != nullptr && !slot->target.none() && slot->target != at.id())
      return true;
    if (const auto self = find_node(node.work().view(), at.id());
        self && (slot == nullptr || slot->target.none()) &&
        first_unmet(doc.spec.constraints, node.work().nodes()[*self]))
      return true;
    if (!container.slot.node.none() || is_job(doc.spec) || doc.spec.failover == Failover::kPinned ||
        nowhere_else(node, container.slot) ||
        (takes_room(doc.spec) && slot != nullptr && slot->target.none())) {
      if (!container.slot.node.none() && container.slot.node != at.id()) return true;
      const auto entry = node.catalog().roster().find(at.id());
      if (entry != node.catalog().roster().end() &&
          entry->second.availability == Availability::kDrain)
        return true;
    }
    return doc.spec.image != container.image;
  }

  std::map<SlotKey, std::map<Rank, Instant>> ran_;      ///< until when; kNever: it runs
  ByHost<std::vector<std::pair<SlotKey, Rank>>> here_;  ///< what runs, by host
  ByHost<std::array<uint64_t, 3>> looked_at_;
  ByHost<uint64_t> tasks_;  ///< as of which change they were looked at
  /// And not told to stop for a good reason: what they asked last.
  std::map<std::string, uint64_t> known_healthy_;
  std::map<std::string, Instant> decided_;
  std::map<std::string, Term> terms_;
  std::set<std::string> displaced_;
};

}  // namespace

std::unique_ptr<Checker> check_stops() {
  return std::make_unique<StopChecker>();
}

}  // namespace kith::sim
