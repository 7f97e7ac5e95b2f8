#include "cli/projects/run_command.h"

#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <thread>

#include "base/json.h"
#include "base/time_text.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/one_off_spec.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "io/loop.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

constexpr auto kOneOffPoll = std::chrono::milliseconds(100);
/// For a task's record to follow its container.
constexpr auto kRecordPatience = std::chrono::seconds(10);
constexpr int kOneOffAttempts = 20;
constexpr auto kQuietWait = std::chrono::seconds(5);
/// A one-off that has ended without a client stays this long, for its logs.
constexpr int64_t kEndedStaysMs = 3'600'000;

volatile std::sig_atomic_t caught_signal = 0;

/// Blocking calls then fail with EINTR.
void catch_signals() {
  struct sigaction action {};
  action.sa_handler = [](int number) { caught_signal = number; };
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) sigaction(number, &action, nullptr);
}

/// Standard output is the command's alone, so what is printed meanwhile goes to stderr.
Result<Json> prepare_quietly(const AgentClient& agent, const StackChoice& stack,
                             const RunChoice& choice) {
  const int saved = dup(STDOUT_FILENO);
  dup2(STDERR_FILENO, STDOUT_FILENO);
  auto spec = prepare_one_off(agent, stack, choice);
  std::fflush(stdout);
  dup2(saved, STDOUT_FILENO);
  close(saved);
  return spec;
}

Status make_absolute(std::string& volume) {
  const size_t colon = volume.find(":/");
  if (colon == std::string::npos || (volume[0] != '/' && volume[0] != '.'))
    return fail("-v " + volume + ": write two paths, such as ./backup:/backup");
  volume.replace(0, colon,
                 std::filesystem::absolute(volume.substr(0, colon)).lexically_normal().string());
  return {};
}

bool has_exited(const Json& task) {
  return text(task, "state") == "complete" || text(task, "state") == "failed";
}

/// Best effort: the next run tries again.
void remove_old_one_offs(const AgentClient& agent, const std::string& stack) {
  const auto project = DeployedProject::read(agent, stack);
  if (!project) return;
  const WallTime now = read_now().wall;
  for (const DeployedService& service : project->one_offs) {
    const Json tasks = ask_list(agent, "/kith/v1/tasks?service=" + service.id).value_or(Json());
    if (!tasks.empty() && has_exited(tasks[0]) &&
        now.ms - parse_time(text(tasks[0], "since"), now).value_or(now).ms > kEndedStaysMs)
      (void)agent.ask("DELETE", "/services/" + service.id);
  }
}

/// The temporary service, once it exists.
class OneOff {
 public:
  OneOff(const AgentClient& agent, std::string name, std::string id)
      : agent_(agent), name_(std::move(name)), id_(std::move(id)) {}

  /// `only_on`: the ID of the host that has the paths of -v; empty: any host will do.
  Result<int> run(const ExecChoice& process, const std::string& only_on, uint32_t timeout_s) {
    const auto task = await_container(std::chrono::seconds(timeout_s));
    if (!task) return fail(task.error());
    if (!only_on.empty() && text(*task, "node_id") != only_on)
      return fail("-v names a path of this host, but the service runs on " + text(*task, "node") +
                  ". Run the command there, or pass the data through standard input or output");
    const std::string container = text(*task, "container");
    if (process.detach) {
      const auto started = agent_.ask("POST", "/containers/" + container + "/start");
      if (!started) return fail(started.error());
      print_out("%s\n", name_.c_str());
      return 0;
    }
    const auto relayed = attach(container);
    return relayed ? outcome(*task, *relayed) : fail(relayed.error());
  }

  void remove() const {
    const auto removed = agent_.ask("DELETE", "/services/" + id_);
    if (!removed && !refused(removed.error()))
      print_err("warning: %s. Later, run `docker service rm %s`\n", removed.error().message.c_str(),
                name_.c_str());
  }

 private:
  [[nodiscard]] Result<Json> await_container(Duration timeout) const {
    const Deadline began = std::chrono::steady_clock::now();
    Deadline said_at = began;
    for (std::string said; caught_signal == 0; std::this_thread::sleep_for(kOneOffPoll)) {
      const auto tasks = ask_list(agent_, "/kith/v1/tasks?service=" + id_);
      if (!tasks) return fail(tasks.error());
      std::string why;
      for (const Json& task : *tasks) {
        const std::string state = text(task, "state");
        if (state == "starting" && text(task, "desired") == "running") return task;
        if (state == "rejected" || state == "failed")
          return fail(name_ + " cannot start on " + text(task, "node") + ": " +
                      text(task, "error"));
        if (why.empty()) why = text(task, text(task, "error").empty() ? "message" : "error");
      }
      const Deadline now = std::chrono::steady_clock::now();
      if (now - began >= timeout) return fail(name_ + " has not started at the timeout: " + why);
      if (now - said_at < kQuietWait || why == said) continue;
      said = why;
      said_at = now;
      print_err("%s: %s\n", name_.c_str(), why.c_str());
    }
    return fail("interrupted before the command started");
  }

