#include "cli/import/swarm_services.h"

#include <algorithm>
#include <array>

#include "base/json.h"
#include "base/time_text.h"
#include "cli/import/swarm_marks.h"
#include "cli/import/swarm_nodes.h"
#include "cli/report.h"
#include "engine/go_template.h"
#include "state/host_paths.h"
#include "state/swarm_import.h"

namespace kith::swarm {
namespace {

using Outcome = EndedInSwarm::Outcome;

/// A volume with a device is only a name for that folder.
std::string data_source(const MountSpec& mount) {
  const auto device = mount.driver_options.find("device");
  const std::string& source = device == mount.driver_options.end() ? mount.source : device->second;
  return source.starts_with('/') ? clean_path(source) : source;
}

/// A replacement that waits for its turn already has a container, on whatever node.
bool has_started(const Json& task) {
  const std::string state = state_of(task);
  return !task_container(task).empty() && state != "ready" && state != "rejected";
}

bool is_running(const Json* task) {
  return state_of(*task) == "running";
}

bool is_pending(const Json* task) {
  return is_wanted(*task) && state_of(*task) == "pending" && text_at(*task, "NodeID").empty();
}

/// Whether Swarm starts no further task in the slot, or only after its restart delay. `tasks`: the
/// slot's, oldest first.
std::optional<EndedInSwarm> end_of_slot(const Service& service, const Tasks& tasks) {
  const RestartPolicy& policy = service.parsed.restart;
  const auto wanted = std::ranges::find_if(tasks, [](const Json* one) { return is_wanted(*one); });
  if (wanted != tasks.end()) {
    const Json& next = **wanted;
    const auto since = parse_time(text_at(next, "CreatedAt"), {});
    if (policy.delay <= RestartPolicy{}.delay || next["DesiredState"] != "ready" || !since)
      return std::nullopt;
    const auto delay = std::chrono::duration_cast<std::chrono::milliseconds>(policy.delay);
    return EndedInSwarm{Outcome::kRestarts, WallTime{since->ms + delay.count()}};
  }
  // A short task history may have lost the task.
  const std::string last = tasks.empty() ? "complete" : state_of(*tasks.back());
  const auto is_current = [&](const Json* task) {
    return std::ranges::all_of(std::array{"ContainerSpec", "ForceUpdate"}, [&](const char* key) {
      return field(*task, {"Spec", key}) == field(service.original, {"TaskTemplate", key});
    });
  };
  // A replica is replaced at once if it has attempts left. A global task is not, while its node is
  // drained or paused, and it is updated when the node returns.
  const auto attempts = static_cast<uint64_t>(std::ranges::count_if(tasks, is_current));
  if (!service.replicated && !tasks.empty() && !is_current(tasks.back())) return std::nullopt;
  const bool ended = policy.condition == RestartCondition::kNone ||
                     (policy.condition == RestartCondition::kOnFailure && last == "complete") ||
                     (policy.max_attempts != 0 && !tasks.empty() &&
                      (service.replicated || attempts > policy.max_attempts));
  if (!ended) return std::nullopt;
  return EndedInSwarm{last == "failed" || last == "rejected" ? Outcome::kFailed
                                                             : Outcome::kComplete};
}

class ServiceReader {
 public:
  ServiceReader(const Facts& facts, Plan& plan, const Json& json)
      : facts_(facts),
        plan_(plan),
        service_{.id = text_at(json, "ID"),
                 .name = object_name(json),
                 .version = count_at(json, {"Version", "Index"}),
                 .original = json["Spec"]},
        record_(service_.record),
        tasks_(swarm_tasks(facts, service_.id)) {}

  void read() {
    service_.replicated = service_.original["Mode"].contains("Replicated");
    service_.in_kith = named(facts_.kith.services, service_.name) != nullptr;
    if (!read_mark()) return;
    Json imported = service_.original;
    imported["Labels"][kSwarmIdLabel] = service_.id;
    service_.parsed = parse_service_spec(dump(imported)).value_or(ServiceSpec{});
    if (service_.stage != Service::Stage::kHeld) read_tasks();
    service_.ended = service_.ended || is_job(service_.parsed);
    const ServiceSpec& parsed = service_.parsed;
    service_.shared = has_only_shares();
    service_.pinned = service_.replicated && parsed.failover != Failover::kEager &&
                      !(service_.shared && !parsed.labels.contains("io.kith.failover"));
    service_.bound = service_.pinned || answers_on_host();
    plan_.services.push_back(std::move(service_));
  }

