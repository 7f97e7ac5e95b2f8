#include "engine/docker/docker_host.h"

#include <algorithm>
#include <charconv>

#include "base/json.h"
#include "engine/docker/docker_execs.h"
#include "engine/docker/docker_task.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr Duration kWatchInterval = std::chrono::milliseconds(500);
constexpr size_t kMaxAnswer = 64u << 20;

int32_t exit_code_of(const std::string& digits) {
  int32_t code = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), code);
  return code;
}

/// `[{"NamedResourceSpec":{"Kind":"gpu","Value":"UUID1"}}, {"DiscreteResourceSpec":...}]`
GenericResources generic_of(const Json& info) {
  GenericResources out;
  const auto all = info.find("GenericResources");
  if (all == info.end() || !all->is_array()) return out;
  for (const Json& one : *all) {
    if (!one.is_object()) continue;
    for (const auto& [type, spec] : one.items()) {
      if (!spec.is_object()) continue;
      const bool named = type == "NamedResourceSpec";
      out.push_back(text_at(spec, "Kind") + "=" +
                    (named ? text_at(spec, "Value") : std::to_string(count_at(spec, "Value"))));
    }
  }
  return out;
}

bool has_security_option(const Json& info, const char* option) {
  const auto all = info.find("SecurityOptions");
  return all != info.end() && all->is_array() &&
         std::ranges::find(*all, Json(option)) != all->end();
}

ImageStore image_store_of(const Json& info) {
  ImageStore out{text_at(info, "DockerRootDir")};
  for (const Json& row : at(info, "DriverStatus"))
    if (row == Json::array({"driver-type", "io.containerd.snapshotter.v1"})) out.containerd = true;
  out.containerd_socket = text_at(at(info, "Containerd"), "Address");
  return out;
}

FileAccess file_access_of(const Json& info) {
  FileAccess out;
  out.selinux = has_security_option(info, "name=selinux");
  if (!has_security_option(info, "name=userns") || has_security_option(info, "name=rootless"))
    return out;
  // With userns-remap, the engine's data directory ends in `/<uid>.<gid>` of the remapped root.
  const std::string dir = text_at(info, "DockerRootDir");
  const char* const end = dir.data() + dir.size();
  const char* const dot = std::from_chars(dir.data() + (dir.rfind('/') + 1), end, out.root_uid).ptr;
  if (dot != end) std::from_chars(dot + 1, end, out.root_gid);
  return out;
}

}  // namespace

DockerHost::DockerHost(Loop& loop, std::string socket, OnEvent on_event,
                       const DockerPatience& patience)
    : loop_(loop),
      client_(loop, StreamAddress::local(std::move(socket))),
      patience_(patience),
      on_event_(std::move(on_event)),
      pause_(patience.first_pause),
      retry_(loop, [this] { reach(); }),
      watch_(loop, [this] { watch_processes(); }),
      pulse_(loop, [this] { check_pulse(); }),
      restock_(loop, [this] { restock(); }),
      images_({loop, client_, {}, {patience.answer, patience.pull_silence}}),
      second_look_(loop, [this] { list(); }),
      links_(loop, requester(), patience.volume_retry),
      remover_(
          loop, requester(),
          [this](const RemoveVolumes& removal) { return release_volumes(removal); },
          patience.volume_retry),
      log_rotation_(requester(), [this] { start_waiting(); }),
      execs_(std::make_unique<DockerExecs>(
          loop, client_, api_, requester(), [this](ExecNews news) { tell(std::move(news)); },
          std::bind_front(&DockerHost::guard_run, this))) {}

DockerHost::~DockerHost() {
  *here_ = false;
}

void DockerHost::start() {
  reach();
}

void DockerHost::tell(HostEvent event) {
  loop_.post([this, here = here_, event = std::move(event)] {
    if (*here) on_event_(event);
  });
}

HttpCall DockerHost::ask(std::string method, std::string path, std::string body, Duration timeout,
                         Answer answer) {
  HttpRequest request;
  request.method = std::move(method);
  // The ping tells the version, so it carries none.
  request.target = path == "/_ping" ? path : api_.path_prefix() + path;
  request.headers.add("Host", "docker");
  if (!body.empty()) request.headers.add("Content-Type", "application/json");
  request.body = std::move(body);
  HttpLimits limits;
  limits.timeout = timeout;
  limits.max_body = kMaxAnswer;
  return client_.request(std::move(request), limits, std::move(answer));
}

