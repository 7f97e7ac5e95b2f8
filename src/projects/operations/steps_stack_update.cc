// The steps of `kith update` that only stacks and services have: src/projects/README.md.

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/json.h"
#include "engine/plan.h"
#include "projects/operations/stack_data.h"
#include "projects/operations/update_json.h"
#include "projects/operations/update_steps.h"
#include "projects/places.h"
#include "projects/service_view.h"
#include "snapshots/definitions.h"
#include "state/daily_labels.h"
#include "state/lifecycle.h"

namespace kith::op {
namespace {

/// The restart of a task can be over between two looks.
constexpr int64_t kCrashShowsMs = 5'000;

std::vector<const ServiceEntry*> services_of(const Turn& turn) {
  return updated_services(turn.project, turn.operation.update.member);
}

std::vector<ServiceHealth> health_of(const Turn& turn) {
  return Project{turn.project.name, services_of(turn)}.health(turn.view);
}

std::string image_key(const ServiceDoc& doc) {
  return image_pin_of(doc.spec_json).value_or(ImagePin{}).key;
}

std::string image_id(const std::string& pin_json) {
  const ImagePin pin = image_pin_from_json(pin_json).value_or(ImagePin{});
  return pin.digest.empty() ? pin.id : pin.digest;
}

/// Nothing if the update has no image for it.
std::optional<ImagePin> new_pin(const UpdateOrder& order, const ServiceDoc& doc) {
  const auto at = order.pins.find(doc.name);
  return at == order.pins.end() ? std::nullopt : image_pin_from_json(at->second);
}

bool lacks_new_image(const UpdateOrder& order, const ServiceDoc& doc) {
  const auto pin = new_pin(order, doc);
  return pin && pin->key != image_key(doc);
}

SetSpec with_new_image(const UpdateOrder& order, const ServiceEntry& service) {
  const auto pin = new_pin(order, service.doc);
  Json spec = Json::parse(with_image_pin(service.doc.spec_json, pin));
  spec["TaskTemplate"]["ContainerSpec"]["Image"] = pin.value_or(ImagePin{}).name;
  return {service.doc.id, service.version_index, dump(spec)};
}

/// The agents keep the order in which they start.
std::optional<Next> start_next(const Turn& turn) {
  for (const ServiceEntry* service : services_of(turn)) {
    Json spec = Json::parse(service->doc.spec_json);
    if (!was_stopped(spec) || !service->doc.spec.labels.contains(kUpdateStopLabel)) continue;
    mark_started(spec);
    return SetSpec{service->doc.id, service->version_index, dump(spec)};
  }
  return std::nullopt;
}

std::vector<FetchImage> fetches_of(const Turn& turn) {
  std::vector<FetchImage> out;
  for (const ServiceEntry* service : services_of(turn)) {
    const auto pin = turn.operation.update.pins.find(service->doc.name);
    if (pin == turn.operation.update.pins.end()) continue;
    std::set<NodeId> hosts;
    for (const TaskRecord& task : tasks_of(service->doc, turn.view.tasks))
      if ((present(task) || is_job(service->doc.spec)) && turn.view.reaches(task.node))
        hosts.insert(task.node);
    for (const NodeId& host : hosts) out.push_back({host, service->doc.id, pin->second});
  }
  return out;
}

/// It has ended by itself, and not with its host or at the word of a user.
bool has_just_crashed(const TaskRecord& task, const Turn& turn) {
  constexpr int32_t kTerminated = 128 + 15;
  constexpr int32_t kLostWithHost = 255;
  return task.state == TaskState::kFailed && task.since >= turn.operation.update.started &&
         turn.view.now.wall.ms - task.since.ms < kCrashShowsMs && task.exit_code != kTerminated &&
         task.exit_code != kLostWithHost;
}

/// The status goes on calling it a crash loop for a while.
bool has_recovered(const ServiceDoc& doc, const ServiceHealth& health) {
  return health.problem == ServiceProblem::kCrashLoop && !is_job(doc.spec) &&
         health.running >= std::max<uint64_t>(1, health.desired);
}

WatchedContainer watched_service(const ServiceDoc& doc, const ServiceHealth& health,
                                 const Turn& turn) {
  WatchedContainer out{.name = doc.name, .service = doc.name, .image = image_key(doc)};
  out.runs = health.state == ServiceState::kUp || health.state >= ServiceState::kCompleted ||
             has_recovered(doc, health);
  out.restarting = health.problem >= ServiceProblem::kUpdatePaused && !has_recovered(doc, health);
  if (const auto& ran = turn.operation.update.pulled.replicas;
      health.state == ServiceState::kCompleted && !is_job(doc.spec) && ran.contains(doc.name) &&
      ran.at(doc.name) != 0 && doc.spec.restart.delay < kShortestPeriod)
    out.runs = false, out.started_ms = doc.updated.ms;
  out.reason = health.reason;
  bool has_failed_before = false;
  bool fails_check = false;
  const TaskRecord* ended = nullptr;  // the latest
  for (const TaskRecord& task : tasks_of(doc, turn.view.tasks)) {
    if (task.generation != doc.generation || is_scheduled(doc.spec)) continue;
    has_failed_before = has_failed_before || (present(task) && task.failures != 0);
    fails_check = fails_check || (present(task) && task.failing_check);
    if (task.state > TaskState::kRunning && task.since >= turn.operation.update.started &&
        (ended == nullptr || task.since > ended->since))
      ended = &task;
    if (out.runs && !is_job(doc.spec) && has_just_crashed(task, turn))
      out.restarting = true, out.reason = doc.name + " has failed: " + task.error;
  }
  // A migration may outlast the start period of its health check.
  if (fails_check && !has_failed_before)
    out.runs = true, out.restarting = false, out.health = "unhealthy";
  if (out.restarting) out.exit_code = out.restarts = 1;
  // Such as a worker that ends after each run, and is restarted.
  if (!out.runs && health.state != ServiceState::kCompleted && ended != nullptr &&
      ended->state == TaskState::kComplete && !is_job(doc.spec)) {
    out.restarting = true;
    out.exit_code = 0;
    out.restarts = static_cast<int>(ended->failures);
    out.started_ms = doc.updated.ms;
  }
  if (out.reason.ends_with('.')) out.reason.pop_back();
  return out;
}

}  // namespace

Result<WatchedProject> watched_stack(const Turn& turn) {
  const UpdateOrder& order = turn.operation.update;
  const Project own{turn.project.name, services_of(turn)};
  const std::vector<ServiceHealth> health = own.health(turn.view);
  WatchedProject out;
  for (size_t i = 0; i < health.size(); ++i) {
    const ServiceDoc& doc = own.services[i]->doc;
    if (!is_stopped(doc.spec)) out.containers.push_back(watched_service(doc, health[i], turn));
  }
  for (const auto& [name, generation] : order.generations)
    if (const ServiceEntry* service = own.service(name); service == nullptr ||
                                                         service->doc.generation != generation ||
                                                         is_stopped(service->doc.spec))
      out.stopped = name;
  if (!out.stopped.empty() || !turn.view.placement) return out;
  for (const Place& place : places_of(own, turn.view, turn.view.self))
    if (const NodeEntry* host = turn.view.node(place.host);
        place.has_data &&
        (place.state == Place::State::kSwitching || (host != nullptr && has_failed(host->view))))
      return fail(place.name + " waits for " + turn.view.name_of(place.host));
  return out;
}

bool has_new_pin(const Turn& turn) {
  const UpdateOrder& order = turn.operation.update;
  return std::ranges::any_of(services_of(turn), [&](const ServiceEntry* one) {
    return order.pins.contains(one->doc.name) && !lacks_new_image(order, one->doc);
  });
}

Next advance(const FetchImages& /*step*/, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  PulledImages& pulled = order.pulled;
  size_t& done = turn.memory.cursor;
  if (turn.answer && !*turn.answer) return Fail{turn.answer->error().message};
  if (turn.answer) {
    ++done;
    const Json image = parse_json(**turn.answer).value_or(Json());
    pulled.built = std::max(pulled.built, WallTime{image.value("created_ms", int64_t{0})});
  }
  for (const ServiceEntry* service : services_of(turn))
    if (const auto pin = new_pin(order, service->doc)) {
      pulled.newer[pin->name] = image_id(order.pins.at(service->doc.name));
      pulled.built = std::max(pulled.built, pin->created);
    }
  if (const std::vector<FetchImage> all = fetches_of(turn); done < all.size()) return all[done];
  for (const ServiceHealth& health : health_of(turn)) {
    const ServiceDoc& doc = turn.project.service(health.name)->doc;
    pulled.old_images.insert(image_of_service({.service = doc.name, .image = image_key(doc)}));
    if (!is_stopped(doc.spec))
      pulled.replicas[doc.name] = health.state == ServiceState::kCompleted ? 0 : 1;
    // One that keeps its image may only be between two crashes.
    if (health.problem == ServiceProblem::kNone ||
        (has_recovered(doc, health) && order.pins.contains(doc.name)))
      continue;
    pulled.ailing.insert(doc.name);
    if (order.backup != UpdateOrder::Backup::kNeedless)
      turn.operation.add_note("warning: " + doc.name + " is failing already, so it is not watched");
  }
  return judge_pull(turn);
}

Next advance(const StartNew& /*step*/, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (auto next = retry_edit(turn)) return std::move(*next);
  // A job runs as soon as it has its image, and the others wait for that run.
  for (const bool jobs : {false, true})
    for (const ServiceEntry* service : services_of(turn))
      if (is_job(service->doc.spec) == jobs && lacks_new_image(order, service->doc))
        return with_new_image(order, *service);
  if (auto next = start_next(turn)) return std::move(*next);
  for (const ServiceEntry* service : services_of(turn))
    if (!is_stopped(service->doc.spec))
      order.generations[service->doc.name] = service->doc.generation;
  // After an interruption it may have run for long.
  if (!was_disturbed(turn)) order.started = turn.view.now.wall;
  return Done{};
}

Next advance(const StartAgain& /*step*/, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (auto next = retry_edit(turn)) return std::move(*next);
  if (auto next = start_next(turn)) return std::move(*next);
  order.generations.clear();
  if (order.migrated)
    turn.operation.add_note(
        "warning: a deploy follows the tags, so it would start the new images again. Name a "
        "version that works in the Compose file first");
  return Done{};
}

Next advance(const Roll& /*step*/, Turn& turn) {
  using enum Operation::State;
  UpdateOrder& order = turn.operation.update;
  Memory& memory = turn.memory;
  if (order.point == 0) {
    order.point = (order.started = turn.view.now.wall).ms;
    // These have nothing to do with each other, so one bad image holds up no other.
    std::erase_if(order.pins, [&](const auto& one) {
      return !order.retries && order.rejected.contains(image_id(one.second));
    });
    std::erase_if(order.rejected, [&](const std::string& id) {
      return std::ranges::count(order.pulled.newer | std::views::values, id) == 0;
    });
  }
  if (turn.answer && *turn.answer) {
    const ServiceEntry* edited = turn.project.service(memory.subject);
    order.generations[memory.subject] = edited == nullptr ? 0 : edited->doc.generation;
    memory.entered = turn.view.now.mono;
  }
  if (auto next = retry_edit(turn)) return std::move(*next);
  for (const ServiceHealth& health : health_of(turn)) {
    const ServiceEntry& service = *turn.project.service(health.name);
    if (!order.pins.contains(health.name)) continue;
    const bool is_old = lacks_new_image(order, service.doc);
    if (is_old && !order.generations.contains(health.name)) {
      memory.subject = health.name;
      order.rejected.insert(image_id(order.pins.at(health.name)));
      return with_new_image(order, service);
    }
    const std::string why = health.name + " is " + std::string(to_string(health.state)) +
                            (health.reason.empty() ? "" : ": " + health.reason);
    const bool is_up = health.state >= ServiceState::kStopped ||
                       (health.state == ServiceState::kUp && !is_job(service.doc.spec));
    const auto rollout = update_report(service, turn.view.tasks, turn.view.now.wall);
    if (!is_up && !(rollout && rollout->state.ends_with("paused")) &&
        !turn.overdue(turn.operation.patience))
      return Wait{why};
    if (!is_up || is_old)
      return Fail{why, is_up && service.doc.rolled_back ? kUndone : kInterrupted};
    turn.operation.add_note(health.name + " has its new image.");
  }
  return Done{};
}

}  // namespace kith::op
