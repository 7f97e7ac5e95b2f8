#include "projects/places.h"

#include <algorithm>
#include <array>

#include "base/json.h"
#include "engine/plan.h"
#include "failover/input.h"
#include "failover/policy.h"
#include "snapshots/definitions.h"
#include "state/protection.h"

namespace kith {
namespace {

class PlaceFinder {
 public:
  PlaceFinder(const ClusterView& view, const NodeId& to)
      : input_(*view.placement), hosts_(input_.storage), tasks_(view.tasks), to_(to) {}

  [[nodiscard]] Place describe(const ServiceDoc& doc) const {
    const ServiceSpec& spec = doc.spec;
    SlotKey slot{doc.name, 1, {}};
    std::set<NodeId> all;
    for (uint32_t index = spec.replicas; index > 0; --index)
      if (*all.insert(host_of(doc, {doc.name, index, {}})).first == to_) slot.index = index;
    if (is_global(spec)) slot = {doc.name, 0, to_};
    const CopySet* set = input_.plan.copy_set_of(slot);
    const NodeId host = host_of(doc, slot);
    const auto anonymous = anonymous_of(doc, slot);
    const bool spread = is_global(spec) || all.size() > 1 ||
                        (spec.replicas > 1 && input_.plan.group_of(slot).empty() && set == nullptr);
    return {
        .name = doc.name,
        .pin = image_pin_of(doc.spec_json),
        .slot = slot,
        .host = host,
        .spread = spread,
        .job = is_job(spec),
        .has_data = mounts_data(doc) || !anonymous.empty() || (set != nullptr && set->policy.unit),
        .movable = spec.mode == ServiceMode::kReplicated && (spec.replicas != 0 || set != nullptr),
        .copied_to = current_standbys(set),
        .state = state_of(set),
        .doubt = doubt_about(host, set),
        .doubted_host = doubted_host(host, set),
        .binds = binds_of(slot),
        .anonymous = anonymous};
  }

  /// Also of a host that was removed.
  [[nodiscard]] std::string name_of(const NodeId& node) const {
    const auto host = hosts_.find(node);
    return host ? hosts_.name(*host) : node.none() ? "" : node.docker_id();
  }

 private:
  [[nodiscard]] bool is_up(const NodeId& node) const {
    const auto host = hosts_.find(node);
    return host && hosts_.present(*host);
  }

  [[nodiscard]] bool mounts_data(const ServiceDoc& doc) const {
    return std::ranges::any_of(input_.storage.services, [&](const StorageView::Service& service) {
      const auto local = [&](const StorageNeed& need) {
        return need.data && !hosts_.shared(service, need.item);
      };
      return service.doc->id == doc.id && std::ranges::any_of(service.needs->items, local);
    });
  }

  /// Null if it has none on any host.
  [[nodiscard]] const TaskRecord* task_of(const ServiceDoc& doc, const SlotKey& slot) const {
    const auto task = std::ranges::find_if(tasks_, [&](const TaskRecord& one) {
      return one.service_id == doc.id && one.slot == slot && !one.node.none() && present(one);
    });
    return task == tasks_.end() ? nullptr : &*task;
  }

  [[nodiscard]] NodeId host_of(const ServiceDoc& doc, const SlotKey& slot) const {
    if (const CopySet* set = input_.plan.copy_set_of(slot); set != nullptr && !set->primary.none())
      return set->owner();
    if (const ServiceStorage* storage = input_.plan.find(doc.name)) {
      if (storage->slots.contains(slot.index)) return storage->slots.at(slot.index).home;
      if (const auto& only = storage->limits.hosts;
          storage->limits.bound && only && only->size() == 1)
        return only->front();
    }
    if (is_scheduled(doc.spec) && !mounts_data(doc)) return {};  // each run is placed anew
    if (const TaskRecord* task = task_of(doc, slot)) return task->node;
    const bool kept = doc.spec.replicas == 0 && !mounts_data(doc) && doc.homes.contains(slot.index);
    return kept ? doc.homes.at(slot.index) : NodeId{};
  }

  [[nodiscard]] std::map<std::string, std::string> anonymous_of(const ServiceDoc& doc,
                                                                const SlotKey& slot) const {
    std::map<std::string, std::string> out;
    for (const auto& [path, volume] : listed_volumes(doc, slot.index)) out[path] = volume.name;
    // A move takes those of no other task.
    if (const TaskRecord* task = task_of(doc, slot);
        task != nullptr && task->state == TaskState::kRunning)
      return task->anonymous_names;
    return out;
  }

  [[nodiscard]] std::vector<std::string> current_standbys(const CopySet* set) const {
    std::vector<std::string> out;
    if (set == nullptr) return out;
    for (const auto& [node, state] : set->record.standbys)
      if (state == StandbyState::kCurrent && is_up(node) && !set->obstacles.contains(node))
        out.push_back(name_of(node));
    return out;
  }

