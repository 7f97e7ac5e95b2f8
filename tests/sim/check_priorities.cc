// A task is displaced only by a more important one, and once faults have ended that stops.

#include "check_priorities.h"

#include <algorithm>
#include <map>

#include "checker.h"
#include "engine/plan.h"
#include "placement/eligibility.h"

namespace kith::sim {
namespace {

constexpr int64_t kHostMemory = int64_t{8} << 30;

const ServiceSpec* spec_in(const Node& viewer, const std::string& service) {
  const auto at = viewer.catalog().services().find(service);
  return at == viewer.catalog().services().end() ? nullptr : &at->second->spec;
}

class PriorityChecker final : public Checker {
 public:
  PriorityChecker() : Checker("priorities") {}

  void said(World& world, size_t host, const ClusterEvent& event) override {
    if (event.type == "service" && world.host(host).agent_up())
      if (const ServiceSpec* spec = spec_in(world.host(host).node(), event.name))
        told_[{host, event.name}] = spec->priority;
    const size_t end = event.text.find(" is more important");
    if (event.action != "stop" || end == std::string::npos || !world.host(host).agent_up()) return;
    const size_t begin = event.text.rfind(' ', end - 1) + 1;
    const Node& node = world.host(host).node();
    const std::pair winner(host, event.text.substr(begin, end - begin));
    const std::pair loser(host, event.name.substr(0, event.name.find('.')));
    const ServiceSpec* rival = spec_in(node, winner.second);
    const ServiceSpec* own = spec_in(node, loser.second);
    // The same step may bring an update after the stop.
    const bool was_so =
        told_.contains(winner) && told_.contains(loser) && told_[winner] > told_[loser];
    if (rival != nullptr && own != nullptr)
      expect(world, "displacements", rival->priority > own->priority || was_so,
             [&] { return event.text; });
    // Room that a late move frees may go to two slots at once, of which one never starts.
    if (!world.host(host).engine().containers().contains(event.id)) return;
    expect(world, "displacements end",
           world.settled_since() == kNever || world.now() - world.settled_since() <= kSettle,
           [&] { return "long after the last fault, " + event.text; });
  }

  /// The containers that make way have ended before the next one starts.
  void starting(World& world, size_t host, const StartTask& start) override {
    const SimHost& at = world.host(host);
    const ServiceSpec* own = at.agent_up() ? spec_in(at.node(), start.slot.service) : nullptr;
    if (own == nullptr || own->reservations.memory_bytes == 0 || !start.fault.empty()) return;
    std::map<SlotKey, const ServiceSpec*> here = {{start.slot, own}};
    for (const ContainerInfo* container : at.engine().running())
      if (const auto known = at.node().catalog().services().find(container->slot.service);
          known != at.node().catalog().services().end() &&
          known->second->id == container->service_id)
        here[container->slot] = &known->second->spec;
    int64_t all = 0;
    bool outranks = false;
    for (const auto& [slot, spec] : here) {
      all += spec->reservations.memory_bytes;
      // Tasks that overfill the host among themselves stay.
      int64_t equals = 0;
      for (const auto& [other, theirs] : here)
        if (theirs->priority == spec->priority) equals += theirs->reservations.memory_bytes;
      if (equals > kHostMemory) return;
      outranks = outranks || spec->priority < own->priority;
    }
    expect(world, "starts with room", all <= kHostMemory || !outranks, [&] {
      return at.name() + " starts " + start.slot.text() +
             " while less important tasks have its room";
    });
  }

 private:
  std::map<std::pair<size_t, std::string>, int32_t> told_;  ///< as of each host's events
};

}  // namespace

bool is_crowded_out(const World& world, size_t host, const ServiceDoc& service) {
  if (service.spec.reservations.memory_bytes == 0) return false;
  std::map<SlotKey, const ServiceSpec*> here;
  for (const TaskRecord& task : world.host(host).node().reconciler().tasks())
    if (const ServiceSpec* spec = spec_in(world.host(host).node(), task.slot.service))
      here[task.slot] = spec;
  int64_t all = 0;
  bool outranked = false;
  for (const auto& [slot, spec] : here) {
    all += spec->reservations.memory_bytes;
    outranked = outranked || spec->priority > service.spec.priority;
  }
  return all > kHostMemory && outranked;
}

bool lacks_room(const World& world, const Node& viewer, const ServiceDoc& service,
                const SlotKey& slot) {
  if (service.spec.reservations.memory_bytes == 0) return false;
  const ServiceStorage* storage = viewer.work().storage().find(service.name);
  return std::ranges::none_of(world.live(), [&](size_t host) {
    const NodeId id = world.host(host).id();
    const auto entry = viewer.catalog().roster().find(id);
    if (entry == viewer.catalog().roster().end() ||
        entry->second.availability != Availability::kActive ||
        (!slot.node.none() && slot.node != id) ||
        (storage != nullptr && !storage->allows(slot.index, id)) ||
        refusal(viewer.work().view(), service, slot, id) != nullptr)
      return false;
    int64_t taken = service.spec.reservations.memory_bytes;
    for (const TaskRecord& task : world.tasks_of(host))
      if (const ServiceSpec* spec = spec_in(viewer, task.slot.service);
          spec != nullptr && present(task) && task.slot != slot &&
          spec->priority >= service.spec.priority)
        taken += spec->reservations.memory_bytes;
    return taken <= kHostMemory;
  });
}

std::unique_ptr<Checker> check_priorities() {
  return std::make_unique<PriorityChecker>();
}

}  // namespace kith::sim
