#include "snapshots/restic/local_parts.h"

#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {
namespace {

constexpr const char* kLocalPartsAction = "snapshots/local";

}  // namespace

Result<std::shared_ptr<PartUpload>> LocalParts::start(PartOrder order, SnapshotSink sink) {
  const std::vector<SnapshotSetting> settings = snapshot_settings(cluster_);
  const auto setting =
      std::ranges::find(settings, order.repository_id, &SnapshotSetting::repository_id);
  if (setting == settings.end())
    return fail(ErrorCode::kUnavailable, "the snapshot setting has just changed. Try again");
  const std::string key = upload_key(order.run.project, setting->repository.second);
  Project& project = projects_[key];
  if (!project.upload.expired())
    return fail(ErrorCode::kConflict, "another snapshot of it is under way");
  if (auto names = stored(); names.insert(key).second) store(names);
  const auto ended = guard_([this, key] { loop_.post(guard_([this, key] { release(key); })); });
  const std::shared_ptr<PartUpload> upload(
      new PartUpload(loop_, cluster_, *setting, std::move(order), project.memory,
                     setting->repository.second ? second_keys_ : first_keys_, std::move(sink)),
      [ended](const PartUpload* one) { delete one, ended(); });
  project.upload = upload;
  return upload;
}

void LocalParts::release(const std::string& name) {
  const auto project = projects_.find(name);
  if (project == projects_.end() || !project->second.upload.expired()) return;
  UploadMemory& memory = *project->second.memory;
  if (const auto held = std::exchange(memory.held, std::nullopt))
    cluster_.storage()->copies().release_checkpoint(held->first, held->second,
                                                    [](const Status&) {});
}

std::set<std::string> LocalParts::stored() const {
  std::set<std::string> out;
  for (const ActionRecord& record : cluster_.actions(kLocalPartsAction))
    if (record.host == cluster_.self())
      for (const std::string& name : texts_at(parse_json(record.body).value_or(Json()), "projects"))
        out.insert(name);
  return out;
}

void LocalParts::store(const std::set<std::string>& projects) {
  const auto ignore = [](const Status&) {};  // the next upload or `tidy` writes it again
  projects.empty()
      ? cluster_.remove_action(kLocalPartsAction, cluster_.self(), ignore)
      : cluster_.write_action(kLocalPartsAction, dump({{"projects", projects}}), ignore);
}

void LocalParts::tidy() {
  const std::vector<SnapshotSetting> settings = snapshot_settings(cluster_);
  std::map<std::string, std::pair<std::string, const Repository*>> covered;  // by `upload_key`
  for (const SnapshotSetting& setting : settings) {
    const SnapshotLog log = snapshot_log(cluster_, setting, {});
    for (const auto& [project, created] : log.projects())
      covered[upload_key(project, setting.repository.second)] = {project, &setting.repository};
  }
  std::set<std::string> gone = stored();
  for (const auto& [name, project] : projects_) gone.insert(name);
  std::vector<std::string> checkpoints;
  std::erase_if(gone, [&](const std::string& name) {
    const SnapshotPlan plan =
        covered.contains(name)
            ? snapshot_plan(cluster_, covered.at(name).first, *covered.at(name).second)
            : SnapshotPlan{};
    const bool stays = !projects_[name].upload.expired() || !plan.obstacle.empty() ||
                       std::ranges::count(plan.parts, cluster_.self(), &PlannedPart::host) != 0;
    stays ? checkpoints.push_back(snapshot_work_name(name)) : void(projects_.erase(name));
    return stays;
  });
  std::vector<std::string> volumes;
  for (const std::string& name : gone) volumes.push_back(builds_volume(name));
  if (settings.empty()) volumes.emplace_back(kResticCacheVolume);
  // The copier also deletes what 0.3.0 has left of the others.
  const auto has_data = [](const std::string& name) {
    return name != kClusterProject && name != snapshot_work_name(upload_key(kClusterProject, true));
  };
  if (gone.empty() && std::ranges::none_of(checkpoints, has_data))
    return remove_volumes(volumes, gone);
  cluster_.storage()->copies().drop_checkpoints(
      std::move(checkpoints), guard_([this, volumes, gone](const Status& dropped) {
        if (dropped) remove_volumes(volumes, gone);
      }));
}

void LocalParts::remove_volumes(std::vector<std::string> names, const std::set<std::string>& gone) {
  HttpClient engine = client_of_host(loop_, cluster_, cluster_.self());
  if (names.empty()) {
    std::set<std::string> left = stored();
    if (std::erase_if(left, [&](const auto& name) {
          return gone.contains(name) && !projects_.contains(name);
        }) != 0)
      store(left);
    // Docker removes a container by itself only once it has run.
    const Json filters = {{"label", Json::array({kResticLabel})}, {"until", Json::array({"10m"})}};
    call_ = engine.request(
        json_request("POST", "/containers/prune?filters=" + percent_encode(dump(filters))), {},
        [](const Result<HttpResponse>&) {});
    return;
  }
  const std::string target = "/volumes/" + percent_encode(names.back());
  names.pop_back();
  call_ = engine.request(json_request("DELETE", target), {},
                         [this, names, gone](const Result<HttpResponse>& answer) {
                           if (answer && (answer->status == 204 || answer->status == 404))
                             remove_volumes(names, gone);
                         });
}

}  // namespace kith