EngineRequest DockerHost::requester() {
  return [this](std::string method, std::string path, std::string body, Answer answer) {
    return ask(std::move(method), std::move(path), std::move(body), patience_.answer,
               std::move(answer));
  };
}

// --- Reaching the engine -----------------------------------------------------------------------

void DockerHost::reach() {
  probe_ = ask("GET", "/_ping", "", patience_.reach, [this](Result<HttpResponse> answer) {
    if (!answer) return lost(answer.error().message);
    if (answer->status != 200) return lost("/_ping: " + engine_words(*answer));
    const ApiVersion newest = ApiVersion::parse(answer->headers.get("Api-Version"));
    api_ = request_version(newest);
    ask_info(newest);
  });
}

void DockerHost::ask_info(ApiVersion newest) {
  probe_ = ask("GET", "/info", "", patience_.reach, [this, newest](Result<HttpResponse> info) {
    if (!info) return lost(info.error().message);
    // The engine answers 400 below its minimum version, which the ping does not report.
    if (info->status == 400 && api_ < std::min(newest, kNewestApi)) {
      ++api_.number;
      return ask_info(newest);
    }
    if (info->status != 200) return lost("/info: " + engine_words(*info));
    take_info(info->body);
  });
}

void DockerHost::take_info(const std::string& body) {
  const Json info = parse_sorted(body);
  if (!info.is_object()) return lost("/info: no JSON");
  EngineUp up;
  up.info.up = true;
  up.info.version = text_at(info, "ServerVersion");
  up.info.api_version = api_.text();
  up.info.os = text_at(info, "OSType");
  up.info.architecture = text_at(info, "Architecture");
  if (const auto labels = info.find("Labels"); labels != info.end() && labels->is_array()) {
    for (const Json& label : *labels) {
      if (!label.is_string()) continue;
      const std::string text = label.get<std::string>();
      const size_t equals = text.find('=');
      up.info.labels[text.substr(0, equals)] =
          equals == std::string::npos ? "" : text.substr(equals + 1);
    }
  }
  up.nano_cpus = count_at(info, "NCPU") * 1'000'000'000;
  up.memory_bytes = count_at(info, "MemTotal");
  up.generic = generic_ = generic_of(info);
  up.name = text_at(info, "Name");
  up.root_dir = text_at(info, "DockerRootDir");
  up.apart = text_at(info, "OperatingSystem") == "Docker Desktop" ||
             has_security_option(info, "name=rootless");
  up.swarm_manager = at(at(info, "Swarm"), "ControlAvailable") == true;
  file_access_ = file_access_of(info);
  up.info.selinux = file_access_.selinux;
  images_.engines().prefix = api_.path_prefix();
  images_.set_store(image_store_of(info));
  log_rotation_.learn(text_at(info, "LoggingDriver"));
  ask_architecture(std::move(up));
}

// /info names the kernel's. A 32-bit Docker on a 64-bit kernel, as in Raspberry Pi OS, pulls 32-bit
// images. The names stay those of `uname -m`, which pins store and other agents compare.
void DockerHost::ask_architecture(EngineUp up) {
  const auto answered = [this, up = std::move(up)](const Result<HttpResponse>& version) mutable {
    if (!version) return lost(version.error().message);
    if (version->status >= 500) return lost("/version: " + engine_words(*version));
    const std::string docker = text_at(parse_sorted(version->body), "Arch");
    std::string& machine = up.info.architecture;
    if (docker == "arm" && machine == "aarch64") machine = "armv7l";
    if (docker == "386" && machine == "x86_64") machine = "i686";
    platform_ = platform_text(up.info.os, machine);
    follow_events(std::move(up));
  };
  probe_ = ask("GET", "/version", "", patience_.reach, answered);
}

