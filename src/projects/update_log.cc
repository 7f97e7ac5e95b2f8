#include "projects/update_log.h"

#include <algorithm>

#include "snapshots/definitions.h"
#include "state/copies_json.h"
#include "state/daily_labels.h"
#include "state/unit_service.h"

namespace kith {

struct LoggedUpdate {
  std::string id = {};
  std::string kind = {};
  std::string project = {};
  std::string host = {};
  int64_t began_ms = 0;
  int64_t ended_ms = 0;
  std::string result = {};
  std::string error = {};
  std::map<std::string, std::string> images = {};  ///< by name, the beginning of its ID or digest
};
struct UpdateLog {
  std::vector<LoggedUpdate> entries = {};  ///< the oldest first
};
KITH_JSON(LoggedUpdate, id, kind, project, host, began_ms, ended_ms, result, error, images)
KITH_JSON(UpdateLog, entries)

namespace {

constexpr size_t kMaxLoggedImages = 32;
constexpr size_t kMaxLoggedError = 300;
constexpr size_t kMaxOpenDeploys = 256;
/// A client changes the services of a stack one after the other.
constexpr int64_t kDeployGoesOnMs = 5'000;
constexpr int64_t kDeployRollsOutMs = 600'000;

UpdateLog update_log_in(const ActionRecord& record) {
  return from_json_text<UpdateLog>(record.body, "a log").value_or(UpdateLog{});
}

UpdateLog own_update_log(std::span<const ActionRecord> logs, const char* name, const NodeId& self) {
  for (const ActionRecord& record : logs)
    if (record.host == self && record.name == name) return update_log_in(record);
  return {};
}

std::string fitting_log_text(UpdateLog log) {
  std::ranges::sort(log.entries, {}, &LoggedUpdate::ended_ms);
  for (size_t size = json_text(log).size(); size > kMaxActionBody;) {
    size -= json_text(log.entries.front()).size();
    log.entries.erase(log.entries.begin());
  }
  return json_text(log);
}

using LoggedImages = std::map<std::string, std::string>;

void log_image(LoggedImages& images, const std::string& name, const std::string& id) {
  constexpr size_t kShortImageId = 12;
  if (const std::string tag = name.substr(0, name.find('@'));
      images.size() < kMaxLoggedImages || images.contains(tag))
    images[tag] = id.substr(id.find(':') + 1, kShortImageId);
}

void log_image(LoggedImages& images, const ServiceDoc& service) {
  const ImagePin pin = image_pin_of(service.spec_json).value_or(ImagePin{});
  log_image(images, service.spec.image, pin.id.empty() ? pin.digest : pin.id);
}

LoggedUpdate logged_update(const Operation& one, const ClusterView& view) {
  const bool updates = one.kind == Operation::Kind::kUpdate;
  LoggedUpdate out{one.id,
                   std::string(to_string(one.kind)),
                   updates ? one.update.member : one.project,
                   one.owner_name,
                   one.started.ms,
                   one.written.ms,
                   std::string(to_string(one.state)),
                   one.error.substr(0, kMaxLoggedError)};
  for (const auto& [tag, id] : one.update.pulled.newer) log_image(out.images, tag, id);
  if (updates) return out;
  // Its record does not tell a failure from a command that was ended.
  if (one.state != Operation::State::kFinished) out.result = "unfinished", out.error.clear();
  for (const ServiceEntry* service : project_named(view, one.project).services)
    log_image(out.images, service->doc);
  return out;
}

}  // namespace

std::optional<std::string> extended_update_log(std::span<const ActionRecord> logs,
                                               const ClusterView& view) {
  UpdateLog log = own_update_log(logs, kUpdateLogAction, view.self);
  const int64_t oldest = log.entries.empty() ? 0 : log.entries.front().ended_ms;
  const size_t before = log.entries.size();
  for (const Operation& one : view.operations.all) {
    // An update that another host has taken over goes on there.
    const bool counts = one.kind == Operation::Kind::kDeploy ||
                        ((one.update.stopped || one.update.point != 0) &&
                         view.operations.last_update(one.project, one.update.member) == &one);
    if (counts && one.owner == view.self && !one.active() && one.written.ms >= oldest &&
        std::ranges::count(log.entries, one.id, &LoggedUpdate::id) == 0)
      log.entries.push_back(logged_update(one, view));
  }
  if (log.entries.size() == before) return std::nullopt;
  return fitting_log_text(std::move(log));
}

void ClientDeploys::note(const ServiceDoc& service, const Operations& operations) {
  const std::string project = project_of(service.spec.labels);
  const Operation* present = operations.latest(project);
  if (service.spec.labels.contains(kOneOffLabel) || service.spec.labels.contains(kStoppedLabel) ||
      is_unit(service.spec) || open_.size() >= kMaxOpenDeploys ||
      (present != nullptr && present->attached() && operations.live(*present)))
    return;
  const std::string name = project == kClusterProject ? service.name : project;
  auto deploy = std::ranges::find_if(open_, [&](const Deploy& one) {
    return one.name == name && !one.services.contains(service.name) &&
           operations.now.ms - one.changed.ms < kDeployGoesOnMs;
  });
  if (deploy == open_.end()) deploy = open_.insert(open_.end(), Deploy{name, operations.now});
  deploy->changed = operations.now;
  deploy->services[service.name] = service.generation;
  log_image(deploy->images, service);
}

std::optional<std::string> ClientDeploys::extended_log(std::span<const ActionRecord> logs,
                                                       const ClusterView& view) {
  std::map<std::string, std::pair<const ServiceDoc*, ServiceHealth>> present;
  std::vector<ServiceHealth> all =
      service_health(view.services, view.tasks, view.nodes,
                     view.placement ? &*view.placement : nullptr, view.now.wall);
  for (size_t i = 0; i < all.size(); ++i)
    present[view.services[i].doc.name] = {&view.services[i].doc, std::move(all[i])};
  std::vector<LoggedUpdate> ended;
  std::erase_if(open_, [&](Deploy& deploy) {
    const int64_t age_ms = view.now.wall.ms - deploy.changed.ms;
    LoggedUpdate entry{{},
                       "deploy",
                       deploy.name,
                       view.name_of(view.self),
                       deploy.began.ms,
                       view.now.wall.ms,
                       "finished"};
    bool waits = age_ms < kDeployGoesOnMs;
    for (const auto& [name, generation] : deploy.services) {
      const auto& [doc, health] = present[name];
      const bool is_up =
          health.state == ServiceState::kUp || health.state >= ServiceState::kStopped;
      const bool has_failed = health.problem == ServiceProblem::kUpdatePaused ||
                              health.problem == ServiceProblem::kCrashLoop;
      if (doc == nullptr || doc->generation != generation) {
        const bool is_undone = doc != nullptr && doc->rolled_back;
        entry.result = is_undone ? "undone" : "replaced";
        continue;
      }
      log_image(deploy.images, *doc);
      if (is_up) continue;
      waits = waits || (!has_failed && age_ms < kDeployRollsOutMs);
      entry.result = has_failed ? "failed" : "unfinished";
      entry.error = health.reason.substr(0, kMaxLoggedError);
    }
    entry.images = deploy.images;
    if (!waits) ended.push_back(std::move(entry));
    return !waits;
  });
  if (ended.empty()) return std::nullopt;
  UpdateLog log = own_update_log(logs, kDeployLogAction, view.self);
  std::ranges::move(ended, std::back_inserter(log.entries));
  return fitting_log_text(std::move(log));
}

std::string update_history_json(std::span<const ActionRecord> logs) {
  std::vector<LoggedUpdate> all;
  for (const ActionRecord& record : logs)
    std::ranges::move(update_log_in(record).entries, std::back_inserter(all));
  std::ranges::sort(all, std::greater(), &LoggedUpdate::began_ms);
  return json_text(all);
}

}  // namespace kith