  /// The Docker client gets Ctrl-C from the terminal too, and passes it to the container. True if
  /// it reports success.
  [[nodiscard]] Result<bool> attach(const std::string& container) const {
    const pid_t client = fork();
    if (client < 0)
      return fail(std::string("cannot run the docker client: ") + std::strerror(errno));
    if (client == 0)
      _exit(become_docker(agent_, {"start", "--attach", "--interactive", container}));
    int status = -1;
    while (waitpid(client, &status, 0) < 0 && errno == EINTR)
      if (caught_signal != SIGINT) kill(client, caught_signal);
    return status == 0;
  }

  /// Many programs exit with 0 on SIGTERM. Only the task's record tells that from success.
  [[nodiscard]] Result<int> outcome(const Json& started, bool relayed) const {
    const Json container =
        ask_json(agent_, "/containers/" + text(started, "container") + "/json").value_or(Json());
    if (field(container, {"State", "Status"}) == "created")
      return fail("the command did not start");
    const Deadline deadline = std::chrono::steady_clock::now() + kRecordPatience;
    // If it still runs, the connection has broken, and the rest of its output is lost.
    while (field(container, {"State", "Status"}) == "exited" &&
           std::chrono::steady_clock::now() < deadline) {
      const Json tasks = ask_list(agent_, "/kith/v1/tasks?service=" + id_).value_or(Json());
      const auto task = std::find_if(tasks.begin(), tasks.end(), [&](const Json& one) {
        return text(one, "id") == text(started, "id");
      });
      if (task == tasks.end() || text(*task, "state") == "shutdown") break;
      if (text(*task, "state") == "complete" && !relayed)
        return fail("the command has succeeded, but some of its output may be lost");
      if (has_exited(*task)) return task->value("exit_code", 1);
      std::this_thread::sleep_for(kOneOffPoll);
    }
    return fail(
        "the command was interrupted on " + text(started, "node") +
        " by a stop, a move or a lost connection. It may be half done, and is not repeated");
  }

  const AgentClient& agent_;
  std::string name_;
  std::string id_;  ///< a later one-off can have the same name
};

/// Takes another name if a run that began at the same time has taken this one.
Result<OneOff> create_one_off(const AgentClient& agent, const std::string& stack, Json spec) {
  for (int attempt = 1;; ++attempt) {
    const std::string name = text(spec, "Name");
    const auto made = agent.ask("POST", "/services/create", dump(spec));
    if (made) return OneOff(agent, name, text(parse_json(*made).value_or(Json()), "ID"));
    if (made.error().code != ErrorCode::kConflict || attempt == kOneOffAttempts)
      return fail(made.error());
    const auto suffix = free_one_off_suffix(agent, stack);
    if (!suffix) return fail(suffix.error());
    spec["Name"] = one_off_name(text(spec["Labels"], kOneOffLabel), *suffix);
  }
}

}  // namespace

int run_one_off(const AgentClient& agent, const StackChoice& stack, RunChoice choice) {
  if (stack.name.find(':') != std::string::npos)
    return fail_with("-p " + stack.name +
                     ": -p names the project. A one-off container publishes no ports");
  choice.process = with_compose_defaults(choice.process);
  for (std::string& volume : choice.volumes)
    if (Status read = make_absolute(volume); !read) return fail_with(read.error());
  auto spec = prepare_quietly(agent, stack, choice);
  if (!spec) return fail_with(spec.error());
  const std::string project = text((*spec)["Labels"], compose::kNamespaceLabel);
  remove_old_one_offs(agent, project);
  std::string only_on;
  if (!choice.volumes.empty()) {
    const auto self = ask_json(agent, "/nodes/self");
    if (!self) return fail_with(self.error());
    only_on = text(*self, "ID");
    // A constraint on a member of a storage group would rule out the group's standby.
    const auto protection = read_protection(agent, project);
    if (protection && !*protection &&
        field(*spec, {"TaskTemplate", "ContainerSpec", "Mounts"}).empty())
      (*spec)["TaskTemplate"]["Placement"]["Constraints"].push_back("node.id==" + only_on);
  }
  catch_signals();
  auto one_off = create_one_off(agent, project, std::move(*spec));
  if (!one_off) return fail_with(one_off.error());
  const auto status = one_off->run(choice.process, only_on, stack.timeout_s);
  if (!status || !choice.process.detach) one_off->remove();
  return status ? *status : fail_with(status.error());
}

}  // namespace kith