 private:
  /// Takes the import's changes out of the spec. False: the service cannot be read.
  bool read_mark() {
    Json& spec = service_.original;
    record_.replicas = count_at(spec, {"Mode", "Replicated", "Replicas"});
    record_.constraints = strings_in(field(spec, {"TaskTemplate", "Placement", "Constraints"}));
    const bool held = std::erase(record_.constraints, kHoldConstraint) != 0;
    if (field(spec, {"Labels"}).contains(kMarkLabel)) {
      const std::string mark = text_at(spec["Labels"], kMarkLabel);
      auto record = record_from(mark);
      if (!record) {
        plan_.refuse(service_, damaged_mark(mark) + "Run " +
                                   facts_.in_swarm("service update -d --label-rm " +
                                                   std::string(kMarkLabel) + " " + service_.name) +
                                   ", and check the service's replicas and constraints");
        return false;
      }
      service_.stage = held ? Service::Stage::kHeld : Service::Stage::kReturning;
      record_ = std::move(*record);
      spec["Labels"].erase(kMarkLabel);
      if (service_.replicated) spec["Mode"]["Replicated"]["Replicas"] = record_.replicas;
    }
    if (held || service_.stage != Service::Stage::kUntouched)
      spec["TaskTemplate"]["Placement"]["Constraints"] = record_.constraints;
    if (record_.replicas <= kMaxReplicas) return true;
    plan_.refuse(service_, "it has " + std::to_string(record_.replicas) +
                               " replicas, and kith's limit is " + std::to_string(kMaxReplicas));
    return false;
  }

  /// In ascending order. Scaling down can leave gaps between them.
  [[nodiscard]] std::vector<uint32_t> slot_numbers() const {
    std::set<uint32_t> slots;
    // Swarm keeps the tasks of a slot that has ended, and deletes those of one that is scaled away.
    for (const bool wanted : {true, false})
      for (const Json* task : tasks_)
        if (is_wanted(*task) == wanted && (*task)["DesiredState"] != "remove" &&
            slots.size() < record_.replicas)
          slots.insert(count_at(*task, {"Slot"}));
    for (uint32_t slot = 1; slots.size() < record_.replicas; ++slot) slots.insert(slot);
    return {slots.begin(), slots.end()};
  }

  [[nodiscard]] Tasks tasks_with(const char* key, const Json& value) const {
    Tasks out;
    for (const Json* task : tasks_)
      if (field(*task, {key}) == value) out.push_back(task);
    return out;
  }

  /// The one that runs, or else the last that has started. A start-first update that has failed
  /// leaves a newer task beside the one that runs.
  [[nodiscard]] const Json* last_started(const Tasks& tasks) const {
    const Json* last = nullptr;
    for (const Json* task : tasks) {
      // The tasks from before the import say nothing new, and the data may not be theirs.
      const bool old = service_.stage == Service::Stage::kReturning && !is_live(*task);
      if (has_started(*task) && !old && plan_.node(text_at(*task, "NodeID")) != nullptr &&
          (last == nullptr || is_running(task) || !is_running(last)))
        last = task;
    }
    return last;
  }

  [[nodiscard]] Json anonymous_volumes(const Json& task) const {
    const auto listed = facts_.containers.find(plan_.node(text_at(task, "NodeID"))->host_id);
    if (listed != facts_.containers.end())
      for (const Json& container : listed->second)
        if (text_at(container, "Id") == task_container(task))
          return unnamed_volumes(container, service_);
    return {};
  }

  /// `expected`: Swarm wants a task there, unless the slot has ended. Returns its last task.
  const Json* read_slot(const std::string& name, const Tasks& tasks, bool expected) {
    const bool runs = std::ranges::any_of(tasks, is_running);
    std::optional<EndedInSwarm> end;
    if (!runs && !is_job(service_.parsed) && (expected || !tasks.empty()))
      end = end_of_slot(service_, tasks);
    if (end) ended_[name] = *end;
    record_.ran = record_.ran || runs;
    record_.idle += expected && !runs ? 1 : 0;
    goes_on_ = goes_on_ || runs || (expected && (!end || end->outcome == Outcome::kRestarts));
    const Json* last = last_started(tasks);
    if (last != nullptr && expected && !plan_.node(text_at(*last, "NodeID"))->manager)
      record_.on_worker = true;
    return last;
  }

