#include "node/projects/files_controller.h"

#include <algorithm>
#include <set>

#include "engine/plan.h"
#include "failover/input.h"
#include "failover/policy.h"
#include "node/edits/edit_queue.h"
#include "state/host_paths.h"
#include "state/protection.h"

namespace kith {
namespace {

/// What a task saves as it stops is found within this, and a version reaches the other hosts.
constexpr Duration kFilesSpread = std::chrono::seconds(10);
constexpr size_t kMaxVersionsHeard = 16;
constexpr const char* kFilesUnpublished =
    "the cluster does not have them. Run `kith deploy` in the project's folder";

}  // namespace

FilesController::FilesController(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {
  for (const auto& [key, doc] : ctx_.catalog.data()) load(key);
  for (const auto& [name, doc] : ctx_.catalog.services()) load_mounts(name);
}

void FilesController::handle(const CopierFacts& facts) {
  if (facts.up && !copier_up_ && !projects_.empty()) ordered_.reset();
  copier_up_ = facts.up;
  copier_fault_ = facts.up ? "" : facts.fault;
  if (reports_ == facts.files && ordered_) return;
  reports_ = facts.files;
  ctx_.pass.request();
}

void FilesController::document_changed(const std::string& key, const ServiceDoc*, Now) {
  if (const std::string prefix = service_key({}); key.starts_with(prefix))
    load_mounts(key.substr(prefix.size()));
  if (!projects_.empty() && key.starts_with(kCopiesPrefix))
    for (const auto& [host, doc] : ctx_.catalog.copies())
      if (copies_key(host) == key && host != ctx_.self()) hear_versions(*doc);
  load(key);
}

bool FilesController::Project::hear(uint64_t version) {
  if (std::ranges::count(heard, version) != 0) return false;
  if (heard.size() == kMaxVersionsHeard) heard.erase(heard.begin());
  heard.push_back(version);
  return true;
}

/// The record of a handover can arrive before the files that were published for it.
void FilesController::hear_versions(const CopiesDoc& doc) {
  for (const auto& [name, state] : doc.files)
    if (const auto at = projects_.find(name);
        at != projects_.end() && at->second.hear(state.version)) {
      at->second.ahead = doc.node;
      at->second.ahead_until = ctx_.now.mono + kFilesSpread;
    }
}

void FilesController::load_mounts(const std::string& service) {
  mounts_.erase(service);
  const auto doc = ctx_.catalog.services().find(service);
  if (doc == ctx_.catalog.services().end()) return;
  if (auto coverage = coverage_of(doc->second->spec.labels); coverage && !coverage->files.empty())
    mounts_[service] = std::move(coverage->files);
}

void FilesController::load(const std::string& key) {
  static const std::string kPrefix = bundle_key({});
  if (!key.starts_with(kPrefix)) return;
  const std::string name = key.substr(kPrefix.size());
  const auto secret = ctx_.catalog.data().find(key);
  auto bundle = secret == ctx_.catalog.data().end() ? fail("removed") : bundle_in(*secret->second);
  if (bundle) projects_[name].hear(bundle->version);
  if (bundle)
    projects_[name].bundle = std::move(*bundle);
  else
    projects_.erase(name);
  if (ordered_ && ordered_->contains(name)) ordered_.reset();
  ctx_.pass.request();
}

const FileBundle* FilesController::bundle_of(const std::string& service) const {
  const auto doc = ctx_.catalog.services().find(service);
  if (projects_.empty() || doc == ctx_.catalog.services().end()) return nullptr;
  const auto& labels = doc->second->spec.labels;
  const auto stack = labels.find(kStackNameLabel);
  const auto project = stack == labels.end() ? projects_.end() : projects_.find(stack->second);
  return project == projects_.end() ? nullptr : &project->second.bundle;
}

bool FilesController::lacks_mounts(const std::string& service) const {
  const FileBundle* bundle = bundle_of(service);
  return bundle == nullptr ||
         std::ranges::any_of(mounts_.at(service), [&](const std::string& path) {
           return root_above(bundle->mounted, clean_path(path)) == nullptr;
         });
}

const ProjectFilesState* FilesController::state_on(const NodeId& host,
                                                   const std::string& project) const {
  if (host == ctx_.self() && reports_.contains(project)) return &reports_.at(project).state;
  const auto doc = ctx_.catalog.copies().find(host);
  return doc != ctx_.catalog.copies().end() && doc->second->files.contains(project)
             ? &doc->second->files.at(project)
             : nullptr;
}

FilesController::Parts FilesController::parts() const {
  Parts out;
  if (projects_.empty()) return out;
  const NodeId& self = ctx_.self();
  const auto add = [&](const FileBundle* bundle, Part part) {
    if (bundle != nullptr) out[bundle->project] = std::max(out[bundle->project], part);
  };
  for (const auto& [name, project] : projects_)
    if (const ProjectFilesState* own = state_on(self, name);
        (own != nullptr && own->joined) || project.bundle.authored_by(self))
      add(&project.bundle, Part::kKeeps);
  std::set<const FileBundle*> with_primary;
  for (const CopySet& set : ctx_.work.storage().copy_sets) {
    for (const SlotKey& member : set.members) {
      if (!set.primary.none()) with_primary.insert(bundle_of(member.service));
      if (set.primary == self) add(bundle_of(member.service), Part::kRests);
    }
    using enum CopySet::Phase;
    const bool serves = set.primary == self && (set.phase == kServing || set.phase == kCopying ||
                                                set.phase == kHandingOver);
    Part part = !serves ? Part::kKeeps : set.phase == kHandingOver ? Part::kHandsOver : Part::kRuns;
    if (part == Part::kHandsOver)
      tasks_.each_task([&](const TaskRecord& task) {
        if (set.has(task.slot)) part = Part::kRuns;
      });
    if (set.host == self || set.record.standbys.contains(self) ||
        (set.transfer && set.transfer->to == self))
      for (const SlotKey& member : set.members) add(bundle_of(member.service), part);
  }
  // A project without data is at home where its files come from.
  for (const auto& [name, project] : projects_)
    if (!with_primary.contains(&project.bundle) && project.bundle.authored_by(self))
      add(&project.bundle, Part::kRests);
  tasks_.each_task([&](const TaskRecord& task) {
    if (!present(task) && task.state != TaskState::kRunning) return;
    const std::string& service = task.slot.service;
    if (ctx_.work.storage().copy_set_of(task.slot) != nullptr)
      add(bundle_of(service), Part::kKeeps);
    if (mounts_.contains(service))
      add(bundle_of(service), task.state == TaskState::kRunning ? Part::kRuns : Part::kStarts);
  });
  return out;
}

void FilesController::reconcile(Now now) {
  if (!ctx_.setup.has_engine || !ctx_.life.synced) return;
  const Parts current = parts();
  if (ordered_ != current) {
    ordered_ = current;
    FileOrders orders;
    for (const auto& [name, part] : current)
      orders.projects.push_back({projects_.at(name).bundle,
                                 part == Part::kStarts || part == Part::kRuns,
                                 part != Part::kKeeps});
    ctx_.out.copier.emplace_back(std::move(orders));
  }
  for (const auto& [name, part] : current) {
    Project& project = projects_.at(name);
    // A project without data has no handover, so only this covers its last save.
    const Duration lingers = part == Part::kHandsOver ? Duration{} : kFilesSpread;
    project.publishes_until =
        part == Part::kRuns ? kNever : std::min(project.publishes_until, now.mono + lingers);
    publish_edits(project, part == Part::kHandsOver || now.mono < project.publishes_until);
  }
}

/// In a minority its version could overwrite one that a user deploys on the other side.
void FilesController::publish_edits(Project& project, bool with_files) {
  const auto report = reports_.find(project.bundle.project);
  if (report == reports_.end() ||
      (report->second.parents.empty() && (!with_files || report->second.edits.empty())) ||
      report->second.state.version != project.bundle.version ||
      quorum_of(ctx_.work.nodes()) == Quorum::kMinority)
    return;
  if (ctx_.now.mono >= project.publish_at) {
    project.publish_at = ctx_.now.mono + kPublishPause;
    PublishFiles edit{project.bundle};
    if (with_files)
      for (const auto& [path, file] : report->second.edits) edit.bundle.files[path] = file;
    for (const auto& [path, folder] : report->second.parents) edit.bundle.parents[path] = folder;
    (void)ctx_.edits.submit(std::move(edit));
  }
  wake_at_ = std::min(wake_at_, project.publish_at);
}

void FilesController::advance(Now now) {
  if (now.mono < wake_at_) return;
  wake_at_ = kNever;
  ctx_.pass.request();
}

Result<Reason> FilesController::hold_start(StartTask& start) {
  if (!mounts_.contains(start.slot.service)) return Reason{};
  const auto hold = [&](const std::string& why) {
    if (!why.empty())
      start.fault = "its project files are not current on " + ctx_.setup.name + ": " + why;
    return Reason{ReasonCode::kAwaitingFiles, start.slot, ctx_.setup.name};
  };
  if (lacks_mounts(start.slot.service)) return hold(kFilesUnpublished);
  const FileBundle* bundle = bundle_of(start.slot.service);
  if (const Project& project = projects_.at(bundle->project);
      ctx_.now.mono < project.ahead_until && !ctx_.work.hidden(project.ahead))
    if (const ProjectFilesState* theirs = state_on(project.ahead, bundle->project);
        theirs != nullptr && theirs->version != bundle->version) {
      wake_at_ = std::min(wake_at_, project.ahead_until);
      return hold({});
    }
  const auto report = reports_.find(bundle->project);
  if (report == reports_.end() || report->second.state.version != bundle->version)
    return hold(copier_fault_);
  return report->second.state.ready ? Reason{} : hold(report->second.state.trouble);
}

/// A host that has neither the files nor a copy of the slot's data gets the files with the task.
Reason FilesController::doubt(const SlotKey& slot, const NodeId& host) const {
  const FileBundle* bundle = bundle_of(slot.service);
  const bool mounts = mounts_.contains(slot.service);
  if (!mounts && bundle == nullptr) return {};
  const std::string name = ctx_.catalog.name_of(host);
  const auto because = [&](const std::string& why) {
    return why.empty() ? Reason{} : Reason{ReasonCode::kFilesNotCurrent, slot, name, {why}};
  };
  if (mounts && lacks_mounts(slot.service)) return because(kFilesUnpublished);
  const ProjectFilesState* state = state_on(host, bundle->project);
  if (state != nullptr && state->version == bundle->version)
    return mounts ? because(state->trouble) : Reason{};
  const CopySet* set = ctx_.work.storage().copy_set_of(slot);
  if (state == nullptr && (!mounts || set == nullptr || !set->record.standbys.contains(host)))
    return {};
  return {ReasonCode::kStorageUnchecked, slot, name};
}

void FilesController::describe_failover(FailoverInput& input) const {
  input.files_doubt = [this](const SlotKey& slot, const NodeId& host) { return doubt(slot, host); };
}

/// Warnings are public, and a note names the paths of secrets.
void FilesController::report(StatusReport& report) const {
  for (const auto& [host, doc] : ctx_.catalog.copies())
    for (const auto& [name, state] : doc->files) {
      if (!projects_.contains(name) || ctx_.work.hidden(host)) continue;
      if (state.missing && state.runs)
        report.warn("files_missing", name,
                    "files that " + name + " mounts were deleted on " + doc->name +
                        ", so it cannot start there again. Put them back, or run `kith deploy "
                        "--force` in the project's folder on any host to get the cluster's version",
                    doc->name);
      else if (!state.note.empty())
        report.warn("files_outdated", name,
                    "the project files of " + name + " are not current on " + doc->name +
                        ". `kith deploy` says why",
                    doc->name);
    }
}

}  // namespace kith
