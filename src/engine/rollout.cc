#include "engine/rollout.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <iterator>

#include "base/defects.h"

namespace kith {
namespace {

/// The record, if it is of the present rollout.
const RolloutDoc* present_one(const ServiceDoc& service, const RolloutDoc* known) {
  return known != nullptr && known->id == service.rollout ? known : nullptr;
}

/// The slots of a service in the order of its batches: by index, or by node.
class Order {
 public:
  Order(const ServiceDoc& service, const std::set<NodeId>& nodes)
      : global_(is_global(service.spec)),
        nodes_(nodes),
        size_(global_ ? nodes.size() : service.spec.replicas) {
    const uint64_t parallelism = rollout_config(service).parallelism;
    batch_ = parallelism == 0 ? std::max<size_t>(size_, 1)
                              : static_cast<size_t>(std::min<uint64_t>(parallelism, UINT32_MAX));
  }
  [[nodiscard]] bool global() const { return global_; }
  [[nodiscard]] size_t size() const { return size_; }
  /// `size()` if it is none of them.
  [[nodiscard]] size_t place(const SlotKey& slot) const {
    if (global_ == slot.node.none()) return size_;
    if (global_) return static_cast<size_t>(std::distance(nodes_.begin(), nodes_.find(slot.node)));
    return slot.index >= 1 && slot.index <= size_ ? slot.index - 1 : size_;
  }
  /// How many come in earlier batches.
  [[nodiscard]] size_t before(size_t place) const { return place / batch_ * batch_; }
  [[nodiscard]] size_t batch() const { return batch_; }
  [[nodiscard]] bool passed(const RolloutDoc& known, size_t count) const {
    const auto in = [](const auto& set, auto key) { return set.contains(key); };
    if (!global_) {
      for (uint32_t i = 1; i <= count; ++i)
        if (!in(known.stable.indexes, i) && !in(known.failed.indexes, i)) return false;
      return true;
    }
    for (const NodeId& node : nodes_) {
      if (count-- == 0) break;
      const uint64_t id = node.short_id();
      if (!in(known.stable.nodes, id) && !in(known.failed.nodes, id)) return false;
    }
    return true;
  }

