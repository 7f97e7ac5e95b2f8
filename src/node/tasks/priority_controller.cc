#include "node/tasks/priority_controller.h"

#include <algorithm>

#include "engine/plan.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {

const NodeView* PriorityController::rationed_node() const {
  const auto ranked = [](const auto& service) { return service.second->spec.priority != 0; };
  if (std::ranges::none_of(ctx_.catalog.services(), ranked)) return nullptr;
  const auto self = std::ranges::find(ctx_.work.nodes(), ctx_.self(), &NodeView::id);
  return self == ctx_.work.nodes().end() ? nullptr : &*self;
}

std::vector<Occupant> PriorityController::occupants(Tasks which) const {
  std::vector<Occupant> out;
  tasks_.each_task([&](const TaskRecord& task) {
    const auto service = ctx_.catalog.services().find(task.slot.service);
    if (service == ctx_.catalog.services().end() || service->second->id != task.service_id ||
        (task.generation == service->second->generation && !takes_room(service->second->spec)))
      return;
    // One that was scaled away is about to stop.
    const bool counts =
        which == Tasks::kStaying
            ? present(task) && wants(*service->second, task.slot)
            : task.state == TaskState::kStarting || task.state == TaskState::kRunning;
    if (counts) out.emplace_back(task.slot, *service->second, task.generation, task.created);
  });
  return out;
}

void PriorityController::amend(Situation& situation) const {
  const NodeView* node = rationed_node();
  if (node == nullptr) return;
  const Priorities priorities(ctx_.work.view().services);
  const std::vector<Occupant> here = occupants(Tasks::kStaying);
  // Placement may have yet to see an update that changes who is more important.
  const bool current = std::ranges::all_of(ctx_.work.view().services, [&](const ServiceDoc& doc) {
    const auto newest = ctx_.catalog.services().find(doc.name);
    return newest == ctx_.catalog.services().end() ||
           newest->second->spec.priority == doc.spec.priority;
  });
  for (const auto& [slot, rival] : displaced_on(*node, here, priorities)) {
    if (!current) break;
    SlotFacts& facts = situation.slots[slot];
    facts.evicted = true;
    facts.displaced_by = rival;
  }
  for (auto& [slot, facts] : situation.slots) {
    const auto service = situation.services.find(slot.service);
    if ((facts.target != node->id && facts.move_to != node->id) ||
        service == situation.services.end() || !takes_room(service->second->spec) ||
        std::ranges::count(here, slot, &Occupant::slot) != 0)
      continue;
    std::vector<Occupant> with_it = here;
    with_it.emplace_back(slot, *service->second, service->second->generation, WallTime{INT64_MAX});
    const auto displaced = displaced_on(*node, std::move(with_it), priorities);
    facts.unstartable = facts.unstartable || displaced.contains(slot);
    facts.displaces = !displaced.empty();
  }
}

Result<Reason> PriorityController::hold_start(StartTask& start) {
  const NodeView* node = rationed_node();
  if (node == nullptr) return Reason{};
  const std::vector<Occupant> started = occupants(Tasks::kStarted);
  std::vector<Occupant> all = occupants(Tasks::kStaying);
  if (std::ranges::count(all, start.slot, &Occupant::slot) == 0) {
    // It may have just been scaled away, and must not start for that.
    const auto service = ctx_.catalog.services().find(start.slot.service);
    if (service == ctx_.catalog.services().end() || !takes_room(service->second->spec))
      return Reason{};
    all.emplace_back(start.slot, *service->second, service->second->generation,
                     WallTime{INT64_MAX});
  }
  const auto displaced = displaced_on(*node, all, Priorities(ctx_.work.view().services));
  const auto waits_for = [&](const std::string& what) {
    return Reason{ReasonCode::kAwaitingRoom, start.slot, node->name, {what}};
  };
  if (displaced.contains(start.slot)) return waits_for(displaced.at(start.slot));
  const auto leaving = std::ranges::find_if(started, [&](const Occupant& one) {
    return displaced.contains(one.slot) || std::ranges::count(all, one.slot, &Occupant::slot) == 0;
  });
  if (leaving == started.end()) return Reason{};
  NodeUse taken;
  for (const Occupant& one : started)
    if (one.slot != start.slot) charge(taken, one.demand, one.slot);
  // Another start takes room too, unless it is held.
  NodeUse use = taken;
  for (const Occupant& one : all)
    if (one.slot != start.slot && std::ranges::count(started, one.slot, &Occupant::slot) == 0 &&
        lacks(*node, taken, one.demand, one.slot) == Lack::kNothing)
      charge(use, one.demand, one.slot);
  const Demand& demand = std::ranges::find(all, start.slot, &Occupant::slot)->demand;
  return lacks(*node, use, demand, start.slot) == Lack::kNothing ? Reason{}
                                                                 : waits_for(leaving->slot.text());
}

}  // namespace kith
