#include "snapshots/definitions.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/json.h"
#include "snapshots/setting.h"
#include "state/daily_labels.h"
#include "state/features.h"
#include "state/in_place.h"
#include "state/ingress.h"
#include "state/lifecycle.h"
#include "state/network_doc.h"
#include "state/protection.h"
#include "state/records.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr int kDefinitionsFormat = 1;

/// They describe this cluster, and would be wrong in another or at a later time.
bool stays_with_cluster(const std::string& name) {
  return name.starts_with(kSnapshotSecretPrefix) || name.starts_with("kith-drill-");
}

std::optional<ServiceDoc> version_still_running(ServiceDoc doc, std::span<const TaskRecord> tasks) {
  if (!serves_previous_version(doc, tasks)) return std::nullopt;
  auto spec = parse_service_spec(doc.previous_json);
  if (!spec) return std::nullopt;
  doc.spec = std::move(*spec);
  doc.spec_json = std::exchange(doc.previous_json, {});
  doc.generation = std::exchange(doc.previous_generation, 0);
  doc.rollout = {};
  return doc;
}

std::optional<ServiceDoc> version_before_update_stop(ServiceDoc doc) {
  if (!doc.spec.labels.contains(kUpdateStopLabel)) return std::nullopt;
  Json started = Json::parse(doc.spec_json);
  mark_started(started);
  auto spec = parse_service_spec(doc.spec_json = dump(started));
  if (!spec) return std::nullopt;
  doc.spec = std::move(*spec);
  doc.stopped_failing = false;
  return doc;
}

class DefinitionPicker {
 public:
  DefinitionPicker(const std::string& project, std::span<const TaskRecord> tasks)
      : project_(project), tasks_(tasks) {}

  /// Services come first, since they name what else belongs to the project.
  Status add_service(Document document) {
    auto doc = service_from_json(document.body);
    if (!doc) return unreadable(document, doc.error());
    auto earlier = version_still_running(*doc, tasks_);
    if (!earlier) earlier = version_before_update_stop(*doc);
    if (earlier) {
      *doc = std::move(*earlier);
      document.body = with_required_features(document.key, to_json(*doc), document.body);
    }
    const ServiceSpec& spec = doc->spec;
    projects_.insert(project_of(spec.labels));
    if (project_of(spec.labels) != project_ || spec.labels.contains(kOneOffLabel)) return {};
    services_.insert(doc->name);
    for (const DataRef& ref : spec.data) used_.insert(ref.id);
    for (const NetworkRef& ref : spec.networks) used_.insert(ref.target);
    if (!spec.ports.empty()) used_.emplace(kIngressId);
    std::vector<ImagePin> pins = unit_pins(unit_or_empty(spec));
    if (const auto pin = image_pin_of(doc->spec_json)) pins.push_back(*pin);
    for (const ImagePin& pin : pins)
      if (pin.built && std::ranges::count(out_.builds, pin.key, &ImagePin::key) == 0)
        out_.builds.push_back(pin);
    return take(document);
  }

  Status add_other(const Document& document) {
    if (document.key.starts_with(kNetworkPrefix)) {
      const auto doc = network_from_json(document.body);
      if (!doc) return unreadable(document, doc.error());
      return belongs(doc->id, doc->labels) ? take(document) : Status{};
    }
    const auto data = data_of_key(document.key);
    if (!data) return document.key.starts_with("roster/") ? take(document) : Status{};
    const auto doc = data_from_json(data->first, document.body);
    if (!doc) return unreadable(document, doc.error());
    if (stays_with_cluster(doc->name) || !belongs(doc->id, doc->labels)) return {};
    if (document.key == bundle_key(project_))
      out_.files = bundle_in(*doc).value_or(FileBundle{}).files;
    return take(document);
  }

  Definitions finish() {
    std::erase_if(out_.files, [](const auto& file) { return file.second.absent(); });
    out_.json = dump({{"kith_definitions", kDefinitionsFormat},
                      {"projects", projects_},
                      {"documents", documents_}}) +
                "\n";
    return std::move(out_);
  }