  [[nodiscard]] static Place::State state_of(const CopySet* set) {
    using enum CopySet::Phase;
    const CopySet::Phase phase = set == nullptr ? kServing : set->phase;
    if (phase == kHandingOver || phase == kPromoting || phase == kArrived || phase == kContested)
      return Place::State::kSwitching;
    return phase == kCopying ? Place::State::kCopying : Place::State::kSteady;
  }

  [[nodiscard]] NodeId doubted_host(const NodeId& host, const CopySet* set) const {
    if (set != nullptr && is_up(host))
      for (const auto& [node, state] : set->record.standbys)
        if (!is_up(node)) return node;
    return host;
  }

  [[nodiscard]] std::string doubt_about(const NodeId& host, const CopySet* set) const {
    if (!host.none() && !is_up(host)) return "it is on " + name_of(host) + ", which is down";
    if (set == nullptr) return {};
    if (set->phase == CopySet::Phase::kSplit) return set->fault.text();
    if (set->reached(host, Unfit::Stage::kGivenUp))
      return "it is on " + name_of(host) + ", and " + set->unfit.at(host).cause;
    const bool informed = (set->policy.unit && set->alone == host) ||
                          (set->phase != CopySet::Phase::kUnheard &&
                           quorum_of(input_.view.nodes) == Quorum::kMajority);
    for (const auto& [node, state] : set->record.standbys)
      if (!informed && !is_up(node))
        return "its standby " + name_of(node) + " is unreachable, and may have taken over";
    return {};
  }

  /// Those that the slot's group writes to, and those that it reads and the target lacks.
  [[nodiscard]] std::set<std::string> binds_of(const SlotKey& slot) const {
    std::vector<SlotKey> group = input_.plan.group_of(slot);
    group.push_back(slot);
    std::set<std::string> out;
    const auto to = hosts_.find(to_);
    bool any_data = false;
    for (const StorageView::Service& service : input_.storage.services) {
      if (std::ranges::count(group, service.doc->name, &SlotKey::service) == 0 || !to ||
          service.doc->spec.labels.contains(kProtectedLabel))
        continue;
      any_data = any_data || mounts_data(*service.doc);
      for (const StorageNeed& need : service.needs->items) {
        const Presence there = hosts_.presence(service, need.item, *to);
        const bool lacks = there == Presence::kMissing || there == Presence::kEmpty;
        if (need.item.kind == StorageItem::Kind::kPath && (need.data || lacks) && need.slot == 0 &&
            !hosts_.shared(service, need.item) &&
            Coverage{}.role_of(need.item.name, need.writes) == MountRole::kData)
          out.insert(need.item.name);
      }
    }
    return any_data ? out : std::set<std::string>{};
  }

  const FailoverInput& input_;
  StorageHosts hosts_;
  const std::vector<TaskRecord>& tasks_;
  NodeId to_;
};

}  // namespace

std::vector<Place> places_of(const Project& project, const ClusterView& view, const NodeId& to) {
  const PlaceFinder finder(view, to);
  std::vector<Place> out;
  out.reserve(project.services.size());
  for (const ServiceEntry* service : project.services) out.push_back(finder.describe(service->doc));
  return out;
}

Status check_in_reach(const Place& place, const std::string& project, const ClusterView& view) {
  if (place.doubt.empty() || !place.has_data) return {};
  const Subject service = Subject::of(place.name);
  return fail("the newest data of " + service.text() + " is out of reach: " + place.doubt +
              ". Bring that host back, or " +
              (place.copied_to.empty()
                   ? "remove it with `kith node rm " + view.name_of(place.doubted_host) +
                         "` if it is gone for good"
                   : "accept the standby's copy with " +
                         service.whole(project).move_command(place.copied_to.front())));
}

Json places_json(const Project& project, const ClusterView& view, const NodeView& to) {
  constexpr std::array kStates = {"steady", "copying", "switching"};
  const PlaceFinder finder(view, to.id);
  Json services = Json::array();
  // The services that are in no stack have nothing to do with each other.
  for (const Place& place :
       project.name == kClusterProject ? std::vector<Place>() : places_of(project, view, to.id)) {
    const Status reachable = check_in_reach(place, project.name, view);
    services.push_back(
        {{"name", place.name},
         {"pin", place.pin ? parse_json(to_json(*place.pin)).value_or(Json()) : Json()},
         {"slot", place.slot.text()},
         {"host", finder.name_of(place.host)},
         {"spread", place.spread},
         {"job", place.job},
         {"has_data", place.has_data},
         {"movable", place.movable},
         {"copied_to", place.copied_to},
         {"state", kStates.at(static_cast<size_t>(place.state))},
         {"doubt", place.doubt},
         {"doubted_host", finder.name_of(place.doubted_host)},
         {"binds", place.binds},
         {"out_of_reach", reachable ? "" : reachable.error().message},
         {"anonymous", place.anonymous}});
  }
  return {{"to", to.name},
          {"to_id", to.id.docker_id()},
          {"to_key", to.id.hex()},
          {"checks_loss", true},  // it knows MoveOrder::loss
          {"services", std::move(services)}};
}

}  // namespace kith