void DockerHost::follow_events(EngineUp up) {
  HttpRequest request;
  const std::string filters =
      R"({"type":["container"],"event":["start","kill","die","oom","destroy","health_status","unpause"],"label":[")" +
      std::string(kTaskLabel) + R"("]})";
  request.target = api_.path_prefix() + "/events?filters=" + percent_encode(filters);
  request.headers.add("Host", "docker");
  HttpLimits limits;
  limits.timeout = patience_.reach;
  event_buffer_.clear();
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [this, up = std::move(up)](const HttpResponseHead& head) {
    if (head.status != 200) return;  // on_end follows
    come_up(up);
  };
  callbacks.on_data = [this](ByteView data) {
    event_buffer_ += as_text(data);
    size_t from = 0;
    for (size_t end; (end = event_buffer_.find('\n', from)) != std::string::npos; from = end + 1)
      event_line(std::string_view(event_buffer_).substr(from, end - from));
    event_buffer_.erase(0, from);
    if (event_buffer_.size() > kMaxEventLine) event_buffer_.clear();
  };
  callbacks.on_end = [this](const Status& status) {
    const std::string why = status ? "its event stream ended" : status.error().message;
    if (!up_) return lost(why);
    // Most often it restarts: ask at once, and say that it is down only if it does not answer.
    up_ = false;
    down_reason_ = one_line(why);
    stop_pulse();
    retry_.start(Duration::zero());
  };
  events_ = client_.stream(std::move(request), limits, std::move(callbacks));
}

void DockerHost::come_up(const EngineUp& up) {
  up_ = true;
  watch_.stop();
  pulse_.start(patience_.pulse_interval);
  tell(up);
  resume_stops();
}

void DockerHost::stop_pulse() {
  pulse_.stop();
  pulse_call_.cancel();
}

// A frozen engine closes nothing: its event stream is just silent.
void DockerHost::check_pulse() {
  const Instant failed_at = read_now().mono - patience_.pulse_interval / 2;
  pulse_call_ = ask("GET", "/_ping", "", patience_.pulse,
                    [this, failed_at](const Result<HttpResponse>& answer) {
                      if (answer) return pulse_.start(patience_.pulse_interval);
                      unnoticed_ = read_now().mono - failed_at;
                      lost(answer.error().message);
                    });
}

void DockerHost::lost(const std::string& reason) {
  up_ = false;
  down_reason_ = one_line(reason);
  events_.cancel();
  listing_.reset();
  stop_pulse();
  retry_.start(pause_);
  pause_ = std::min<Duration>(pause_ * 2, patience_.longest_pause);
  if (watch_.active()) return;
  alive_.assign(1, "");  // so that the first look tells
  watch_.start_repeating(kWatchInterval);
  watch_processes();
}

void DockerHost::watch_processes() {
  std::vector<std::string> alive;
  for (const auto& [id, task] : tasks_)
    if ((task->pid != 0 && process_start_time(task->pid) == task->process_start) ||
        (leased(*task) && !shut(*task)))
      alive.push_back(id);
  if (alive == alive_) return;
  alive_ = alive;
  tell(EngineDown{down_reason_, std::move(alive), std::exchange(unnoticed_, {})});
}

// --- Events ------------------------------------------------------------------------------------

void DockerHost::event_line(std::string_view line) {
  const Json event = parse_sorted(line);
  if (!event.is_object()) return;
  const auto actor = event.find("Actor");
  if (actor == event.end() || !actor->is_object()) return;
  const auto attributes = actor->find("Attributes");
  if (attributes == actor->end() || !attributes->is_object()) return;
  const std::string id = text_at(*attributes, kTaskLabel.data());
  const std::string container = text_at(*actor, "ID");
  const std::string action = text_at(event, "Action");
  if (listing_ && action == "die")
    listing_->ended[container] = exit_code_of(text_at(*attributes, "exitCode"));
  if (listing_ && action == "destroy") listing_->removed.insert(container);
  constexpr std::string_view kHealthStatus = "health_status: ";
  Health health = Health::kNone;
  if (action.starts_with(kHealthStatus)) {
    health = action.ends_with(" healthy") ? Health::kHealthy : Health::kUnhealthy;
    if (listing_) listing_->health[container] = health;
  }
  const auto at = tasks_.find(id);
  if (at == tasks_.end()) return;
  Task& task = *at->second;
  if (container != task.container) return;  // one before it
  if (action == "oom") {
    task.out_of_memory = true;
  } else if (action == "kill") {
    task.signalled = true;
  } else if (action == "die") {
    const int32_t exit_code = exit_code_of(text_at(*attributes, "exitCode"));
    if (task.signalled && task.phase == Task::Phase::kRunning && leased(task))
      return await_restart(task, exit_code);
    on_end_of(task, exit_code);
  } else if (health != Health::kNone) {
    task.health = health;
    task.early_check.reset();
    if (task.phase == Task::Phase::kStarting || task.phase == Task::Phase::kRunning)
      tell(TaskHealth{id, health});
  } else if (action == "destroy" &&
             (task.phase == Task::Phase::kRunning || task.phase == Task::Phase::kKnown)) {
    if (!unguard(id)) return look_again();
    link_volumes(task);
    gone(id);
  } else if (action == "start" && task.phase == Task::Phase::kKnown) {
    look_again();  // somebody started by hand what had ended
  } else if (action == "unpause") {
    look_again();  // see ContainerInfo::health_inferred
  }
}

