// Who is in line for a slot that nobody seems to run does not wait longer than its place says, for
// all that the target lives. Once faults are over the target starts it, so no other checker sees
// this.

#include <algorithm>
#include <map>
#include <utility>

#include "checker.h"
#include "engine/plan.h"
#include "world.h"

namespace kith::sim {
namespace {

constexpr Duration kSlack = std::chrono::milliseconds(200);

/// Nothing that the node knows speaks against a start: no copy, no failure, no policy.
bool missed(const Node& node, const SlotKey& slot) {
  const auto service = node.catalog().services().find(slot.service);
  if (service == node.catalog().services().end()) return false;
  const ServiceSpec& spec = service->second->spec;
  if (is_scheduled(spec)) return false;  // check_schedules.cc
  if (spec.mode != ServiceMode::kReplicated || spec.failover != Failover::kEager) return false;
  return std::ranges::all_of(node.catalog().tasks_by_slot()->of(slot), [&](const auto& entry) {
    const TaskRecord& task = *entry.record;
    if (task.node == node.self()) return false;
    return task.state == TaskState::kShutdown || (present(task) && node.work().hidden(task.node));
  });
}

class TakeoverChecker final : public Checker {
 public:
  TakeoverChecker() : Checker("takeovers") {}

  void stepped(World& world, size_t host) override {
    const SimHost& at = world.host(host);
    Waits& waits = waits_[host];
    if (!at.agent_up() || at.frozen() || !at.node().synced() || at.node().leaving())
      return waits.since.clear();
    const Reconciler& reconciler = at.node().reconciler();
    const bool changed = std::exchange(waits.changes, reconciler.changes()) != reconciler.changes();
    if (!changed && world.now() < waits.due) return;
    const auto before = std::exchange(waits.since, {});
    waits.due = kNever;
    if (!reconciler.situation().synced || !reconciler.engine_up() || !reconciler.inventory_listed())
      return;
    for (const auto& [key, facts] : reconciler.situation().slots) {
      const SlotKey& slot = key;
      if (facts.place.value_or(0) == 0 || facts.unstartable || !missed(at.node(), slot)) continue;
      const Instant since = waits.since[slot] =
          before.contains(slot) ? before.at(slot) : world.now();
      const Instant due = since + kTakeoverStep * *facts.place + kSlack;
      waits.due = std::min(waits.due, due);
      expect(world, "waits", world.now() < due,
             [&] { return at.name() + " lets its turn to start " + slot.text() + " pass"; });
    }
  }

 private:
  struct Waits {
    uint64_t changes = 0;
    Instant due = kNever;
    std::map<SlotKey, Instant> since;
  };
  ByHost<Waits> waits_;
};

}  // namespace

std::unique_ptr<Checker> check_takeovers() {
  return std::make_unique<TakeoverChecker>();
}

}  // namespace kith::sim