  void read_tasks() {
    const Record marked = record_;
    record_.idle = 0;
    const std::vector<uint32_t> slots = slot_numbers();
    service_.slot_gaps = !slots.empty() && slots.back() != slots.size();
    record_.homes.resize(slots.size());
    record_.anonymous = Json::array();
    for (size_t i = 0; i < slots.size(); ++i) {
      const Json* last = read_slot(std::to_string(i + 1), tasks_with("Slot", slots[i]), true);
      if (last != nullptr) record_.homes[i] = text_at(*last, "NodeID");
      if (last != nullptr && is_running(last))
        if (Json volumes = anonymous_volumes(*last); !volumes.empty())
          record_.anonymous[i] = std::move(volumes);
    }
    // A pending slot has no claim to the host that another has taken since.
    for (size_t i = 0; i < slots.size(); ++i)
      if (std::ranges::any_of(tasks_with("Slot", slots[i]), is_pending) &&
          std::ranges::any_of(tasks_with("NodeID", record_.homes[i]), is_running) &&
          std::ranges::none_of(tasks_with("Slot", slots[i]), is_running))
        record_.homes[i].clear();
    if (!service_.replicated)
      for (const Node& node : plan_.nodes)
        read_slot(node.id, tasks_with("NodeID", node.id),
                  node.availability == "active" && swarm_admits(node, record_.constraints));
    if (const Json* last = last_started(tasks_)) record_.last_node = text_at(*last, "NodeID");
    record_.ended = ended_label(ended_);
    service_.ended = service_.stage == Service::Stage::kUntouched && !ended_.empty() && !goes_on_;
    if (service_.stage != Service::Stage::kReturning) return;
    // The way back has not started all of its tasks yet.
    record_.idle = marked.idle;
    record_.ended = marked.ended;
  }

  /// Whether several hosts have the same share there, and so have all that it ran on.
  [[nodiscard]] bool is_share(const std::string& source) const {
    std::map<std::string, Json> ids;  // by host
    for (const auto& [host, items] : facts_.storage)
      for (const Json& item : items)
        if (text_at(item, "name") == source && item["is"] != "empty" && item["share_id"] != 0)
          ids[host] = item["share_id"];
    const auto has_it = [&](const std::string& home) {
      return plan_.node(home) == nullptr || ids.contains(plan_.node(home)->host_id);
    };
    const auto is_same = [&](const auto& one) { return one.second == ids.begin()->second; };
    return ids.size() > 1 && std::ranges::all_of(ids, is_same) &&
           std::ranges::all_of(record_.homes, has_it);
  }

  [[nodiscard]] bool has_only_shares() const {
    bool any = writes_shared_volume(service_.parsed);
    for (const MountSpec& mount : service_.parsed.mounts) {
      const std::string source = data_source(mount);
      if (!is_host_data(mount)) continue;
      if (!is_share(source)) return false;
      any = true;
    }
    return any;
  }

  /// As `answers_on_its_host`, but Swarm names every network by an ID.
  [[nodiscard]] bool answers_on_host() const {
    const auto is_local = [&](const Json& attachment) {
      const Json* network =
          named(facts_.swarm.networks, facts_.network_name(text_at(attachment, "Target")));
      return network != nullptr && text_at(*network, "Driver") != "overlay" &&
             object_name(*network) != "bridge";
    };
    return std::ranges::any_of(service_.parsed.ports, &PortSpec::host_mode) ||
           std::ranges::any_of(networks_of(service_.original), is_local);
  }

  const Facts& facts_;
  Plan& plan_;
  Service service_;
  Record& record_;
  Tasks tasks_;
  EndedSlots ended_;
  bool goes_on_ = false;  ///< some slot has a task, or will get one
};

}  // namespace

Json unnamed_volumes(const Json& container, const Service& service) {
  Json out = Json::object();
  for (const auto& [target, volume] : anonymous_volumes_of(container))
    if (std::ranges::count(service.parsed.mounts, volume, &MountSpec::source) == 0)
      out[target] = volume;
  return out;
}

Plan read_swarm(const Facts& facts) {
  Plan plan;
  read_nodes(facts, plan);
  for (const Json& service : facts.swarm.services)
    if (object_name(service) != kReaderName) ServiceReader(facts, plan, service).read();
  std::ranges::sort(plan.services, {}, &Service::name);
  return plan;
}

std::set<std::string> data_sources(const Json& services) {
  std::set<std::string> out;
  for (const Json& service : services)
    if (const auto spec = parse_service_spec(dump(service["Spec"])))
      for (const MountSpec& mount : spec->mounts)
        if (const std::string source = data_source(mount);
            is_host_data(mount) && !source.empty() && source.find("{{") == std::string::npos)
          out.insert(source);
  return out;
}

std::string source_in_slot(const Plan& plan, const Service& service, const MountSpec& mount,
                           size_t slot) {
  const std::vector<std::string>& homes = service.record.homes;
  const Node* node = slot < homes.size() ? plan.node(homes[slot]) : nullptr;
  TemplateHost host;
  if (node != nullptr) {
    host.platform = {node->view.engine.os, node->view.engine.architecture};
    host.labels = node->host_labels();
  }
  const TemplateScope scope = template_scope(
      TemplateTask{service.id, service.name, service.parsed.labels,
                   node == nullptr ? nullptr : &host, static_cast<uint32_t>(slot + 1)});
  return expand_template(mount.source, scope, kMaxExpandedText).value_or(mount.source);
}

}  // namespace kith::swarm