 private:
  static Status unreadable(const Document& document, const Error& error) {
    return fail(document.key + " cannot be read by this version: " + error.message +
                ". Upgrade kith on this host");
  }
  bool belongs(const std::string& id, const std::map<std::string, std::string>& labels) const {
    if (const auto adopter = labels.find("io.kith.adopted-by"); adopter != labels.end())
      return services_.contains(adopter->second);
    return used_.contains(id) || project_of(labels) == project_;
  }
  Status take(const Document& document) {
    documents_.push_back({{"key", document.key}, {"body", document.body}});
    return {};
  }

  const std::string& project_;
  std::span<const TaskRecord> tasks_;
  std::set<std::string> used_;  ///< IDs
  std::set<std::string> services_;
  std::set<std::string> projects_ = {kClusterProject};
  Json documents_ = Json::array();
  Definitions out_;
};

}  // namespace

std::string project_of(const std::map<std::string, std::string>& labels) {
  for (const char* label : {kStackNameLabel, kProtectedStackLabel, kBundleLabel})
    if (const auto at = labels.find(label); at != labels.end() && !at->second.empty())
      return at->second;
  return kClusterProject;
}

bool is_stopped(const ServiceSpec& spec) {
  return (spec.mode == ServiceMode::kReplicated && spec.replicas == 0) ||
         std::ranges::count(spec.constraints, std::string(kStoppedConstraint)) != 0;
}

bool serves_previous_version(const ServiceDoc& doc, std::span<const TaskRecord> tasks) {
  bool runs = false;
  std::set<SlotKey> served;
  std::set<SlotKey> tried;
  std::set<SlotKey> failed;
  for (const TaskRecord& task : tasks) {
    if (task.service_id != doc.id) continue;
    const bool running = task.state == TaskState::kRunning && !task.container_id.empty();
    const bool serves = running && task.desired == TaskState::kRunning &&
                        (task.health == Health::kNone || task.health == Health::kHealthy);
    if (task.generation == doc.generation) {
      if (serves) return false;
      if (!task.container_id.empty()) tried.insert(task.slot);
      if (task.state == TaskState::kFailed || task.failures != 0) failed.insert(task.slot);
    } else if (task.generation == doc.previous_generation) {
      runs = runs || running;
      if (serves) served.insert(task.slot);
    }
  }
  return runs && std::ranges::includes(served, tried) && std::ranges::includes(failed, tried) &&
         !is_unit(doc.spec) && !is_stopped(doc.spec);
}

Result<Definitions> definitions_of(const BackupSnapshot& all, const std::string& project,
                                   std::span<const TaskRecord> tasks) {
  if (!all.complete)
    return fail("this agent lacks documents of a newer format. Upgrade kith on this host");
  DefinitionPicker picker(project, tasks);
  for (const bool services : {true, false})
    for (const auto& document : all.documents) {
      if (document->key.starts_with(service_key({})) != services) continue;
      const Status added = services ? picker.add_service(*document) : picker.add_other(*document);
      if (!added) return fail(added.error());
    }
  return picker.finish();
}

Result<StoredDefinitions> read_definitions(std::string_view json) {
  const Json parsed = parse_json(json, json.size()).value_or(Json());
  const Json* format = member(parsed, "kith_definitions");
  const Json* documents = member(parsed, "documents");
  if (format != nullptr && *format != kDefinitionsFormat)
    return fail(ErrorCode::kInvalid, "the snapshot's definitions have format " + dump(*format) +
                                         ", but this kith reads only format 1. Upgrade kith");
  if (format == nullptr || documents == nullptr || !documents->is_array())
    return fail(ErrorCode::kInvalid, "the snapshot's definitions are damaged. Choose another one");
  StoredDefinitions out;
  if (const Json* projects = member(parsed, "projects"))
    for (const Json& name : *projects) out.projects.push_back(text_of(&name));
  for (const Json& one : *documents)
    out.documents.entries.push_back(
        {text_of(member(one, "key")), {}, text_of(member(one, "body"))});
  return out;
}

}  // namespace kith
