#include "cli/import/swarm_marks.h"

#include <algorithm>
#include <span>

#include "base/json.h"
#include "base/listed.h"
#include "cli/import/swarm_nodes.h"
#include "cli/projects/adopted_volumes.h"
#include "cli/report.h"

namespace kith::swarm {
namespace {

constexpr const char* kKeeperPrefix = "kith-kept-";

bool is_periodic(const Service& service) {
  return service.parsed.restart.delay > RestartPolicy{}.delay;
}

Json marked_spec(const Service& service, uint32_t replicas) {
  const Record& record = service.record;
  Json spec = service.original;
  spec["Labels"][kMarkLabel] = dump({{"replicas", record.replicas},
                                     {"constraints", record.constraints},
                                     {"homes", record.homes},
                                     {"last_node", record.last_node},
                                     {"ran", record.ran},
                                     {"on_worker", record.on_worker},
                                     {"idle", record.idle},
                                     {"ended", record.ended},
                                     {"anonymous", record.anonymous}});
  if (service.replicated) spec["Mode"]["Replicated"]["Replicas"] = replicas;
  return spec;
}

/// The volumes that the host's keeping containers mount, each with that container.
std::map<std::string, std::string> kept_already(const Json& containers) {
  std::map<std::string, std::string> out;
  for (const Json& container : containers)
    if (listed_name(container).starts_with(kKeeperPrefix))
      for (const auto& [target, volume] : anonymous_volumes_of(container))
        out[volume] = listed_name(container);
  return out;
}

}  // namespace

std::optional<Record> record_from(const std::string& mark) {
  const Json json = Json::parse(mark, nullptr, false);
  Record record{.replicas = count_at(json, {"replicas"}),
                .constraints = strings_in(field(json, {"constraints"})),
                .homes = strings_in(field(json, {"homes"})),
                .last_node = text_at(json, "last_node"),
                .ran = field(json, {"ran"}) == true,
                .on_worker = field(json, {"on_worker"}) == true,
                .idle = count_at(json, {"idle"}),
                .ended = text_at(json, "ended"),
                .anonymous = field(json, {"anonymous"})};
  const bool whole = field(json, {"replicas"}) == record.replicas &&
                     field(json, {"constraints"}) == record.constraints &&
                     field(json, {"homes"}) == record.homes &&
                     record.homes.size() == record.replicas;
  if (!record.anonymous.is_array()) record.anonymous = Json::array();
  return whole ? std::optional(std::move(record)) : std::nullopt;
}

std::string damaged_mark(const std::string& mark) {
  constexpr size_t kShown = 200;
  return std::string("its label ") + kMarkLabel + " has the value " + mark.substr(0, kShown) +
         (mark.size() > kShown ? "..." : "") + ", which no import has written. ";
}

Json held_spec(const Service& service, uint32_t replicas) {
  Json spec = marked_spec(service, replicas);
  spec["TaskTemplate"]["Placement"]["Constraints"].push_back(kHoldConstraint);
  return spec;
}

// Neither a constraint nor a drain ends a task that waits for its restart delay. Scaling does, but
// it also deletes the logs of the old tasks.
uint32_t held_replicas(const Service& service) {
  return is_periodic(service) ? 0 : service.record.replicas;
}

bool takes_tasks(const Node* node, const Service& service) {
  return node != nullptr && swarm_admits(*node, service.record.constraints) &&
         (node->availability == "active" || node->resumes);
}

bool has_several_homes(const Service& service) {
  const std::vector<std::string>& homes = service.record.homes;
  return service.pinned && std::set(homes.begin(), homes.end()).size() > 1;
}

Json renewing_pending(Json spec, const Service& service) {
  // Another task template would also end the restart delay of a task that has no node yet.
  if (service.replicated && !is_periodic(service))
    spec["TaskTemplate"]["Placement"]["Constraints"].push_back("node.id!=back-from-kith-" +
                                                               std::to_string(service.version));
  return spec;
}

Json unbound_spec(const Service& service, uint32_t replicas) {
  return renewing_pending(marked_spec(service, replicas), service);
}

Json returning_spec(const Plan& plan, const Service& service, uint32_t replicas) {
  Json spec = unbound_spec(service, replicas);
  if (is_periodic(service) && !service.bound) return spec;
  const auto homes = std::span(service.record.homes).first(replicas);
  // kith may have run it on a host that Swarm does not allow.
  for (const std::string& home : homes)
    if (!service.pinned && !home.empty() && !takes_tasks(plan.node(home), service)) return spec;
  // A slot that has never been placed needs no host. Any other without a home may go anywhere.
  const auto unknown = static_cast<size_t>(std::ranges::count(homes, ""));
  if (unknown == homes.size() || unknown > service.record.idle) return spec;
  for (const Node& node : plan.nodes)
    if (std::ranges::count(homes, node.id) == 0)
      spec["TaskTemplate"]["Placement"]["Constraints"].push_back("node.id!=" + node.id);
  return spec;
}

std::set<std::string> rivals_of(const std::string& home, const Facts& facts, const Service& service,
                                uint32_t slot) {
  std::map<std::string, size_t> tasks;
  for (const Json* task : swarm_tasks(facts, service.id))
    if (is_wanted(*task) && (is_live(*task) || (*task)["DesiredState"] == "ready"))
      ++tasks[text_at(*task, "NodeID")];
  // A preference outranks the count, and a task that is not restarted may stop counting.
  const bool by_count =
      field(service.original, {"TaskTemplate", "Placement", "Preferences"}).empty() &&
      service.parsed.restart.condition != RestartCondition::kNone;
  std::set<std::string> out;
  for (const std::string& other : std::span(service.record.homes).first(slot))
    if (other != home && !(by_count && tasks[other] > tasks[home])) out.insert(other);
  return out;
}

bool is_task_of(const Json& container, const Service& service, Side side) {
  const std::string of_kith = label_at(container, "io.kith.service");
  if (side == Side::kKith) return of_kith == service.name;
  return of_kith.empty() && label_at(container, "com.docker.swarm.service.id") == service.id;
}

std::string still_on(const Plan& plan, const Facts& facts, const Service& service, Side side) {
  if (side == Side::kSwarm)
    for (const Json* task : swarm_tasks(facts, service.id))
      if (const Node* node = plan.node(text_at(*task, "NodeID")); is_live(*task))
        return node == nullptr ? text_at(*task, "NodeID") : node->name;
  // Under kith the service may have gone to a host outside the swarm.
  for (const Json& host : facts.hosts) {
    const std::string id = text_at(host, "id");
    if (side == Side::kSwarm ? std::ranges::count(plan.nodes, id, &Node::host_id) == 0
                             : !runs_tasks(host))
      continue;
    const auto listed = facts.containers.find(id);
    if (listed == facts.containers.end()) return text_at(host, "name") + ", which does not answer";
    for (const Json& container : listed->second) {
      // kith removes the containers of a service that is gone. Swarm keeps the stopped ones.
      const std::string state = text_at(container, "State");
      if (is_task_of(container, service, side) &&
          (side == Side::kKith || (state != "exited" && state != "created" && state != "dead")))
        return text_at(host, "name");
    }
  }
  return {};
}

std::string keep_volumes(Plan& plan, const Facts& facts, const Service& service, Side side) {
  constexpr size_t kSuffixLength = 8;
  std::set<std::string> places;
  for (const Json& host : facts.hosts) {
    const auto listed = facts.containers.find(text_at(host, "id"));
    if (listed == facts.containers.end()) continue;
    std::map<std::string, std::string> keepers = kept_already(listed->second);
    KeptVolumes kept{listed->first, {}, {}};
    const auto keep = [&](const std::string& volume) {
      if (keepers.contains(volume)) return;
      if (kept.container.empty())
        kept.container =
            kKeeperPrefix + service.name + "-" + volume.substr(volume.size() - kSuffixLength);
      kept.volumes.push_back(volume);
      keepers[volume] = kept.container;
    };
    const auto name_place = [&](const std::string& volume, const std::string& detail) {
      places.insert(volume + detail + " on " + text_at(host, "name") + " (container " +
                    keepers[volume] + ")");
    };
    for (const Json& container : listed->second) {
      if (!is_task_of(container, service, side)) continue;
      for (const auto& [target, volume] : anonymous_volumes_of(container)) {
        keep(volume);
        if (container["State"] == "running") name_place(volume, " for " + target);
      }
    }
    // kith also deletes those of a slot that is stopped, or has moved.
    for (const Json& row : facts.volumes)
      if (const std::string volume = text_at(row, "name");
          side == Side::kKith && row["node"] == host["name"] && !keepers.contains(volume) &&
          (volume.starts_with(kOwnVolumePrefix + service.name + ".") ||
           dump(service.record.anonymous).find('"' + volume + '"') != std::string::npos)) {
        keep(volume);
        name_place(volume, "");
      }
    if (!kept.volumes.empty()) plan.kept.push_back(std::move(kept));
  }
  return listed({places.begin(), places.end()});
}

}  // namespace kith::swarm
