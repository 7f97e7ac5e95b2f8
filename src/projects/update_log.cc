#include "projects/update_log.h"

#include <algorithm>

#include "snapshots/definitions.h"
#include "state/copies_json.h"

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

UpdateLog update_log_in(const ActionRecord& record) {
  return from_json_text<UpdateLog>(record.body, "a log").value_or(UpdateLog{});
}

LoggedUpdate logged_update(const Operation& one, const ClusterView& view) {
  constexpr size_t kShortImageId = 12;
  const bool updates = one.kind == Operation::Kind::kUpdate;
  LoggedUpdate out{one.id,
                   std::string(to_string(one.kind)),
                   updates ? one.update.member : one.project,
                   one.owner_name,
                   one.started.ms,
                   one.written.ms,
                   std::string(to_string(one.state)),
                   one.error.substr(0, kMaxLoggedError)};
  const auto add = [&](const std::string& name, const std::string& id) {
    if (out.images.size() < kMaxLoggedImages)
      out.images[name.substr(0, name.find('@'))] = id.substr(id.find(':') + 1, kShortImageId);
  };
  for (const auto& [tag, id] : one.update.pulled.newer) add(tag, id);
  if (updates) return out;
  // Its record does not tell a failure from a command that was ended.
  if (one.state != Operation::State::kFinished) out.result = "unfinished", out.error.clear();
  const bool is_alone = one.project == kClusterProject && !one.services.empty();
  if (is_alone) out.project = one.services.front();
  for (const ServiceEntry* service : project_named(view, one.project).services) {
    if (is_alone && service->doc.name != out.project) continue;
    const ImagePin pin = image_pin_of(service->doc.spec_json).value_or(ImagePin{});
    add(service->doc.spec.image, pin.id.empty() ? pin.digest : pin.id);
  }
  return out;
}

}  // namespace

std::optional<std::string> extended_update_log(std::span<const ActionRecord> logs,
                                               const ClusterView& view) {
  const auto own = std::ranges::find(logs, view.self, &ActionRecord::host);
  UpdateLog log = own == logs.end() ? UpdateLog{} : update_log_in(*own);
  const int64_t oldest = log.entries.empty() ? 0 : log.entries.front().ended_ms;
  const size_t before = log.entries.size();
  for (const Operation& one : view.operations.all) {
    // An update that another host has taken over goes on there.
    const bool counts =
        one.kind == Operation::Kind::kDeploy ||
        (one.update.stopped && view.operations.last_update(one.project, one.update.member) == &one);
    if (counts && one.owner == view.self && !one.active() && one.written.ms >= oldest &&
        std::ranges::count(log.entries, one.id, &LoggedUpdate::id) == 0)
      log.entries.push_back(logged_update(one, view));
  }
  if (log.entries.size() == before) return std::nullopt;
  std::ranges::stable_sort(log.entries, {}, &LoggedUpdate::ended_ms);
  while (json_text(log).size() > kMaxActionBody) log.entries.erase(log.entries.begin());
  return json_text(log);
}

std::string update_history_json(std::span<const ActionRecord> logs) {
  std::vector<LoggedUpdate> all;
  for (const ActionRecord& record : logs)
    std::ranges::move(update_log_in(record).entries, std::back_inserter(all));
  std::ranges::stable_sort(all, std::greater(), &LoggedUpdate::began_ms);
  return json_text(all);
}

}  // namespace kith
