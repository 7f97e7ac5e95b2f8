// Commands that reach into tasks, on whatever host they run.

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <map>
#include <optional>

#include "api/json.h"
#include "api/logs/log_frames.h"
#include "base/escape.h"
#include "cli/commands.h"
#include "cli/json_path.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr size_t kShortTaskId = 12;

Result<Json> tasks_of(const AgentClient& agent) {
  return ask_list(agent, "/kith/v1/tasks");
}

bool runs(const Json& task) {
  return text(task, "state") == "running" || text(task, "state") == "starting";
}

/// The task that `name` means: by id; or of a slot one that runs, that is to run, the newest.
const Json* find_in(const Json& tasks, const std::string& name) {
  const auto rank = [](const Json& task) {
    return std::tuple(runs(task), text(task, "desired") == "running",
                      text(task, "state") == "running", text(task, "created"));
  };
  const Json* found = nullptr;
  for (const Json& task : tasks) {
    const std::string id = text(task, "id");
    const bool meant =
        text(task, "slot") == name || (name.size() >= kShortTaskId && id.starts_with(name));
    if (meant && (found == nullptr || rank(*found) < rank(task))) found = &task;
  }
  return found;
}

Result<std::string> container_of(const AgentClient& agent, const std::string& name) {
  const auto tasks = tasks_of(agent);
  if (!tasks) return fail(tasks.error());
  const Json* task = find_in(*tasks, name);
  if (task == nullptr)
    return fail(
        "'" + name +
        "' is not a replica or a task ID. Name one such as web.2; `kith service ps` lists them");
  const std::string container = text(*task, "container");
  if (!runs(*task) || container.empty())
    return fail(name + " is not running: it is " + text(*task, "state") +
                (text(*task, "error").empty() ? "" : ", " + text(*task, "error")));
  return container;
}

/// What a line of a service's log says of its origin.
std::string task_in(std::string_view details) {
  constexpr std::string_view kKey = "com.docker.swarm.task.id=";
  const size_t at = details.find(kKey);
  if (at == details.npos) return {};
  details.remove_prefix(at + kKey.size());
  return std::string(details.substr(0, details.find_first_of(", ")));
}

/// Prints frames as `docker service logs` does, each line behind its slot and host.
class LogPrinter {
 public:
  /// `slot`: only its lines; empty: all.
  LogPrinter(const AgentClient& agent, bool timestamps, std::string slot)
      : agent_(agent), timestamps_(timestamps), slot_(std::move(slot)) {}

  void print(LogOutput output, std::string_view line) {
    std::string time;
    if (timestamps_) {
      const size_t end = line.find(' ');
      time = std::string(line.substr(0, end)) + " ";
      line.remove_prefix(end == line.npos ? line.size() : end + 1);
    }
    const size_t end = line.find(' ');
    const std::string head = head_of(task_in(line.substr(0, end)));
    if (!slot_.empty() && !head.starts_with(slot_ + "@")) return;
    if (end != line.npos) line.remove_prefix(end + 1);
    // A container's own output keeps its colours, as with `docker logs`.
    std::string out = escape_controls(head) + "| " + time + std::string(line);
    if (!out.ends_with('\n')) out += '\n';
    std::FILE* to = output == LogOutput::kStderr ? stderr : stdout;
    std::fwrite(out.data(), 1, out.size(), to);
    std::fflush(to);
  }

  void know(const Json& tasks) {
    for (const Json& task : tasks)
      heads_[text(task, "id")] = text(task, "slot") + "@" + text(task, "node");
  }

 private:
  std::string head_of(const std::string& task) {
    if (!heads_.contains(task)) learn();
    std::string head = heads_.contains(task) ? heads_[task] : task;
    widest_ = std::max(widest_, head.size());
    return head.append(widest_ + 1 - head.size(), ' ');
  }
  void learn() {
    if (const auto tasks = tasks_of(agent_)) know(*tasks);
  }

  const AgentClient& agent_;
  bool timestamps_;
  std::string slot_;
  std::map<std::string, std::string> heads_;
  size_t widest_ = 0;
};

int become_docker(const AgentClient& agent, std::vector<std::string> words) {
  words.insert(words.begin(), {"docker", "-H", "unix://" + agent.socket()});
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  ::execvp("docker", argv.data());
  return fail_with("cannot run the docker client, which this command needs: " +
                   std::string(std::strerror(errno)) + "; install it (Debian: docker-cli)");
}