void DockerHost::on_end_of(Task& task, int32_t exit_code) {
  task.exit_code = exit_code;
  task.finished_ms = read_now().wall.ms;
  task.ended_in_early_check = task.early_check && !task.early_check->passed();
  task.early_check.reset();
  task.pid = 0;
  task.generic.clear();
  if (task.phase == Task::Phase::kStarting) {
    task.exited_early = true;
  } else if (task.phase == Task::Phase::kRunning) {
    std::string why = why_ended(task);
    if (!unguard(task.id)) return look_again();
    files_.remove(task.id);  // its container may be kept
    task.phase = Task::Phase::kKnown;
    link_volumes(task);
    tell(TaskExited{task.id, task.exit_code, task.out_of_memory, std::move(why),
                    std::exchange(task.signalled, false)});
  }
}

// --- Commands ----------------------------------------------------------------------------------

// A container's name is all that can be changed of it. If this fails, the task runs once more after
// the agent's next start.
void DockerHost::mark(const MarkCompleted& completed) {
  const auto at = tasks_.find(completed.task_id);
  if (at == tasks_.end() || at->second->phase != Task::Phase::kKnown) return;
  Task& task = *at->second;
  const std::string name = completed.slot.text() + std::string(kCompletedMark) + task.id;
  task.call = ask("POST", "/containers/" + task.container + "/rename?name=" + percent_encode(name),
                  "", patience_.answer, [](const Result<HttpResponse>&) {});
}

void DockerHost::set_paused(const PauseTask& command) {
  const auto at = tasks_.find(command.task_id);
  if (at == tasks_.end() || at->second->phase != Task::Phase::kRunning) return;
  Task& task = *at->second;
  task.pausing =
      ask("POST", "/containers/" + task.container + (command.paused ? "/pause" : "/unpause"), "",
          patience_.answer, [](const Result<HttpResponse>&) {});
}

void DockerHost::halt(const HaltTask& command) {
  const auto at = tasks_.find(command.task_id);
  if (at == tasks_.end() || at->second->phase != Task::Phase::kRunning) return;
  Task& task = *at->second;
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(command.grace).count();
  task.call = ask("POST", "/containers/" + task.container + "/stop?t=" + std::to_string(seconds),
                  "", command.grace + patience_.stop_slack, [](const Result<HttpResponse>&) {});
}

void DockerHost::run(HostCommand command) {
  if (auto* start = std::get_if<StartTask>(&command)) {
    Task& task = task_of(start->task_id);
    begin(task, std::move(*start));
  } else if (auto* image = std::get_if<PrepareImage>(&command)) {
    prepare_image(std::move(*image));
  } else if (const auto* stopping = std::get_if<StopTask>(&command)) {
    task_of(stopping->task_id).keeps_container = stopping->keeps_container;
    stop(task_of(stopping->task_id), stopping->grace);
  } else if (const auto* ended = std::get_if<RemoveTask>(&command)) {
    task_of(ended->task_id).keeps_container = false;
    stop(task_of(ended->task_id), Duration::zero());
  } else if (const auto* kept = std::get_if<KeepTask>(&command)) {
    keep(*kept);
  } else if (const auto* completed = std::get_if<MarkCompleted>(&command)) {
    mark(*completed);
  } else if (const auto* removal = std::get_if<RemoveVolumes>(&command)) {
    remover_.add(*removal);
  } else if (const auto* retained = std::get_if<KeepVolumes>(&command)) {
    remover_.cancel(retained->service_id);
  } else if (const auto* pause = std::get_if<PauseTask>(&command)) {
    set_paused(*pause);
  } else if (const auto* halted = std::get_if<HaltTask>(&command)) {
    halt(*halted);
  } else if (const auto* exec = std::get_if<CreateExec>(&command)) {
    execs_->create(*exec);
  } else if (const auto* created_exec = std::get_if<RunExec>(&command)) {
    execs_->run(*created_exec);
  } else if (const auto* limited = std::get_if<LimitRun>(&command)) {
    limit(*limited);
  } else if (std::holds_alternative<ListTasks>(command)) {
    list();
  }
}

}  // namespace kith
