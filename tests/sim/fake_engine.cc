#include "fake_engine.h"

#include <algorithm>
#include <utility>

#include "state/service_spec.h"

namespace kith::sim {
namespace {

constexpr Duration kBadRun = std::chrono::seconds(1);
constexpr Duration kShortestJob = std::chrono::seconds(1);
constexpr Duration kJobSpread = std::chrono::seconds(4);
/// After which DockerHost takes a silent engine for lost.
constexpr Duration kSilence = std::chrono::seconds(18);
constexpr const char* kGateMissing = "bind source path does not exist";
/// Of a container for which all that was begun is void.
constexpr uint64_t kNoStep = 0;

}  // namespace

FakeEngine::FakeEngine(EventQueue& queue, Rng rng, std::function<void()> changed,
                       std::function<void(const ContainerInfo&)> stopping)
    : queue_(&queue), rng_(rng), changed_(std::move(changed)), stopping_(std::move(stopping)) {}

void FakeEngine::changed() {
  ++changes_;
  changed_();
}

Duration FakeEngine::between(Duration least, Duration spread) {
  return least +
         Duration(static_cast<int64_t>(rng_.below(static_cast<uint64_t>(spread.count()) + 1)));
}

void FakeEngine::tell(HostEvent event) {
  if (!listener_ || !up_) return;
  queue_->after(std::chrono::milliseconds(1),
                [this, attachment = attachment_, event = std::move(event)]() mutable {
                  awake([this, attachment, event = std::move(event)] {
                    if (attachment == attachment_ && listener_) listener_(event);
                  });
                });
}

void FakeEngine::announce() {
  EngineUp up;
  up.info.up = true;
  up.info.version = "24.0.0";
  up.info.api_version = "1.43";
  up.info.os = "linux";
  up.info.architecture = "x86_64";
  up.nano_cpus = 4'000'000'000;
  up.memory_bytes = int64_t{8} << 30;
  up.generic = generic_;
  tell(up);
}

void FakeEngine::attach(Listener listener) {
  listener_ = std::move(listener);
  ++attachment_;
  queue_->after(between(std::chrono::milliseconds(5), std::chrono::milliseconds(40)),
                [this, attachment = attachment_] {
                  awake([this, attachment] {
                    if (attachment == attachment_ && up_) announce();
                  });
                });
}

void FakeEngine::detach() {
  listener_ = nullptr;
  ++attachment_;
  for (auto at = containers_.begin(); at != containers_.end();) {
    Container& container = at->second;
    if (container.info.slot.service == unit_service) container.stopping = false;
    if (container.info.status == ContainerStatus::kCreated && !container.stopping) {
      if (frozen_ && container.created) {  // it was asked to start it, and will
        ++at;
        continue;
      }
      // The requests that were not sent yet never will be.
      const bool under_way = std::exchange(container.step, kNoStep) != kNoStep;
      if (!container.created) {
        at = containers_.erase(at);
        continue;
      }
      if (under_way && rng_.chance(1, 2)) run_now(container);
    }
    ++at;
  }
  changed();
}

/// What `kith guard` does, whatever becomes of agent and engine.
void FakeEngine::guard(const Container& container) {
  const Instant until = container.info.run_until;
  if (until == kNever) return;
  const std::string id = container.info.task_id;
  const Duration left = std::max<Duration>(when_(until) - queue_->now(), Duration{});
  queue_->after(left, [this, id, until] {
    const auto at = containers_.find(id);
    if (at != containers_.end() && at->second.info.run_until == until) fence(id);  // not renewed
  });
}

void FakeEngine::fence(const std::string& task_id) {
  Container& container = containers_.at(task_id);
  if (container.info.status == ContainerStatus::kRunning) {
    if (!container.info.freezes || old_guard_) return exit(task_id, 137);
    container.fenced = true;
    ++fences_;
    return changed();
  }
  if (container.info.status != ContainerStatus::kCreated) return;
  container.shut = true;
  if (frozen_) return;
  containers_.erase(task_id);
  tell(TaskFailed{task_id, TaskState::kStarting, kGateMissing});
  changed();
}

void FakeEngine::keep(const KeepTask& command) {
  const auto at = containers_.find(command.task_id);
  if (at == containers_.end()) return;
  Container& container = at->second;
  if (container.info.run_until == kNever) {
    // Only a unit's gate is there without a lease. What runs is guarded without one.
    if (&container != unit_task() &&
        (container.info.status != ContainerStatus::kRunning || command.run_until == Instant::min()))
      return;
    container.info.run_until = Instant::min();
  }
  container.info.freezes = command.freezes;
  if (command.run_until == Instant::min()) {
    queue_->after(Duration{}, [this, id = command.task_id] {
      if (containers_.contains(id)) fence(id);
    });
  } else if (command.run_until > container.info.run_until) {
    container.info.run_until = command.run_until;
    guard(container);
    if (when_(command.run_until) > queue_->now() && std::exchange(container.fenced, false))
      ++changes_;
  }
}

void FakeEngine::lose_guard() {
  for (auto& [id, container] : containers_) container.guard_found = false;
}

void FakeEngine::run(const HostCommand& command) {
  if (const auto* kept = std::get_if<KeepTask>(&command)) return keep(*kept);
  if (const auto* limit = std::get_if<LimitRun>(&command)) return limit_run(*limit);
  const bool for_volumes = std::holds_alternative<RemoveVolumes>(command) ||
                           std::holds_alternative<KeepVolumes>(command);
  if (!up_ || for_volumes) return;
  queue_->after(pace_.answer, [this, attachment = attachment_, command] {
    awake([this, attachment, command] {
      if (attachment != attachment_ || !up_) return;
      if (const auto* begin = std::get_if<StartTask>(&command)) start(*begin);
      if (const auto* image = std::get_if<PrepareImage>(&command)) prepare(*image);
      if (const auto* end = std::get_if<StopTask>(&command)) stop(*end);
      if (const auto* rest = std::get_if<RemoveTask>(&command)) remove(rest->task_id);
      if (const auto* halt = std::get_if<HaltTask>(&command)) exit(halt->task_id, 0);
      if (const auto* exec = std::get_if<CreateExec>(&command)) create_exec(*exec);
      if (const auto* exec = std::get_if<RunExec>(&command)) run_exec(*exec);
      if (std::holds_alternative<ListTasks>(command)) list();
      if (const auto* probe = std::get_if<ProbeStorage>(&command))
        tell(StorageFound{probe->id, storage_.answer(probe->question)});
    });
  });
}

// --- The task of a unit ------------------------------------------------------------------------

const FakeEngine::Container* FakeEngine::unit_task() const {
  for (const auto& [id, container] : containers_)
    if (container.info.slot.service == unit_service) return &container;
  return nullptr;
}

void FakeEngine::open(const std::string& task_id) {
  Container& task = containers_.at(task_id);
  task.created = true;
  run_now(task);
}

void FakeEngine::announce(const std::string& task_id) {
  tell(TaskProgress{task_id, TaskState::kRunning, "started", {}, 0, {}, {}});
}

void FakeEngine::end(const std::string& task_id, const std::string& error) {
  tell(error.empty() ? HostEvent(TaskGone{task_id, 0})
                     : HostEvent(TaskFailed{task_id, TaskState::kStarting, error}));
  drop_unit_task();
  changed();
}

void FakeEngine::drop_unit_task() {
  std::erase_if(containers_,
                [&](const auto& one) { return one.second.info.slot.service == unit_service; });
}

// --- Hanging -----------------------------------------------------------------------------------

void FakeEngine::awake(std::function<void()> action) {
  if (frozen_)
    held_.push_back(std::move(action));
  else
    action();
}

void FakeEngine::freeze() {
  frozen_ = true;
  queue_->after(kSilence, [this, freeze = ++freezes_] {
    if (frozen_ && freeze == freezes_) lost();
  });
}

/// As DockerHost does: it tells what still runs, and shuts the gates of what does not yet.
void FakeEngine::lost() {
  if (!listener_) return;
  lost_ = true;
  ++attachment_;
  EngineDown down{"no answer", {}};
  for (auto& [id, container] : containers_) {
    if (container.info.status == ContainerStatus::kRunning) down.running.push_back(id);
    if (container.info.status == ContainerStatus::kCreated && container.info.run_until != kNever)
      container.shut = true;
  }
  listener_(down);
}

void FakeEngine::thaw() {
  frozen_ = false;
  for (const auto& action : std::exchange(held_, {})) action();
  if (std::exchange(lost_, false)) announce();
}

// --- Containers --------------------------------------------------------------------------------

void FakeEngine::later(const std::string& task_id, Duration wait,
                       std::function<void(Container&)> action) {
  const auto at = containers_.find(task_id);
  if (at == containers_.end()) return;
  at->second.step = next_step_++;
  queue_->after(wait, [this, task_id, step = at->second.step, action = std::move(action)] {
    awake([this, task_id, step, action] {
      const auto found = containers_.find(task_id);
      if (found == containers_.end() || found->second.step != step) return;
      action(found->second);
    });
  });
}

void FakeEngine::run_now(Container& container) {
  container.info.status = ContainerStatus::kRunning;
  container.info.pid = static_cast<uint32_t>(1000 + next_step_);
  container.info.started =
      WallTime{queue_->now().time_since_epoch() / std::chrono::milliseconds(1)};
  ++starts_;
  storage_.use(container.info, container.writes);
  changed();
  if (began) began(container.info, false);
  if (container.info.image.starts_with("once"))
    later(container.info.task_id, between(kShortestJob, kJobSpread),
          [this, id = container.info.task_id](Container&) { exit(id, 0); });
}

void FakeEngine::start(const StartTask& command) {
  if (containers_.contains(command.task_id)) return;
  if (command.slot.service == unit_service && unit_task() != nullptr)
    return tell(
        TaskFailed{command.task_id, TaskState::kStarting, "its containers are still stopping"});
  const auto spec = parse_service_spec(command.spec_json);
  GenericStock stock{generic_, {}};
  for (const auto& [id, other] : containers_)
    if (other.info.status != ContainerStatus::kExited)
      for (const std::string& one : other.info.generic) stock.held.push_back(one);
  const auto given = hand_out(spec ? spec->reservations.generic : GenericCounts{}, stock);
  TaskProgress preparing{command.task_id, TaskState::kPreparing, "preparing", {}, 0, {}, {}};
  for (const TaskNetwork& network : command.networks)
    preparing.attachments.push_back(network.attachment);
  tell(preparing);
  if (!command.fault.empty())
    return tell(TaskFailed{command.task_id, TaskState::kPreparing, command.fault});
  if (!given)
    return tell(TaskFailed{command.task_id, TaskState::kPreparing, given.error().message, true});
  if (const std::string refusal = spec ? storage_.refusal(*spec) : ""; !refusal.empty())
    return tell(TaskFailed{command.task_id, TaskState::kPreparing, refusal});
  const std::string image = spec ? spec->image : "unreadable";
  Container& made = containers_[command.task_id];
  made.info.container_id = "c" + std::to_string(next_id_++);
  made.info.task_id = command.task_id;
  made.info.slot = command.slot;
  made.info.service_id = command.service_id;
  made.info.generation = command.generation;
  made.info.term = command.term;
  made.info.moved = command.moved;
  made.info.image = image;
  made.info.run_until = command.run_until;
  made.info.freezes = command.freezes;
  made.info.generic = *given;
  made.partners = command.partners;
  if (spec) made.writes = FakeStorage::written_by(*spec);
  if (image.starts_with("volume")) {  // it has a VOLUME
    const std::string name = command.service_id + "." + std::to_string(command.slot.index);
    made.info.volumes.push_back({"/v", name, name, true, image != "volume-uncopyable"});
    const StorageItem volume{StorageItem::Kind::kVolume, name};
    if (image != "volume-idle")
      made.writes.push_back(volume);
    else if (storage_.presence(volume) == Presence::kMissing)
      storage_.put(volume, Presence::kEmpty);
  }
  for (const MountSpec& mount : spec ? spec->mounts : std::vector<MountSpec>{})
    if (mount.source.empty() && mount.driver_options.contains("type") &&
        mount.driver_options.at("type") == "tmpfs")
      made.info.volumes.push_back({.target = mount.target, .key = {}, .name = {}, .plain = false});
  guard(made);
  for (const TaskNetwork& network : command.networks) {
    made.info.attachments.push_back(network.attachment);
    made.info.attachments.back().network = network.engine_name;
  }
  if (command.slot.service == unit_service) return changed();
  const Duration takes = between(pace_.start_least, pace_.start_spread);
  if (image.starts_with("missing")) {
    later(command.task_id, takes, [this, id = command.task_id, image](Container&) {
      containers_.erase(id);
      tell(TaskFailed{id, TaskState::kPreparing, "No such image: " + image});
    });
    return;
  }
  later(command.task_id, takes / 2, [this, rest = takes / 2](Container& container) {
    container.created = true;
    container.info.created =
        WallTime{queue_->now().time_since_epoch() / std::chrono::milliseconds(1)};
    tell(TaskProgress{container.info.task_id,
                      TaskState::kStarting,
                      "starting",
                      container.info.container_id,
                      0,
                      {},
                      {}});
    later(container.info.task_id, rest, [this](Container& ready) {
      if (const std::string fault = ready.shut ? kGateMissing : start_fault_; !fault.empty()) {
        const std::string id = ready.info.task_id;
        containers_.erase(id);
        tell(TaskFailed{id, TaskState::kStarting, fault});
        return;
      }
      run_now(ready);
      TaskProgress started{ready.info.task_id,
                           TaskState::kRunning,
                           "started",
                           ready.info.container_id,
                           ready.info.pid,
                           {},
                           {}};
      started.exclusive_volumes = any_exclusive(ready.info.volumes);
      started.anonymous_paths = exclusive_paths(ready.info.volumes);
      started.anonymous_names = copyable_names(ready.info.volumes);
      tell(started);
      if (ready.info.image.starts_with("bad"))
        later(ready.info.task_id, kBadRun,
              [this, id = ready.info.task_id](Container&) { exit(id, 1); });
    });
  });
}

void FakeEngine::prepare(const PrepareImage& command) {
  tell(TaskProgress{command.task_id, TaskState::kPreparing, "pulling", {}, 0, {}, {}});
  const auto spec = parse_service_spec(command.spec_json);
  if (spec && spec->image.starts_with("missing"))
    return tell(
        TaskFailed{command.task_id, TaskState::kPreparing, "No such image: " + spec->image});
  tell(TaskProgress{command.task_id, TaskState::kReady, "prepared", {}, 0, {}, {}});
}

void FakeEngine::stop(const StopTask& command) {
  const auto at = containers_.find(command.task_id);
  if (at == containers_.end()) {
    tell(TaskGone{command.task_id, 0});
    return;
  }
  Container& container = at->second;
  container.stopped_by = attachment_;
  if (container.stopping) return;
  container.stopping = true;
  const bool runs = container.info.status == ContainerStatus::kRunning;
  if (runs) stopping_(container.info);
  if (container.info.slot.service == unit_service) return changed();
  const Duration takes =
      runs ? std::min(between(pace_.stop_least, pace_.stop_spread), command.grace) : pace_.answer;
  later(command.task_id, takes,
        [this, id = command.task_id, keeps = runs && command.keeps_container](Container& ended) {
          const bool awaited = ended.stopped_by == attachment_;
          if (awaited && !keeps) return remove(id);
          // Who would have removed it is gone; who has adopted it since hears of its end.
          ended.info.status = ContainerStatus::kExited;
          ended.stopping = false;
          changed();
          tell(awaited ? HostEvent(TaskGone{id, 0}) : HostEvent(TaskExited{id, 0, false, {}}));
        });
}

void FakeEngine::remove(const std::string& task_id) {
  containers_.erase(task_id);
  changed();
  tell(TaskGone{task_id, 0});
}

void FakeEngine::list() {
  Inventory inventory;
  for (const auto& [id, container] : containers_)
    if (container.created) {
      inventory.containers.push_back(container.info);
      // As DockerHost: only what has not exited has a deadline.
      if (!container.guard_found || container.info.status == ContainerStatus::kExited)
        inventory.containers.back().run_until = kNever;
    }
  tell(std::move(inventory));
}

void FakeEngine::crash() {
  frozen_ = lost_ = false;
  held_.clear();
  listener_ = nullptr;
  ++attachment_;
  up_ = true;  // it is started with the host
  lose_guard();
  drop_unit_task();
  for (auto at = containers_.begin(); at != containers_.end();) {
    Container& container = at->second;
    container.step = kNoStep;
    container.stopping = false;
    if (!container.created) {
      at = containers_.erase(at);
      continue;
    }
    if (container.info.status == ContainerStatus::kRunning) {
      container.info.status = ContainerStatus::kExited;
      container.info.exit_code = 255;
    }
    ++at;
  }
  changed();
}

void FakeEngine::copy(const FakeEngine& other, bool live) {
  storage_ = other.storage_;
  containers_ = other.containers_;
  next_id_ = std::max(next_id_, other.next_id_);
  next_step_ = std::max(next_step_, other.next_step_);
  if (!live) return crash();
  changed();
}

void FakeEngine::disown() {
  containers_.clear();
  changed();
}

void FakeEngine::stop_engine() {
  if (!up_) return;
  tell(EngineDown{"connection refused", {}});
  up_ = false;
  drop_unit_task();
  for (auto& [id, container] : containers_) {
    container.step = kNoStep;
    container.stopping = false;
    if (container.info.status == ContainerStatus::kRunning) {
      container.info.status = ContainerStatus::kExited;
      container.info.exit_code = 0;
    }
  }
  std::erase_if(containers_, [](const auto& item) { return !item.second.created; });
  changed();
}

void FakeEngine::start_engine() {
  if (up_) return;
  up_ = true;
  if (listener_) announce();
}

void FakeEngine::exit(const std::string& task_id, int32_t code) {
  const auto at = containers_.find(task_id);
  if (at == containers_.end() || at->second.info.status != ContainerStatus::kRunning) return;
  if (at->second.info.slot.service == unit_service) return end(task_id);
  at->second.info.status = ContainerStatus::kExited;
  at->second.info.exit_code = code;
  if (!at->second.stopping) tell(TaskExited{task_id, code, false, {}});
  if (lost_) lost();
  changed();
}

void FakeEngine::vanish(const std::string& task_id) {
  const auto at = containers_.find(task_id);
  if (at == containers_.end() || at->second.info.status != ContainerStatus::kRunning) return;
  if (!at->second.stopping) tell(TaskExited{task_id, 137, false, {}});
  containers_.erase(at);
  tell(TaskGone{task_id, 0});
  changed_();
}

void FakeEngine::set_health(const std::string& task_id, Health health) {
  const auto at = containers_.find(task_id);
  if (at == containers_.end() || at->second.info.status != ContainerStatus::kRunning) return;
  at->second.info.health = health;
  tell(TaskHealth{task_id, health});
}

std::vector<const ContainerInfo*> FakeEngine::running() const {
  std::vector<const ContainerInfo*> out;
  for (const auto& [id, container] : containers_)
    if (container.info.status == ContainerStatus::kRunning && !container.fenced)
      out.push_back(&container.info);
  return out;
}

}  // namespace kith::sim