/// What its containers say comes without a word of whose it is.
bool has_terminal(const AgentClient& agent, const std::string& service) {
  const auto found = ask_json(agent, "/services/" + percent_encode(service));
  if (!found) return false;
  const Json* at = &*found;
  for (const char* key : {"Spec", "TaskTemplate", "ContainerSpec", "TTY"})
    if (at = member(*at, key); at == nullptr) return false;
  return *at == true;
}

}  // namespace

int show_logs(const AgentClient& agent, const std::string& name, const LogChoice& choice) {
  const auto tasks = tasks_of(agent);
  if (!tasks) return fail_with(tasks.error().message);
  const Json* task = find_in(*tasks, name);
  // A slot's log goes over from one task to the next, and is the last one's until that runs.
  const bool changes = task != nullptr && (choice.follow || text(*task, "container").empty());
  const bool of_slot =
      changes && text(*task, "slot") == name && !has_terminal(agent, text(*task, "service"));
  std::string target = "/services/" + percent_encode(of_slot ? text(*task, "service") : name);
  if (task != nullptr && !of_slot) target = "/tasks/" + text(*task, "id");
  target += "/logs?stdout=1&stderr=1&details=1&follow=" + std::string(choice.follow ? "1" : "0");
  target += "&timestamps=" + std::string(choice.timestamps ? "1" : "0");
  if (!choice.since.empty()) target += "&since=" + percent_encode(choice.since);
  if (!choice.tail.empty()) target += "&tail=" + percent_encode(choice.tail);
  LogPrinter printer(agent, choice.timestamps, of_slot ? name : std::string());
  printer.know(*tasks);
  // Only a service's own list has its tasks on hosts that are down.
  const std::string service = task == nullptr ? name : text(*task, "service");
  if (const auto all = ask_list(agent, "/kith/v1/tasks?service=" + percent_encode(service)))
    printer.know(*all);
  // A terminal's log comes without frames and needs no taking apart.
  std::optional<LogCutter> cutter;
  const auto status = agent.read(target, [&](ByteView bytes) {
    if (!cutter) {
      const bool framed = bytes.empty() || bytes[0] <= 2;
      cutter.emplace(framed,
                     [&](LogOutput output, std::string_view line) { printer.print(output, line); });
    }
    (void)cutter->take(bytes);
  });
  if (cutter) cutter->finish();
  return status ? 0 : fail_with(status.error().message);
}

int exec_in(const AgentClient& agent, const std::string& slot,
            const std::vector<std::string>& command, const ExecChoice& choice) {
  if (command.empty())
    return fail_with("name a command after the replica: kith exec " + slot + " sh");
  // An unknown option is put before the command, wherever the slot stood.
  if (command.front().starts_with('-'))
    return fail_with("exec has no option '" + command.front() +
                     "'; `kith exec --help` shows the usage");
  const auto container = container_of(agent, slot);
  if (!container) return fail_with(container.error().message);
  std::vector<std::string> out = {"exec"};
  if (choice.interactive) out.emplace_back("-i");
  if (choice.terminal) out.emplace_back("-t");
  if (choice.detach) out.emplace_back("-d");
  if (!choice.user.empty()) out.insert(out.end(), {"-u", choice.user});
  if (!choice.directory.empty()) out.insert(out.end(), {"-w", choice.directory});
  for (const std::string& variable : choice.environment) out.insert(out.end(), {"-e", variable});
  out.push_back(*container);
  out.insert(out.end(), command.begin(), command.end());
  return become_docker(agent, std::move(out));
}

int copy_files(const AgentClient& agent, const std::string& from, const std::string& to) {
  std::vector<std::string> out = {"cp"};
  for (const std::string& side : {from, to}) {
    const size_t colon = side.find(':');
    const bool here = colon == side.npos || side.starts_with('.') || side.starts_with('/');
    if (here) {
      out.push_back(side);
      continue;
    }
    const auto container = container_of(agent, side.substr(0, colon));
    if (!container) return fail_with(container.error().message);
    out.push_back(*container + side.substr(colon));
  }
  return become_docker(agent, std::move(out));
}

}  // namespace kith