 private:
  bool global_;
  const std::set<NodeId>& nodes_;
  size_t size_;
  size_t batch_ = 1;
};

/// Of the slots that there still are. A failed node's counts wherever that node is now.
bool too_many(const ServiceDoc& service, const RolloutDoc& known, const Order& order) {
  const UpdateConfig& config = rollout_config(service);
  const size_t slots = order.size();
  if (known.ended || config.on_failure == FailureAction::kContinue || slots == 0) return false;
  const auto& indexes = known.failed.indexes;
  const auto here = std::distance(
      indexes.begin(), indexes.upper_bound(static_cast<uint32_t>(service.spec.replicas)));
  const size_t failed = order.global() ? known.failed.nodes.size() : static_cast<size_t>(here);
  return failed * 1'000'000 > config.max_failure_ppm * slots;
}

}  // namespace

bool rolls(const ServiceDoc& service) {
  return !service.rollout.none() && !is_job(service.spec);
}

std::shared_ptr<const RolloutDoc> present_rollout(const Rollouts& all, const ServiceDoc& service) {
  const auto at = all.find(service.name);
  if (service.rollout.none() || at == all.end() || at->second->id != service.rollout) return {};
  return at->second;
}

std::set<NodeId> nodes_of(const ServiceDoc& service, const TaskIndex& tasks,
                          const std::function<bool(const TaskIndex::Entry&)>& counts) {
  std::set<NodeId> nodes;
  if (service.spec.mode != ServiceMode::kGlobal) return nodes;
  tasks.each_of(service.name, [&](const TaskIndex::Entry& entry) {
    if (holds_slot(*entry.record, service) && counts(entry)) nodes.insert(entry.record->slot.node);
  });
  return nodes;
}

const UpdateConfig& rollout_config(const ServiceDoc& service) {
  return service.rolled_back ? service.spec.rollback : service.spec.update;
}

bool too_many_failed(const ServiceDoc& service, const RolloutDoc* known,
                     const std::set<NodeId>& nodes) {
  known = present_one(service, known);
  return rolls(service) && known != nullptr && too_many(service, *known, Order(service, nodes));
}

bool rollout_over(const ServiceDoc& service, const RolloutDoc* known,
                  const std::set<NodeId>& nodes) {
  if (!rolls(service)) return true;
  known = present_one(service, known);
  if (known != nullptr && known->ended) return true;
  const Order order(service, nodes);
  if (order.global() && nodes.empty()) return false;
  if (known == nullptr) return order.size() == 0;
  return !too_many(service, *known, order) && order.passed(*known, order.size());
}

bool over_before(const ServiceDoc& service, const RolloutDoc& known, const std::set<NodeId>& others,
                 WallTime came) {
  const auto turn = std::chrono::duration_cast<std::chrono::milliseconds>(
      rollout_config(service).delay + service.spec.progress_deadline);
  return service.spec.mode == ServiceMode::kGlobal && known.last.ms + turn.count() < came.ms &&
         rollout_over(service, &known, others);
}

std::string_view to_string(RolloutState state) {
  constexpr std::array<std::string_view, 7> kWords = {"",
                                                      "updating",
                                                      "paused",
                                                      "completed",
                                                      "rollback_started",
                                                      "rollback_paused",
                                                      "rollback_completed"};
  return kWords[static_cast<size_t>(state)];
}

RolloutState rollout_state(const ServiceDoc& service, const RolloutDoc* known,
                           const std::set<NodeId>& nodes) {
  using enum RolloutState;
  if (!rolls(service)) return kNone;
  const bool back = service.rolled_back;
  if (rollout_over(service, known, nodes)) return back ? kRollbackCompleted : kCompleted;
  const bool stops = back || service.spec.update.on_failure != FailureAction::kRollback;
  if (stops && too_many_failed(service, known, nodes)) return back ? kRollbackPaused : kPaused;
  return back ? kRollbackStarted : kUpdating;
}

bool slot_open(const ServiceDoc& service, const RolloutDoc* known, const SlotKey& slot,
               const std::set<NodeId>& nodes) {
  if (!rolls(service)) return true;
  known = present_one(service, known);
  if (known != nullptr && (known->ended || known->stable.contains(slot))) return true;
  const Order order(service, nodes);
  const size_t mine = order.place(slot);
  if (mine >= order.size()) return false;
  const size_t before = order.before(mine);
  if (known == nullptr) return before == 0 || defective(Defect::kRolloutAllAtOnce);
  if (known->stable.nodes.size() >= kMaxRolloutNodes) return true;  // more are not kept
  if (too_many(service, *known, order) && !defective(Defect::kRolloutNeverPauses)) return false;
  if (defective(Defect::kRolloutStuck) && before >= 3 * order.batch()) return false;
  return order.passed(*known, before) || defective(Defect::kRolloutAllAtOnce);
}

bool in_first_batch(const ServiceDoc& service, const SlotKey& slot, const std::set<NodeId>& nodes) {
  const Order order(service, nodes);
  return order.place(slot) < order.batch();
}

bool is_first_slot(const SlotKey& slot, const std::set<NodeId>& nodes) {
  if (slot.node.none()) return slot.index == 1;
  return !nodes.empty() && slot.node == *nodes.begin();
}

Generation settled_generation(const ServiceDoc& service) {
  if (defective(Defect::kTakeoverRunsNew)) return service.generation;
  const bool itself = !rolls(service) || service.rolled_back || service.previous_json.empty();
  return itself ? service.generation : service.previous_generation;
}

const std::string& spec_of(const ServiceDoc& service, Generation generation) {
  const bool current = generation == service.generation || service.previous_json.empty();
  return current ? service.spec_json : service.previous_json;
}

std::string image_of(const ServiceDoc& service, Generation generation) {
  if (generation == service.generation) return service.spec.image;
  const auto before = parse_service_spec(service.previous_json);
  return before ? before->image : std::string();
}

}  // namespace kith
