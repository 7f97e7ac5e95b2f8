#include "api/native/native_json.h"

#include <map>
#include <unordered_map>

#include "api/native/conflicts_api.h"
#include "api/native/link_json.h"
#include "api/registry_auth.h"
#include "api/words.h"
#include "base/json.h"
#include "base/time_text.h"
#include "placement/constraint.h"
#include "projects/protection.h"
#include "projects/readiness.h"
#include "projects/service_view.h"
#include "report/answers.h"
#include "report/event_summary.h"
#include "report/sync_answer.h"
#include "state/kinds.h"
#include "state/voters_doc.h"

namespace kith {
namespace {

Json map_of(const std::map<std::string, std::string>& values) {
  Json out = Json::object();
  for (const auto& [name, value] : values) out[name] = value;
  return out;
}

std::string ports_text(const std::vector<PortSpec>& ports) {
  std::string out;
  for (const PortSpec& port : ports) {
    const auto range = [&](int first) {
      return std::to_string(first) +
             (port.count == 1 ? "" : "-" + std::to_string(first + port.count - 1));
    };
    for (const std::string& address :
         port.addresses.empty() ? std::vector<std::string>{"*"} : port.addresses) {
      if (!out.empty()) out += ", ";
      out += (address.find(':') == address.npos ? address : "[" + address + "]") + ":" +
             range(port.published) + "->" + range(port.target) + "/" + port.protocol;
    }
  }
  return out;
}

// `web.2`, or `web.nas` for a global slot.
std::string slot_text(const SlotKey& slot, const std::map<NodeId, std::string>& names) {
  if (slot.node.none()) return slot.text();
  const auto found = names.find(slot.node);
  return found == names.end() ? slot.text() : slot.service + "." + found->second;
}

/// As far as anybody may see it: a service's has two specs, each with its registry's credentials.
/// What cannot be read may hold them too.
Json lost_document(const std::string& key, const std::string& body) {
  auto document = parse_json(body);
  const auto data = data_of_key(key);
  const bool secret = data && data->first == DataKind::kSecret;
  if (!document) return "not shown" + (secret ? "" : ": " + document.error().message);
  for (const char* spec : {"spec", "previous"})
    if (document->is_object() && document->contains(spec)) hide_registry_auth((*document)[spec]);
  if (secret && document->is_object()) document->erase("data");
  return std::move(*document);
}

ConflictAnswer conflict_answer(const ConflictEntry& one, bool id) {
  ConflictAnswer out{.key = one.key,
                     .reason = one.reason,
                     .lost_at = rfc3339(one.lost_at),
                     .lost_author = one.lost_author,
                     .won_at = rfc3339(one.won_at),
                     .won_author = one.won_author,
                     .lost = lost_document(one.key, one.lost_body)};
  if (!id) return out;
  out.id = conflict_id(one);
  out.removal = one.lost_body.empty();
  if (one.doubt != Doubt::kNone)
    out.doubt = one.doubt == Doubt::kHeldBack ? "held_back" : "kept_here";
  if (one.needs) out.obstacle = restore_obstacle(one);
  if (!one.used_by.empty()) out.in_use = dismissal_obstacle(one);
  out.restorable = !one.needs && !one.lost_body.empty() && !one.key.starts_with("volume/") &&
                   kind_of(one.key).in_backups;
  return out;
}

}  // namespace

std::string node_state(const NodeEntry& node) {
  switch (node.view.liveness) {
    case Liveness::kDead:
      return "dead";
    case Liveness::kLeft:
      return "left";
    case Liveness::kSuspect:
      return "suspect";
    case Liveness::kAlive:
      break;
  }
  if (!node.view.engine.present) return node.view.witness ? "witness" : "full member";
  if (!node.view.engine.up) return "engine down";
  if (node.view.ready) return "ready";
  return node.view.held_down ? "held down" : "not ready";
}

std::string status_json(const StatusReport& status, std::span<const NodeEntry> nodes,
                        size_t services) {
  Json states = Json::object();
  for (const NodeEntry& node : nodes) {
    Json& count = states[node_state(node)];
    count = count.is_null() ? 1 : count.get<int>() + 1;
  }
  Json voters = Json::array();
  for (const NodeEntry& node : nodes)
    if (node.view.labels.contains(std::string(kVotesLabel))) voters.push_back(node.view.name);
  Json counters = Json::object();
  for (const auto& [name, value] : status.counters) counters[name] = value;
  Json paths = Json::array();
  for (const PathEntry& path : status.paths)
    paths.push_back({{"node", path.node},
                     {"network", path.network},
                     {"mtu", path.mtu},
                     {"tested", path.tested},
                     {"passes", path.passes},
                     {"testing", path.testing}});
  Json links = Json::array();
  for (const LinkEntry& link : status.links) links.push_back(link_json(link));
  Json floating = Json::array();
  for (const FloatingEntry& one : status.floating)
    floating.push_back(
        {{"address", one.address}, {"holders", one.holders}, {"services", one.services}});
  Json problems = Json::array();
  for (const Reason& one : status.problems)
    problems.push_back({{"code", one.name()},
                        {"slot", one.slot.text()},
                        {"host", one.host},
                        {"text", one.text()}});
  Json copies = Json::array();
  for (const ProjectCopyEntry& one : status.project_copies)
    copies.push_back(
        {{"project", one.project},
         {"slot", one.slot},
         {"node", one.node},
         {"lag_ms",
          one.lag ? Json(std::chrono::ceil<std::chrono::milliseconds>(*one.lag).count()) : Json()},
         {"backlog", backlog_json(one.backlog)}});
  Json sync = Json::array();
  for (const SyncEntry& one : status.sync)
    sync.push_back({{"project", one.project}, {"slot", one.slot}, {"sync", sync_json(one)}});
  return dump(Json{{"cluster", status.cluster},
                   {"cluster_id", status.cluster_id},
                   {"version", KITH_VERSION},
                   {"node", status.node_name},
                   {"node_id", status.node.docker_id()},
                   {"epoch", status.epoch},
                   {"started", rfc3339(status.started)},
                   {"nodes", nodes.size()},
                   {"node_states", std::move(states)},
                   {"services", services},
                   {"voters", std::move(voters)},
                   {"docs_root", std::to_string(status.docs_root)},
                   {"health_multiplier", status.health_multiplier},
                   {"counters", std::move(counters)},
                   {"paths", std::move(paths)},
                   {"links", std::move(links)},
                   {"floating", std::move(floating)},
                   {"ports_in_use", status.ports_in_use},
                   {"ports_in_use_everywhere", status.shut_out},
                   {"notes", status.notes},
                   {"problems", std::move(problems)},
                   {"copy_sets", status.copy_sets.size()},
                   {"project_copies", std::move(copies)},
                   {"project_sync", std::move(sync)},
                   {"warnings", status.warnings}});
}

std::string native_nodes_json(std::span<const NodeEntry> nodes) {
  Json out = Json::array();
  for (const NodeEntry& node : nodes) {
    const Capabilities supports = node.info ? node.info->capabilities : Capabilities{};
    out.push_back({{"id", node.view.id.docker_id()},
                   {"name", node.view.name},
                   {"self", node.self},
                   {"state", node_state(node)},
                   {"witness", node.view.witness},
                   {"relays", node.relays},
                   {"shut_down", was_shut_down(node)},
                   {"since", rfc3339(node.since)},
                   {"availability", availability_word(node.view.availability)},
                   {"address", node.address.text()},
                   {"outside_address", node.outside.none() ? "" : node.outside.text()},
                   {"version", node.info ? node.info->version : ""},
                   {"engine", node.view.engine.version},
                   {"engine_error", node.view.engine.error},
                   {"selinux", node.view.engine.selinux},
                   {"cannot_encrypt", fits_networks(OverlayUse::kPlain, node.view)
                                          ? ""
                                          : why_not_encrypted(OverlayUse::kPlain, node.view)},
                   {"labels", map_of(node.view.labels)},
                   {"weight", node.view.weight},
                   {"nano_cpus", node.view.nano_cpus},
                   {"memory_bytes", node.view.memory_bytes},
                   {"min_protocol", supports.min_protocol},
                   {"max_protocol", supports.max_protocol},
                   {"features", supports.features}});
  }
  return dump(out);
}

std::string native_services_json(std::span<const ServiceEntry> services,
                                 std::span<const TaskRecord> tasks, WallTime now) {
  JsonList out;
  for (const ServiceEntry& one : services) {
    const ServiceCounts counts = count_tasks(one.doc, tasks);
    const auto update = update_report(one, tasks, now);
    const auto unsettled = unsettled_slot(one.doc, tasks);
    out.add({{"id", one.doc.id},
             {"name", one.doc.name},
             {"mode", mode_word(one.doc.spec.mode)},
             {"running", counts.running},
             {"desired", counts.desired},
             {"completed", counts.completed},
             {"total", counts.total},
             {"unsettled", unsettled ? unsettled->text() : ""},
             {"image", one.doc.spec.image},
             {"ports", ports_text(one.doc.spec.ports)},
             {"generation", one.doc.generation},
             {"updated", rfc3339(one.doc.updated)},
             {"update", update ? update->state : ""},
             {"update_message", update ? update->message : ""}});
  }
  return out.finish();
}

std::string native_tasks_json(std::span<const TaskRecord> tasks,
                              std::span<const ServiceEntry> services,
                              std::span<const NodeEntry> nodes, bool containers) {
  std::map<NodeId, std::string> names;
  for (const NodeEntry& node : nodes) names[node.view.id] = node.view.name;
  std::unordered_map<std::string_view, const ServiceDoc*> docs;
  for (const ServiceEntry& one : services) docs[one.doc.id] = &one.doc;
  JsonList out;
  for (const TaskRecord& task : tasks) {
    if (containers && task.container_id.empty()) continue;
    const auto doc = docs.find(task.service_id);
    const auto desired = desired_state(task, doc == docs.end() ? nullptr : doc->second);
    const auto node = names.find(task.node);
    out.add({{"id", task.id},
             {"slot", slot_text(task.slot, names)},
             {"service", task.slot.service},
             {"node", node == names.end() ? "" : node->second},
             {"node_id", task.node.none() ? "" : task.node.docker_id()},
             {"image", task.image},
             {"state", to_string(task.state)},
             {"desired", to_string(desired)},
             {"health", task.health == Health::kNone ? "" : health_word(task.health)},
             {"since", rfc3339(task.since)},
             {"created", rfc3339(task.created)},
             {"message", task.message},
             {"error", task.error},
             {"warning", task.warning},
             {"anonymous_volumes", task.exclusive_volumes},
             {"anonymous_paths", task.anonymous_paths},
             {"anonymous_names", task.anonymous_names},
             {"container", task.container_id},
             {"exit_code", task.exit_code},
             {"failures", task.failures},
             {"generation", task.generation},
             {"term", task.term},
             {"ports", ports_text(task.ports)}});
  }
  return out.finish();
}

std::string explanation_json(const Explanation& explanation) {
  Json seats = Json::array();
  for (const auto& seat : explanation.seats)
    seats.push_back({{"node", seat.node}, {"state", seat.state}, {"note", seat.note}});
  Json walk = Json::array();
  for (const auto& step : explanation.walk)
    walk.push_back({{"node", step.node}, {"chosen", step.chosen}, {"reason", step.reason}});
  return dump(Json{{"slot", explanation.slot},
                   {"verdict", explanation.verdict},
                   {"seats", std::move(seats)},
                   {"walk", std::move(walk)},
                   {"unmet_wishes", explanation.unmet_wishes},
                   {"last_move", explanation.last_move}});
}

std::string moves_json(std::span<const MoveEntry> moves) {
  Json out = Json::array();
  for (const MoveEntry& one : moves)
    out.push_back(
        {{"slot", one.slot}, {"from", one.from}, {"to", one.to}, {"by_itself", one.by_itself}});
  return dump(out);
}

std::string name_json(const NameReport& report) {
  Json meanings = Json::array();
  for (const auto& one : report.meanings) {
    Json candidates = Json::array();
    for (const auto& candidate : one.candidates)
      candidates.push_back({{"name", candidate.name},
                            {"node", candidate.node},
                            {"address", candidate.address},
                            {"answered", candidate.answered},
                            {"why", candidate.why}});
    meanings.push_back({{"network", one.network},
                        {"meaning", one.meaning},
                        {"answer", one.answer},
                        {"candidates", std::move(candidates)}});
  }
  return dump(Json{
      {"name", report.name}, {"meanings", std::move(meanings)}, {"resolvers", report.resolvers}});
}

std::string conflicts_json(std::span<const ConflictEntry> conflicts, bool ids) {
  JsonList out;
  for (const ConflictEntry& one : conflicts) out.add(answer_json(conflict_answer(one, ids)));
  return out.finish();
}

std::string conflict_json(const ConflictEntry& conflict, const std::string& current) {
  ConflictAnswer out = conflict_answer(conflict, true);
  out.current.emplace(current.empty() ? Json() : lost_document(conflict.key, current));
  return dump(answer_json(out));
}

std::string keys_json(std::span<const KeyEntry> keys) {
  Json out = Json::array();
  for (const KeyEntry& key : keys)
    out.push_back({{"id", key.id},
                   {"created", key.created.ms == 0 ? "" : rfc3339(key.created)},
                   {"used", key.used.ms == 0 ? "" : rfc3339(key.used)},
                   {"primary", key.primary},
                   {"configured", key.configured},
                   {"next", key.next},
                   {"leaving", key.leaving},
                   {"lacking", key.lacking},
                   {"needed_by", key.needed_by}});
  return dump(out);
}

std::string key_json(const std::string& id) {
  return dump(Json{{"id", id}});
}

std::string native_event_json(const ClusterEvent& event) {
  return dump(
      answer_json(EventAnswer{rfc3339(event.at), event.at.ms, event.type, event.action, event.id,
                              event.name, event.text, event.attributes, event_summary(event)}));
}

}  // namespace kith
