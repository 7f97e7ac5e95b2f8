#include "placement/priority.h"

#include <algorithm>
#include <set>
#include <tuple>

namespace kith {
namespace {

/// Whether a task of `holder` takes some of what `wanted` lacks.
bool competes(const Demand& holder, const Demand& wanted, Lack lack) {
  switch (lack) {
    case Lack::kCpus:
      return holder.resources.nano_cpus > 0;
    case Lack::kMemory:
      return holder.resources.memory_bytes > 0;
    case Lack::kGeneric:
      return std::ranges::any_of(wanted.resources.generic, [&](const auto& kind) {
        return holder.resources.generic.contains(kind.first);
      });
    case Lack::kPort:
      return std::ranges::find_first_of(holder.ports, wanted.ports) != holder.ports.end();
    case Lack::kNothing:
      break;
  }
  return false;
}

Demand demand_of(const ServiceDoc& doc, Generation generation) {
  if (generation != doc.generation)
    if (const auto previous = parse_service_spec(doc.previous_json)) return Demand(*previous);
  return Demand(doc.spec);
}

}  // namespace

Occupant::Occupant(SlotKey its_slot, const ServiceDoc& doc, Generation generation, WallTime created)
    : slot(std::move(its_slot)),
      service(&doc),
      demand(demand_of(doc, generation)),
      since(created) {}

Priorities::Priorities(const std::vector<ServiceDoc>& services) {
  if (std::ranges::all_of(services, [](const ServiceDoc& doc) { return doc.spec.priority == 0; }))
    return;
  for (const ServiceDoc& doc : services) by_name_.emplace(doc.name, doc.spec.priority);
  for (bool raised = true; std::exchange(raised, false);)
    for (const ServiceDoc& doc : services)
      for (const Dependency& dependency : doc.spec.dependencies)
        if (const auto needed = by_name_.find(dependency.service);
            needed != by_name_.end() && needed->second < of(doc.name)) {
          needed->second = of(doc.name);
          raised = true;
        }
}

int32_t Priorities::of(std::string_view service) const {
  const auto at = by_name_.find(service);
  return at == by_name_.end() ? 0 : at->second;
}

bool is_displaceable(const ServiceSpec& spec) {
  return !is_job(spec) && !is_scheduled(spec) && spec.unit == nullptr;
}

std::map<SlotKey, std::string> displaced_on(const NodeView& node, std::vector<Occupant> occupants,
                                            const Priorities& priorities) {
  if (node.memory_bytes <= 0) return {};  // its size is not known
  std::ranges::sort(occupants, {}, [&](const Occupant& one) {
    return std::tuple(is_displaceable(one.service->spec), -priorities.of(one.slot.service),
                      one.since, one.slot);
  });
  std::map<SlotKey, std::string> out;
  std::vector<const Occupant*> staying;
  std::set<SlotKey> seen;
  NodeUse use;
  for (const Occupant& one : occupants) {
    if (!seen.insert(one.slot).second) continue;
    if (const Lack lack = lacks(node, use, one.demand, one.slot);
        lack != Lack::kNothing && is_displaceable(one.service->spec)) {
      const Occupant* rival = nullptr;
      NodeUse equals;
      for (const Occupant* other : staying)
        if (priorities.of(other->slot.service) <= priorities.of(one.slot.service))
          charge(equals, other->demand, other->slot);
        else if (competes(other->demand, one.demand, lack) &&
                 (rival == nullptr || rival->since < other->since))
          rival = other;
      if (rival != nullptr && lacks(node, equals, one.demand, one.slot) == Lack::kNothing) {
        out.emplace(one.slot, rival->slot.service);
        continue;
      }
    }
    charge(use, one.demand, one.slot);
    staying.push_back(&one);
  }
  return out;
}

std::vector<std::string> outranked_on(uint32_t node, const ServiceDoc& doc, const SlotKey& slot,
                                      const PlacementView& view, const Assignment& assignment) {
  const Demand demand(doc.spec);
  NodeUse use = assignment.use[node];
  const Lack lack = lacks(view.nodes[node], use, demand, slot);
  if (lack == Lack::kNothing) return {};
  const Priorities priorities(view.services);
  std::set<std::string> names;
  for (const ServiceDoc& other : view.services) {
    const auto placed = assignment.services.find(other.name);
    if (priorities.of(other.name) <= priorities.of(doc.name) ||
        placed == assignment.services.end() || placed->second.service_id != other.id)
      continue;
    const Demand theirs(other.spec);
    for (const SlotTarget& target : placed->second.slots) {
      if (target.target != view.nodes[node].id) continue;
      discharge(use, theirs, target.slot);
      if (competes(theirs, demand, lack)) names.insert(other.name);
    }
  }
  if (lacks(view.nodes[node], use, demand, slot) != Lack::kNothing) return {};
  return {names.begin(), names.end()};
}

}  // namespace kith
