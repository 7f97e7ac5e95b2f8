#include "engine/docker/docker_task.h"

#include <algorithm>
#include <fstream>
#include <sstream>

#include "base/json.h"
#include "base/text.h"
#include "engine/guard/fence.h"
#include "engine/task_data.h"
#include "io/http.h"

namespace kith {
namespace {

bool is_removed(const Result<HttpResponse>& answer) {
  return answer && (answer->status == 204 || answer->status == 404);
}

std::string container_path(const std::string& container) {
  return "/containers/" + percent_encode(container);
}

/// The engine may ignore a requested MAC address, and other hosts must send to the real one.
Attachment as_inspected(const TaskNetwork& network, const ContainerInfo& container) {
  Attachment out = network.attachment;
  const auto real =
      std::ranges::find(container.attachments, network.engine_name, &Attachment::network);
  if (real == container.attachments.end()) return out;
  out.address = real->address;
  if (real->mac != Mac{}) out.mac = real->mac;
  return out;
}

}  // namespace

uint64_t process_start_time(uint32_t pid) {
  std::ifstream in("/proc/" + std::to_string(pid) + "/stat");
  std::string stat;
  if (!std::getline(in, stat)) return 0;
  // The name in brackets may hold anything; field 3 follows the last bracket, 22 is wanted.
  const size_t bracket = stat.rfind(')');
  if (bracket == std::string::npos) return 0;
  std::istringstream fields(stat.substr(bracket + 1));
  std::string skipped;
  fields >> skipped;
  if (skipped == "Z" || skipped == "X") return 0;
  for (int i = 4; i < 22; ++i) fields >> skipped;
  uint64_t start = 0;
  fields >> start;
  return start;
}

std::string one_line(std::string text) {
  std::replace(text.begin(), text.end(), '\n', ' ');
  while (!text.empty() && text.back() == ' ') text.pop_back();
  if (text.size() <= kMaxWords) return text;
  constexpr std::string_view kMore = " ...";
  return std::string(whole_characters(text, kMaxWords - kMore.size())).append(kMore);
}

std::string engine_words(const HttpResponse& response) {
  const Json body = parse_sorted(response.body);
  if (body.is_object() && body.contains("message") && body["message"].is_string())
    return one_line(body["message"].get<std::string>());
  return "HTTP " + std::to_string(response.status);
}

DockerHost::Task& DockerHost::task_of(const std::string& id) {
  std::unique_ptr<Task>& slot = tasks_[id];
  if (!slot) {
    slot = std::make_unique<Task>(loop_, [this, id] {
      const auto at = tasks_.find(id);
      if (at != tasks_.end()) begin_stop(*at->second, at->second->grace);
    });
    slot->id = id;
  }
  return *slot;
}

void DockerHost::gone(const std::string& id) {
  const auto at = tasks_.find(id);
  if (at == tasks_.end()) return;
  if (listing_ && !at->second->container.empty()) listing_->removed.insert(at->second->container);
  tell_gone(*at->second);
  files_.remove(id);
  tasks_.erase(at);
  start_waiting();
}

void DockerHost::tell_gone(Task& task) {
  if (std::exchange(task.told_gone, true)) return;
  task.pid = 0;
  task.generic.clear();
  tell(TaskGone{task.id, task.exit_code});
}

bool DockerHost::removing() const {
  return std::any_of(tasks_.begin(), tasks_.end(),
                     [](const auto& item) { return item.second->phase == Task::Phase::kStopping; });
}

// --- Starting ----------------------------------------------------------------------------------

void DockerHost::refuse(Task& task, std::string why, bool no_room) {
  const std::string id = task.id;
  files_.remove(id);
  tasks_.erase(id);
  tell(TaskFailed{id, TaskState::kPreparing, one_line(std::move(why)), no_room});
}

void DockerHost::begin(Task& task, StartTask start) {
  if (task.phase != Task::Phase::kKnown || !task.container.empty()) return;  // begun already
  task.start = std::move(start);
  add_gate(task.start);
  task.owner = {task.start.slot.service, task.start.service_id, task.start.slot.index};
  task.term = task.start.term;
  if (!task.start.fault.empty()) {
    task.phase = Task::Phase::kStarting;
    return failed(task, TaskState::kPreparing, task.start.fault);
  }
  task.supplied_by = read_now().mono + patience_.supply;
  supply(task);
}

void DockerHost::prepare(Task& task) {
  const auto files = files_.place(task.id, task.start.files, file_access_);
  if (!files) return refuse(task, files.error().message);
  for (TaskFile& file : task.start.files) std::ranges::fill(file.data, uint8_t{0});
  task.start.files.clear();
  if (task.start.run_until != kNever) task.gate = files->back().source;
  auto spec = container_spec(task.start, *files, task.generic, api_);
  if (!spec) return refuse(task, spec.error().message);
  task.spec = std::move(*spec);
  tell_preparing(task, "preparing");
  find_image(task);
}

void DockerHost::tell_preparing(const Task& task, std::string message) {
  TaskProgress progress{
      task.id, TaskState::kPreparing, one_line(std::move(message)), {}, 0, Health::kNone, {}};
  for (const TaskNetwork& network : task.start.networks)
    progress.attachments.push_back(network.attachment);
  progress.generic = task.generic;
  tell(std::move(progress));
}

void DockerHost::wait_for_place(Task& task) {
  task.phase = Task::Phase::kWaiting;
  waiting_.push_back(task.id);
  start_waiting();
}

void DockerHost::start_waiting() {
  if (!log_rotation_.ready()) return;
  auto starting = static_cast<size_t>(std::count_if(tasks_.begin(), tasks_.end(), [](auto& item) {
    return item.second->phase == Task::Phase::kStarting && item.second->held_by.empty();
  }));
  while (starting < kMaxParallelStarts && !waiting_.empty()) {
    const auto at = tasks_.find(waiting_.front());
    waiting_.pop_front();
    if (at == tasks_.end() || at->second->phase != Task::Phase::kWaiting) continue;
    ++starting;
    at->second->phase = Task::Phase::kStarting;
    find_volumes(*at->second);
  }
}

// A create or start that was asked for is awaited even if a stop comes: the engine finishes it
// whether anybody listens or not, and what it makes afterwards would stay.
bool DockerHost::stop_instead(Task& task) {
  if (!task.stop_after_answer) return false;
  begin_stop(task, *std::exchange(task.stop_after_answer, std::nullopt));
  return true;
}

void DockerHost::create(Task& task, bool retried) {
  task.container = container_name(task.start);
  const std::string path = "/containers/create?name=" + percent_encode(task.container);
  task.call = ask("POST", path,
                  log_rotation_.applied_to(with_volumes(task.owner, task.spec.body, task.volumes)),
                  patience_.answer, [this, &task, retried](Result<HttpResponse> answer) {
                    created(task, retried, std::move(answer));
                  });
}

void DockerHost::created(Task& task, bool retried, Result<HttpResponse> answer) {
  if (answer && answer->status == 201) {
    const Json body = parse_sorted(answer->body);
    if (body.is_object() && body.contains("Id") && body["Id"].is_string())
      task.container = body["Id"].get<std::string>();
    for (const Json& warning : at(body, "Warnings"))
      task.warning += (task.warning.empty() ? "" : " ") + text(warning);
  }
  if (!answer) {
    looks_left_ = kLooksForLate;  // it may be made yet, when nobody waits for it any more
    look_again();
  }
  if (stop_instead(task)) return;
  if (!answer) return failed(task, TaskState::kPreparing, answer.error().message);
  if (answer->status == 201) return await_sole_writer(task);
  const std::string words = engine_words(*answer);
  if (answer->status == 404 && !task.image_pulled &&
      words.find("o such image") != std::string::npos)
    return image_missing(task);
  if (answer->status != 409 || retried) return failed(task, TaskState::kPreparing, words);
  // Left by a start that was cut off.
  task.call = ask("DELETE", container_path(task.container) + "?force=1", "", patience_.answer,
                  [this, &task](const Result<HttpResponse>&) {
                    if (!stop_instead(task)) create(task, true);
                  });
}

/// To its networks but the first, which it was made on.
void DockerHost::connect(Task& task, size_t number) {
  if (number >= task.spec.connects.size())
    return task.start.run_until == kNever ? start_container(task) : start_guarded(task);
  const NetworkConnect& to = task.spec.connects[number];
  const std::string body =
      R"({"Container":")" + task.container + R"(","EndpointConfig":)" + to.endpoint + "}";
  task.call = ask("POST", "/networks/" + percent_encode(to.network) + "/connect", body,
                  patience_.answer, [this, &task, number](Result<HttpResponse> answer) {
                    if (stop_instead(task)) return;
                    if (!answer) return failed(task, TaskState::kPreparing, answer.error().message);
                    if (answer->status != 200)
                      return failed(task, TaskState::kPreparing, engine_words(*answer));
                    connect(task, number + 1);
                  });
}

void DockerHost::start_container(Task& task) {
  guard_run(task.id, task.container, 0);
  tell(TaskProgress{
      task.id, TaskState::kStarting, "starting", task.container, 0, Health::kNone, {}});
  if (task.spec.one_off) return await_client(task, read_now().mono + patience_.start);
  task.call = ask("POST", container_path(task.container) + "/start", "", patience_.start,
                  [this, &task](Result<HttpResponse> answer) {
                    if (stop_instead(task)) return;
                    if (!answer) return failed(task, TaskState::kStarting, answer.error().message);
                    if (answer->status != 204 && answer->status != 304)
                      return failed(task, TaskState::kStarting, engine_words(*answer));
                    inspect(task);
                  });
}

void DockerHost::inspect(Task& task) {
  task.call = ask("GET", container_path(task.container) + "/json", "", patience_.answer,
                  [this, &task](Result<HttpResponse> answer) {
                    if (stop_instead(task)) return;
                    if (!answer) return failed(task, TaskState::kStarting, answer.error().message);
                    if (answer->status != 200)
                      return failed(task, TaskState::kStarting, engine_words(*answer));
                    started(task, answer->body);
                  });
}

void DockerHost::started(Task& task, const std::string& inspected) {
  task.phase = Task::Phase::kRunning;
  TaskProgress progress{task.id, TaskState::kRunning, "started", task.container,
                        0,       Health::kNone,       {}};
  if (auto info = container_info(inspected)) {
    info->health = task.health.value_or(info->health);
    task.volumes = info->volumes;
    progress.pid = info->pid;
    progress.health = info->health;
    progress.ports = info->ports;
    for (const TaskNetwork& network : task.start.networks)
      progress.attachments.push_back(as_inspected(network, *info));
    task.pid = info->pid;
    task.process_start = process_start_time(info->pid);
    if (guard_ != nullptr) guard_->found(task.id, info->pid);
    if (listing_) {
      listing_->started.insert(info->container_id);
      listing_->found.insert_or_assign(info->container_id, std::move(*info));
    }
  }
  progress.warning = one_line(task.warning);
  task.has_run = true;
  link_volumes(task);
  if (progress.health == Health::kStarting)
    check_early(task, task.start.takes_over ? EarlyCheck::kShortPause : EarlyCheck::kPause);
  progress.exclusive_volumes = any_exclusive(task.volumes);
  progress.anonymous_paths = exclusive_paths(task.volumes);
  progress.anonymous_names = copyable_names(task.volumes);
  tell(std::move(progress));
  if (task.exited_early) on_end_of(task, task.exit_code);
  start_waiting();
}

void DockerHost::check_early(Task& task, Duration delay) {
  // A check that ran too early may be what ended the task before this one.
  bool harmful = false;
  for (const auto& [id, other] : tasks_) {
    if (!other->ended_in_early_check || other->owner.service_id != task.owner.service_id) continue;
    harmful = true;
    // Its container stays for its log, and only its successor does without early checks.
    if (other->owner == task.owner) other->ended_in_early_check = false;
  }
  if (harmful) return;
  task.early_check =
      std::make_unique<EarlyCheck>(loop_, requester(), task.container, delay, [this, &task] {
        tell(TaskHealth{task.id, Health::kHealthy});
      });
}

// An engine that shuts down closes its socket long before its event stream. If it does not answer,
// EngineDown is reported first, so that the failure does not count against the task.
void DockerHost::failed(Task& task, TaskState phase, std::string error) {
  task.call =
      ask("GET", "/_ping", "", patience_.pulse,
          [this, &task, phase, cause = std::move(error)](const Result<HttpResponse>& answer) {
            if (!answer) lost(answer.error().message);
            clean_up(task, phase, cause);
          });
}

// Whatever was made of it goes first: nothing of a failed start is left behind.
void DockerHost::clean_up(Task& task, TaskState phase, std::string error) {
  if (task.container.empty()) return give_up(task, phase, std::move(error), true);
  task.call = ask("DELETE", container_path(task.container) + "?force=1", "", patience_.answer,
                  [this, &task, phase, error](const Result<HttpResponse>& answer) {
                    give_up(task, phase, error, is_removed(answer) && unguard(task.id));
                  });
}

void DockerHost::give_up(Task& task, TaskState phase, std::string error, bool removed) {
  const std::string id = task.id;
  const bool stopped = task.stop_after_answer.has_value();
  // Of a leased one its end is told, when it has come: until then nobody else may start. That it
  // can't run any more is certain without its removal too, which may hang as the start did.
  const bool awaited = !removed && leased(task) && !unguard(task.id);
  const bool at_create = phase == TaskState::kPreparing && !task.container.empty();
  if (!stopped && !awaited)
    tell(TaskFailed{id, phase, one_line(std::move(error)), false, at_create});
  if (!removed) {  // what may be left of it is seen to later
    task.phase = Task::Phase::kStopping;
    retry_stop(task);
  } else if (stopped) {
    return gone(id);
  } else {
    files_.remove(id);
    tasks_.erase(id);
  }
  start_waiting();
}

// --- Ending ------------------------------------------------------------------------------------

void DockerHost::stop(Task& task, Duration grace) {
  if (task.phase == Task::Phase::kStopping) return;  // under way; TaskGone follows
  if (task.phase == Task::Phase::kStarting)
    task.stop_after_answer = grace;
  else
    begin_stop(task, grace);
}

void DockerHost::begin_stop(Task& task, Duration grace) {
  const bool ended = task.phase == Task::Phase::kKnown;
  const bool again = task.phase == Task::Phase::kStopping;
  task.phase = Task::Phase::kStopping;
  task.grace = grace;
  task.call.cancel();
  task.early_check.reset();
  task.pull.reset();
  task.image_wait.reset();
  if (!again) link_volumes(task);
  start_waiting();
  if (task.container.empty()) return unguard(task.id) ? gone(task.id) : retry_stop(task);
  // The engine cannot kill what a watchdog has frozen, and that one may be gone.
  if (const auto fence = Fence::of(task.pid, task.container); fence && fence->raised())
    (void)end_without_engine({task.id, task.container, task.gate});
  if (ended || task.told_gone) return see_ended(task);
  if (grace <= Duration::zero()) return again ? see_ended(task) : remove(task);
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(grace).count();
  task.call = ask("POST", container_path(task.container) + "/stop?t=" + std::to_string(seconds), "",
                  grace + patience_.stop_slack, [this, &task](const Result<HttpResponse>&) {
                    // Without the engine there is no killing it either.
                    if (up_)
                      see_ended(task);
                    else
                      retry_stop(task);
                  });
}

// A removal may be slow, or fail for long: what has ended is told before. The engine may say so, by
// an event or the answer to a stop, before its ports are free: an inspection waits for that.
void DockerHost::see_ended(Task& task) {
  if (task.told_gone) return remove(task);
  task.call = ask("GET", container_path(task.container) + "/json", "", patience_.inspect,
                  [this, &task](const Result<HttpResponse>& answer) {
                    if (answer && answer->status == 200) {
                      const auto info = container_info(answer->body);
                      const bool ended = info && info->status == ContainerStatus::kExited;
                      if (ended) task.exit_code = info->exit_code;
                      if (ended && unguard(task.id)) {
                        tell_gone(task);
                        if (task.keeps_container) return keep_ended(task);
                      }
                    }
                    remove(task);
                  });
}

// From here on it is like a container that has exited by itself.
void DockerHost::keep_ended(Task& task) {
  task.phase = Task::Phase::kKnown;
  task.told_gone = false;
  task.finished_ms = read_now().wall.ms;
  if (listing_) listing_->ended[task.container] = task.exit_code;
  files_.remove(task.id);
}

// Its anonymous volumes stay: they belong to the slot.
void DockerHost::remove(Task& task) {
  // Until a link is stored, only the container shows whose volume it is.
  if (task.told_gone && links_.unsaved(task.owner)) return retry_stop(task);
  task.call = ask("DELETE", container_path(task.container) + "?force=1", "", patience_.answer,
                  [this, &task](const Result<HttpResponse>& answer) {
                    if (is_removed(answer) && unguard(task.id)) return gone(task.id);
                    // Its removal may hang for ever; nothing of it needs a grace any more.
                    const bool over = task.grace <= Duration::zero() && leased(task);
                    if (over && !task.told_gone && unguard(task.id)) tell_gone(task);
                    retry_stop(task);
                  });
}

// Until the engine does it; while there is none, its return is awaited.
void DockerHost::retry_stop(Task& task) {
  task.retry_pause = std::clamp<Duration>(task.retry_pause * 2, patience_.first_stop_retry,
                                          patience_.longest_stop_retry);
  if (up_) task.retry.start(task.retry_pause);
}

void DockerHost::resume_stops() {
  for (const auto& [id, task] : tasks_) {
    if (task->phase != Task::Phase::kStopping || task->retry_pause == Duration{}) continue;
    task->retry_pause = {};
    task->retry.start(Duration::zero());
  }
}

}  // namespace kith
