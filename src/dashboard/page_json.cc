#include "dashboard/page_json.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "api/health/causes.h"
#include "api/health/disk_use.h"
#include "api/health/faults.h"
#include "api/health/unattended.h"
#include "api/lookup.h"
#include "api/native/link_json.h"
#include "api/native/native_json.h"
#include "api/registry_auth.h"
#include "api/words.h"
#include "base/json.h"
#include "cluster/cluster_storage.h"
#include "dashboard/assets.h"
#include "engine/plan.h"
#include "failover/forecast.h"
#include "failover/policy.h"
#include "projects/project.h"
#include "projects/readiness.h"
#include "projects/service_view.h"
#include "report/answers.h"
#include "report/event_summary.h"
#include "state/image_pin.h"
#include "state/in_place.h"

namespace kith {
namespace {

constexpr size_t kEventsInState = 8;

std::string id_or_empty(const NodeId& node) {
  return node.none() ? std::string() : node.docker_id();
}

Json host_row(const NodeEntry& node, const std::vector<LinkEntry>& links) {
  const auto link = std::ranges::find(links, node.view.id, &LinkEntry::id);
  Json labels = Json::array();
  for (const auto& [key, value] : node.view.labels) labels.push_back(key + "=" + value);
  return {{"id", node.view.id.docker_id()},
          {"name", node.view.name},
          {"version", std::to_string(node.version_index)},  // too large for JavaScript's numbers
          {"state", node_state(node)},
          {"shut_down", was_shut_down(node)},
          {"availability", availability_word(node.view.availability)},
          {"address", node.view.address.empty() ? node.address.host : node.view.address},
          {"path", link == links.end() ? "" : link_text(*link)},
          {"kith", node.info ? node.info->version : ""},
          {"docker", node.view.engine.version},
          {"docker_error", node.view.engine.error},
          {"architecture", node.view.engine.architecture},
          {"cpus", node.view.nano_cpus / 1'000'000'000},
          {"labels", std::move(labels)}};
}

Json rollout_row(const ServiceEntry& service, std::span<const TaskRecord> tasks, WallTime now) {
  const auto report = update_report(service, tasks, now);
  if (!report) return {};
  std::set<SlotKey> replaced;
  for (const TaskRecord& task : tasks_of(service.doc, tasks))
    if (task.service_id == service.doc.id && task.generation == service.doc.generation &&
        healthy(task))
      replaced.insert(task.slot);
  return {{"state", report->state}, {"message", report->message}, {"done", replaced.size()}};
}

Json service_row(const ServiceEntry& service, const ServiceHealth& health,
                 std::span<const TaskRecord> tasks, WallTime now) {
  const ServiceDoc& doc = service.doc;
  Json ports = Json::array();
  for (const PortSpec& port : doc.spec.ports)
    ports.push_back({{"published", port.published},
                     {"target", port.target},
                     {"protocol", port.protocol},
                     {"addresses", port.addresses}});
  const ServiceCounts counts = count_tasks(doc, tasks);
  return {{"id", doc.id},
          {"name", doc.name},
          {"stack", health.stack},
          {"version", std::to_string(service.version_index)},
          {"mode", mode_word(doc.spec.mode)},
          {"image", doc.spec.image},
          {"state", to_string(health.state)},
          {"reason", health.reason},
          {"running", health.running},
          {"desired", health.desired},
          {"completed", counts.completed},
          {"total", counts.total},
          {"hosts", health.hosts},
          {"ports", std::move(ports)},
          {"mounts", !doc.spec.mounts.empty()},
          {"has_previous", !doc.previous_json.empty()},
          {"rollout", rollout_row(service, tasks, now)}};
}

Json task_row(const TaskRecord& task, const ServiceDoc& service) {
  const TaskState desired = desired_state(task, &service);
  const bool unhealthy = task.state == TaskState::kRunning && task.health == Health::kUnhealthy;
  return {{"id", task.id},
          {"service", service.name},
          {"slot", task.slot.node.none() ? Json(task.slot.index) : Json()},
          {"host", id_or_empty(task.node)},
          {"state", unhealthy ? "unhealthy" : to_string(task.state)},
          {"wanted", desired == TaskState::kRunning || desired == TaskState::kComplete},
          {"since", task.since.ms},
          {"error", task.error}};
}

Json cause_rows(std::span<const Fault> faults, std::span<const NodeEntry> nodes) {
  std::map<std::string, NodeId> failed;
  for (const NodeEntry& node : nodes)
    if (has_failed(node.view)) failed[host_fault_key(node.view, nodes)] = node.view.id;
  Json out = Json::array();
  for (const Fault& fault : faults) {
    FaultAnswer row = answer_of(fault);
    row.host = id_or_empty(failed[fault.key.substr(0, fault.key.find('@'))]);
    out.push_back(answer_json(row));
  }
  return out;
}

/// Where the service mounts the volumes that Docker or kith has named.
void add_anonymous_rows(const ServiceDoc& doc, std::span<const TaskRecord> tasks, JsonList& rows) {
  constexpr size_t kDockerNameLength = 64;
  std::set<std::string> seen;
  const auto add = [&](const std::string& name, uint32_t slot, const std::string& target) {
    const bool numbered = slot != 0 && doc.spec.replicas > 1;
    if (seen.insert(name).second)
      rows.add({{"name", name},
                {"owner", numbered ? doc.name + "." + std::to_string(slot) : doc.name},
                {"target", target}});
  };
  for (const MountSpec& mount : doc.spec.mounts)  // those adopted from Compose
    if (mount.source.size() == kDockerNameLength && from_hex(mount.source))
      add(mount.source, 0, mount.target);
  for (const auto& [slot, volumes] : doc.storage.anonymous)
    for (const auto& [target, volume] : volumes) add(volume.name, slot, target);
  for (const TaskRecord& task : tasks_of(doc, tasks))
    for (const auto& [target, name] : task.anonymous_names) add(name, task.slot.index, target);
}

/// The first page has no room for these. kith keeps its own records in configs and secrets, and
/// in the service of a protected host.
bool is_minor_event(const ClusterEvent& event) {
  return event.type == "config" || event.type == "secret" || event.action == "starting" ||
         (event.type == "service" && event.action == "update" && Subject::of(event.name).is_host());
}

Json newest_events(const std::vector<ClusterEvent>& events, size_t most) {
  Json out = Json::array();
  for (auto one = events.rbegin(); one != events.rend() && out.size() < most; ++one) {
    // The action gives the row its colour, and a shutdown is no failure.
    const std::string action = one->attributes.contains("shut_down") ? "shut_down" : one->action;
    out.push_back(
        answer_json(EventRow{one->at.ms, one->type, action, one->text, event_summary(*one)}));
  }
  return out;
}

/// `A=1` becomes `A=(hidden)`. A spec may have its keys in any letter case.
void hide_environment(Json& json) {
  for (const auto& entry : json.items()) {
    Json& value = entry.value();
    if (value.is_object()) hide_environment(value);
    if (!value.is_array() || &value != member(json, "Env")) continue;
    for (Json& variable : value)
      if (const std::string pair = text_of(&variable); pair.find('=') != std::string::npos)
        variable = pair.substr(0, pair.find('=')) + "=(hidden)";
  }
}

std::string shown_spec(const std::string& spec_json) {
  auto spec = parse_json(spec_json);
  if (!spec || !spec->is_object()) return {};
  hide_registry_auth(*spec);
  hide_environment(*spec);
  spec->erase(std::string(kImagePinField));
  return spec->dump(2, ' ', false, Json::error_handler_t::replace);
}

}  // namespace

std::string state_json(Cluster& cluster, WallTime now) {
  const Examination seen(cluster, cluster.storage(), now);
  const Unattended unattended = unattended_state(cluster, now);
  const StatusReport& status = seen.status;
  const auto& nodes = seen.nodes;
  const auto& services = seen.services;
  const auto& tasks = seen.tasks;

  JsonList host_rows;
  for (const NodeEntry& node : nodes) host_rows.add(host_row(node, status.links));
  JsonList service_rows;
  JsonList task_rows;
  JsonList anonymous_rows;
  bool protects = false;
  for (size_t i = 0; i < services.size(); ++i) {
    const ServiceDoc& doc = services[i].doc;
    if (doc.spec.labels.contains(kInPlaceLabel)) {
      protects = true;
      continue;
    }
    service_rows.add(service_row(services[i], seen.health[i], tasks, now));
    add_anonymous_rows(doc, seen.known_tasks(), anonymous_rows);
    for (const TaskRecord& task : tasks_of(doc, tasks))
      if (task.service_id == doc.id && (task.state <= TaskState::kRunning || present(task)))
        task_rows.add(task_row(task, doc));
  }
  std::vector<ClusterEvent> events = cluster.recent_events();
  std::erase_if(events, is_minor_event);
  std::string out = dump({{"build", dashboard_build()},
                          {"cluster", status.cluster},
                          {"self", status.node_name},
                          {"protects", protects},
                          {"causes", cause_rows(seen.faults(unattended.symptoms), nodes)},
                          {"unattended", to_json(unattended)},
                          {"events", newest_events(events, kEventsInState)}});
  out.pop_back();  // the long lists are never held as a tree
  return out + R"(,"hosts":)" + host_rows.finish() + R"(,"services":)" + service_rows.finish() +
         R"(,"tasks":)" + task_rows.finish() + R"(,"anonymous":)" + anonymous_rows.finish() + "}";
}

std::string survival_json(Cluster& cluster, WallTime now) {
  if (cluster.storage() == nullptr) return "{}";
  const FailoverInput placement = cluster.storage()->placement();
  auto health =
      service_health(cluster.services(), cluster.tasks(), cluster.nodes(), &placement, now);
  add_survival(health, placement);
  Json out = Json::object();
  for (const ServiceHealth& one : health)
    if (one.forecast.survival > Survival::kYes)
      out[one.id] = {{"survival", to_string(one.forecast.survival)},
                     {"hosts", one.forecast.critical_hosts},
                     {"reason", one.forecast.sentence()}};
  return dump(out);
}

std::string events_json(const Cluster& cluster) {
  return dump(newest_events(cluster.recent_events(), kMaxRecentEvents));
}

Answer<std::string> service_detail_json(const Cluster& cluster, const std::string& service) {
  const auto services = cluster.services();
  const auto found = find_service(services, service);
  if (!found) return tl::unexpected(found.error());
  const ServiceDoc& doc = (*found)->doc;
  const auto history = cluster.history();
  Json tasks = Json::array();
  for (const TaskRecord& task : tasks_of(doc, history))
    if (task.service_id == doc.id) tasks.push_back(task_row(task, doc));
  const auto previous = parse_service_spec(doc.previous_json);
  return dump(
      {{"spec", shown_spec(doc.spec_json)},
       {"previous",
        previous ? Json{{"image", previous->image}, {"replicas", previous->replicas}} : Json()},
       {"tasks", std::move(tasks)}});
}

Answer<std::string> host_loss_json(Cluster& cluster, const std::string& host) {
  const auto nodes = cluster.nodes();
  const auto node = find_node(nodes, host);
  if (!node) return tl::unexpected(node.error());
  if (cluster.storage() == nullptr) return refuse(404, "page not found");
  const FailoverInput placement = cluster.storage()->placement();
  JsonList out;
  for (const TaskFate& fate : HostLoss(placement).without((*node)->view.id))
    out.add({{"service", fate.slot.service},
             {"slot", fate.slot.node.none() ? Json(fate.slot.index) : Json()},
             {"kind", to_string(fate.kind)},
             {"to", id_or_empty(fate.replaced() ? fate.to : NodeId{})},
             {"reason", fate.reason.text()}});
  return out.finish();
}

}  // namespace kith
