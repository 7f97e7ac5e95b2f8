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
  for (const auto& [slot, rival] : displaced_on(*node, here, priorities)) {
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
  // Another start that is held takes no room yet.
  NodeUse use;
  for (const Occupant& one : started) charge(use, one.demand, one.slot);
  std::erase_if(all, [&](const Occupant& one) {
    return one.slot != start.slot && (std::ranges::count(started, one.slot, &Occupant::slot) != 0 ||
                                      lacks(*node, use, one.demand, one.slot) != Lack::kNothing);
  });
  all.insert(all.end(), started.begin(), started.end());
  const auto in_the_way = displaced_on(*node, all, Priorities(ctx_.work.view().services));
  if (in_the_way.empty()) return Reason{};
  const auto& [slot, rival] = *in_the_way.begin();
  return Reason{ReasonCode::kAwaitingRoom,
                start.slot,
                node->name,
                {slot == start.slot ? rival : slot.text()}};
}

}  // namespace kith
