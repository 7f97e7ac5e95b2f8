// A stop-first update gets its image before it stops the running task. So does a task that
// displaces others.

#include <algorithm>
#include <utility>

#include "engine/reconcile.h"

namespace kith {
namespace {

/// For a rollout that goes on despite the failure. A paused one tries again when it is resumed.
constexpr Duration kImageRetry = std::chrono::seconds(30);

}  // namespace

bool Reconciler::has_image(const LocalSlot& local, const ServiceDoc* service, bool displaces) {
  if (service != nullptr && local.image && local.image->is_for(*service))
    return local.image->state == UpdateImage::State::kPresent;
  // If nothing runs, the new task may as well fetch it.
  return !displaces && std::ranges::count(local.tasks, TaskPhase::kRunning, &Task::phase) == 0;
}

void Reconciler::tend_image(const SlotKey& slot, LocalSlot& local, bool wanted, Now now,
                            ReconcileEffects& out) {
  if (paused(slot) && engine_up_ && !leaving_) return;  // a stall must not end a long download
  if (!wanted) return drop_image(local, out);
  const ServiceDoc& service = *service_of(slot);
  if (local.image && local.image->is_for(service)) {
    if (local.image->under_way()) return;
    if (local.image->failed_in == service.rollout && now.mono < local.image->retry_at) return;
  }
  drop_image(local, out);
  Task shown = std::move(create(slot, local, nullptr, now));
  local.tasks.pop_back();
  index_.erase(shown.record.id);
  shown.phase = TaskPhase::kStarting;
  shown.record.state = TaskState::kPreparing;
  shown.record.desired = TaskState::kReady;
  shown.record.failures = 0;
  out.commands.emplace_back(PrepareImage{shown.record.id, service.spec_json});
  local.image = UpdateImage{.shown = std::move(shown)};
}

void Reconciler::drop_image(LocalSlot& local, ReconcileEffects& out) {
  if (!local.image) return;
  const std::string& id = local.image->shown.record.id;
  if (local.image->under_way()) out.commands.emplace_back(StopTask{.task_id = id});
  if (local.image->state == UpdateImage::State::kDownloading) out.retract.push_back(id);
  local.image.reset();
}

bool Reconciler::on_image(const HostEvent& event, Now now, ReconcileEffects& out) {
  const auto* progress = std::get_if<TaskProgress>(&event);
  const auto* failure = std::get_if<TaskFailed>(&event);
  if (progress == nullptr && failure == nullptr) return false;
  const std::string& id = progress != nullptr ? progress->task_id : failure->task_id;
  if (index_.contains(id)) return false;
  for (auto& [slot, local] : slots_) {
    if (!local.image || !local.image->under_way() || local.image->shown.record.id != id) continue;
    UpdateImage& image = *local.image;
    if (failure != nullptr) {
      image_failed(local, image, failure->error, now, out);
    } else if (progress->state == TaskState::kReady) {
      if (image.state == UpdateImage::State::kDownloading) out.retract.push_back(id);
      image.state = UpdateImage::State::kPresent;
    } else {
      image.state = UpdateImage::State::kDownloading;
      image.shown.record.message = progress->message;
      out.publish.push_back(image.shown.record);
    }
    const SlotKey key = slot;  // `look` may erase the entry
    look(key, now, out);
    return true;
  }
  return false;
}

// It fails the rollout like a rejected task, but neither delays restarts of the old task nor makes
// this host refuse the slot.
void Reconciler::image_failed(LocalSlot& local, UpdateImage& image, const std::string& error,
                              Now now, ReconcileEffects& out) {
  TaskRecord& record = image.shown.record;
  record.message = "preparing";
  record.error = error;
  image.state = UpdateImage::State::kFailed;
  image.retry_at = now.mono + kImageRetry;
  if (const ServiceDoc* service = service_of(record.slot)) image.failed_in = service->rollout;
  note_failure(local, image.shown, now);
  local.tasks.push_back(image.shown);
  end(local, record.id, TaskState::kRejected, now, out);
}

// After a boot no old task runs, so the new one has fetched its own image. An update that pauses
// closes the slot. One that continues would leave it empty until the image arrives.
bool Reconciler::resume_old_version(const TaskRecord& rejected, LocalSlot& local, Now now) {
  const ServiceDoc* service = service_of(rejected.slot);
  if (service == nullptr || leaving_ || !local.tasks.empty() || local.image ||
      rollout_config(*service).on_failure != FailureAction::kContinue ||
      rejected.generation != service->generation ||
      settled_generation(*service) == service->generation)
    return false;
  const auto ran = [](const TaskRecord& task) { return task.state != TaskState::kRejected; };
  const auto last = std::ranges::find_if(local.history, ran);
  if (last == local.history.end() || last->service_id != service->id ||
      last->generation != settled_generation(*service) || last->state == TaskState::kComplete)
    return false;
  // If the new version has run anywhere, it may have migrated the data.
  if (const RolloutDoc* known = known_of(*service); known && known->stable.contains(rejected.slot))
    return false;
  for (const TaskIndex::Entry& other : situation_.tasks->of(rejected.slot))
    if (other.record->generation == service->generation && !other.record->container_id.empty())
      return false;
  local.image = UpdateImage{.state = UpdateImage::State::kFailed,
                            .failed_in = service->rollout,
                            .retry_at = now.mono + kImageRetry};
  local.image->shown.record = rejected;
  succeed(*last, local, {}, false, now);
  return true;
}

}  // namespace kith
