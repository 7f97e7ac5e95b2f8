// Commands that reach into tasks, on whatever host they run.

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <future>
#include <map>
#include <optional>
#include <set>

#include "base/escape.h"
#include "base/json.h"
#include "cli/commands.h"
#include "cli/host_logs.h"
#include "cli/host_view.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/log_frames.h"

namespace kith {
namespace {

constexpr size_t kShortTaskId = 12;
constexpr size_t kMaxFollowed = 48;  ///< an agent serves 64 log streams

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

/// `web` or `web.2` of the project, as the cluster names it.
Result<std::string> name_in_project(const AgentClient& agent, const StackChoice& stack,
                                    const std::string& name) {
  const auto project = DeployedProject::chosen(agent, stack);
  if (!project) return fail(project.error());
  const auto service = project->find(name);
  if (service) return (*service)->name;
  const size_t dot = name.rfind('.');
  const auto of_slot = project->find(name.substr(0, dot));
  if (!of_slot) return fail(service.error());
  return (*of_slot)->name + name.substr(dot);
}

/// Whether the cluster has a service with exactly this name.
bool is_service(const AgentClient& agent, const std::string& name) {
  const auto service = ask_json(agent, "/services/" + percent_encode(name));
  return service && field(*service, {"Spec", "Name"}) == name;
}

/// Of the first replica that runs, or else of any.
const Json* first_task_of(const Json& tasks, const std::string& service) {
  const Json* found = nullptr;
  for (const Json& task : tasks)
    if (text(task, "service") == service && (found == nullptr || (!runs(*found) && runs(task))))
      found = &task;
  return found == nullptr ? nullptr : find_in(tasks, text(*found, "slot"));
}

struct NamedContainer {
  std::string id;
  bool by_service = false;  ///< as Compose would name it, and not by its slot or task
};

Result<NamedContainer> container_of(const AgentClient& agent, const StackChoice& stack,
                                    std::string name, uint32_t index) {
  const auto tasks = tasks_of(agent);
  if (!tasks) return fail(tasks.error());
  const Json* task = names_project(stack) ? nullptr : find_in(*tasks, name);
  const bool by_service = task == nullptr;
  if (by_service) {
    const auto meant = !names_project(stack) && is_service(agent, name)
                           ? Result<std::string>(name)
                           : name_in_project(agent, stack, name);
    if (!meant)
      return fail(
          "'" + name +
          "' is not a service, a replica or a task ID. Name one such as web or web.2; `kith "
          "service ls` lists the services. Nor is it a service of this project: " +
          meant.error().message);
    name = *meant + (index == 0 ? "" : "." + std::to_string(index));
    task = find_in(*tasks, name);
    if (task == nullptr) task = first_task_of(*tasks, name);
    if (task == nullptr)
      return fail(name + " is not running. `kith status --verbose` shows its service");
  }
  const std::string container = text(*task, "container");
  if (!runs(*task) || container.empty())
    return fail(name + " is not running: it is " + text(*task, "state") +
                (text(*task, "error").empty() ? "" : ", " + text(*task, "error")));
  return NamedContainer{container, by_service};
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
  LogPrinter(const AgentClient& agent, const LogChoice& choice, std::string slot, size_t width)
      : agent_(agent), choice_(choice), slot_(std::move(slot)), widest_(width) {}

  void print(LogOutput output, std::string_view line) {
    std::string time;
    if (choice_.timestamps) {
      const size_t end = line.find(' ');
      time = std::string(line.substr(0, end)) + " ";
      line.remove_prefix(end == line.npos ? line.size() : end + 1);
    }
    const size_t end = line.find(' ');
    const std::string task = task_in(line.substr(0, end));
    if (printed_.contains(task)) return;
    const std::string head = head_of(task);
    if (!slot_.empty() && !head.starts_with(slot_ + "@")) return;
    if (end != line.npos) line.remove_prefix(end + 1);
    // A container's own output keeps its colours, as with `docker logs`.
    std::string out =
        (choice_.no_prefix ? "" : escape_controls(head) + "| ") + time + std::string(line);
    if (!out.ends_with('\n')) out += '\n';
    std::FILE* to = output == LogOutput::kStderr ? stderr : stdout;
    std::fwrite(out.data(), 1, out.size(), to);
    std::fflush(to);
  }

  /// Its whole log has been printed.
  void skip(const std::string& task) { printed_.insert(task); }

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
  const LogChoice& choice_;
  std::string slot_;
  std::map<std::string, std::string> heads_;
  std::set<std::string> printed_;
  size_t widest_;
};

/// What its containers say comes without a word of whose it is.
bool has_terminal(const AgentClient& agent, const std::string& service) {
  const auto found = ask_json(agent, "/services/" + percent_encode(service));
  if (!found) return false;
  const Json* at = &*found;
  for (const char* key : {"Spec", "TaskTemplate", "ContainerSpec", "TTY"})
    if (at = member(*at, key); at == nullptr) return false;
  return *at == true;
}

/// The IDs of the service's tasks that have run and ended, oldest first. `slot` empty: of all.
std::vector<std::string> ended_runs(const Json& tasks, const std::string& service,
                                    const std::string& slot) {
  std::multimap<std::string, std::string> by_age;
  for (const Json& task : tasks)
    if (const std::string state = text(task, "state");
        text(task, "service") == service && (slot.empty() || text(task, "slot") == slot) &&
        !text(task, "container").empty() &&
        (state == "failed" || state == "complete" || state == "shutdown"))
      by_age.emplace(text(task, "created"), text(task, "id"));
  std::vector<std::string> out;
  for (const auto& [created, id] : by_age) out.push_back(id);
  return out;
}

/// `source`: the path of a service or a task.
Status read_log(const AgentClient& agent, const std::string& source, const LogChoice& choice,
                bool follow, LogPrinter& printer) {
  std::string target = source + "/logs?stdout=1&stderr=1&details=1&follow=" + (follow ? "1" : "0");
  target += "&timestamps=" + std::string(choice.timestamps ? "1" : "0");
  if (!choice.since.empty()) target += "&since=" + percent_encode(choice.since);
  if (!choice.tail.empty()) target += "&tail=" + percent_encode(choice.tail);
  if (!choice.until.empty()) target += "&until=" + percent_encode(choice.until);
  // A terminal's log comes without frames and needs no taking apart.
  std::optional<LogCutter> cutter;
  Status status = agent.read(target, [&](ByteView bytes) {
    if (!cutter) {
      const bool framed = bytes.empty() || bytes[0] <= 2;
      cutter.emplace(framed,
                     [&](LogOutput output, std::string_view line) { printer.print(output, line); });
    }
    (void)cutter->take(bytes);
  });
  if (cutter) cutter->finish();
  return status;
}

/// `width`: of the prefixes, at least.
int print_log(const AgentClient& agent, const Json& tasks, const std::string& name,
              const LogChoice& choice, size_t width) {
  const Json* task = find_in(tasks, name);
  // A slot's log goes over from one task to the next, and is the last one's until that runs.
  const bool changes = task != nullptr && (choice.follow || text(*task, "container").empty());
  const bool of_slot =
      changes && text(*task, "slot") == name && !has_terminal(agent, text(*task, "service"));
  LogPrinter printer(agent, choice, of_slot ? name : std::string(), width);
  printer.know(tasks);
  // Only a service's own list has its tasks on hosts that are down.
  const std::string service = task == nullptr ? name : text(*task, "service");
  if (const auto all = ask_list(agent, "/kith/v1/tasks?service=" + percent_encode(service)))
    printer.know(*all);
  const bool of_task = task != nullptr && !of_slot;
  // A service's log has its tasks in no order, so the runs that have ended are read first.
  if (const auto ended = ended_runs(tasks, service, of_slot ? name : "");
      !of_task && !ended.empty() && !has_terminal(agent, service))
    for (const std::string& id : ended)
      if (read_log(agent, "/tasks/" + id, choice, false, printer)) printer.skip(id);
  const Status status = read_log(
      agent, of_task ? "/tasks/" + text(*task, "id") : "/services/" + percent_encode(service),
      choice, choice.follow, printer);
  return status ? 0 : fail_with(status.error().message);
}

Result<std::vector<std::string>> log_sources(const AgentClient& agent, const StackChoice& stack,
                                             const Json& tasks, std::vector<std::string> names) {
  for (std::string& name : names) {
    if (!names_project(stack) && find_in(tasks, name) != nullptr) continue;
    const auto service = ask_json(agent, "/services/" + percent_encode(name));
    if (!names_project(stack) && service && field(*service, {"Spec", "Name"}) == name) continue;
    const auto meant = name_in_project(agent, stack, name);
    if (!meant && names_project(stack)) return fail(meant.error());
    if (!meant && !service) return fail(service.error().message + near_name_hint(agent, name));
    name = meant.value_or(name);
  }
  if (!names.empty()) return names;
  const auto project = DeployedProject::chosen(agent, stack);
  if (!project) return fail(project.error());
  for (const DeployedService& service : project->services) names.push_back(service.name);
  return names;
}

}  // namespace

int become_docker(const AgentClient& agent, std::vector<std::string> words) {
  words.insert(words.begin(), {"docker", "-H", "unix://" + agent.socket()});
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  ::execvp("docker", argv.data());
  return fail_with("cannot run the docker client, which this command needs: " +
                   std::string(std::strerror(errno)) + "; install it (Debian: docker-cli)");
}

int show_logs(const AgentClient& agent, const StackChoice& stack,
              const std::vector<std::string>& names, const LogChoice& choice) {
  if (choice.index != 0 && names.size() != 1) return fail_with("--index needs exactly one service");
  const auto tasks = tasks_of(agent);
  if (!tasks) return fail_with(tasks.error());
  const auto sources = log_sources(agent, stack, *tasks, names);
  if (!sources) {
    const std::optional<int> shown = show_protected_logs(agent, stack, names, choice);
    return shown ? *shown : fail_with(sources.error());
  }
  if (sources->size() == 1)
    return print_log(
        agent, *tasks,
        sources->front() + (choice.index == 0 ? "" : "." + std::to_string(choice.index)), choice,
        0);
  if (choice.follow && sources->size() > kMaxFollowed)
    return fail_with("at most " + counted(kMaxFollowed, "service") +
                     " can be followed at once; name some");
  size_t width = 0;
  for (const Json& task : *tasks)
    if (std::ranges::count(*sources, text(task, "service")) != 0)
      width = std::max(width, text(task, "slot").size() + 1 + text(task, "node").size());
  std::vector<std::future<int>> readers;
  for (const std::string& name : *sources)
    readers.push_back(std::async(choice.follow ? std::launch::async : std::launch::deferred,
                                 [&] { return print_log(agent, *tasks, name, choice, width); }));
  int worst = 0;
  for (std::future<int>& reader : readers) worst = std::max(worst, reader.get());
  return worst;
}

ExecChoice with_compose_defaults(ExecChoice choice) {
  choice.interactive = !choice.detach && !choice.no_input;
  const bool at_terminal = isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0;
  choice.terminal = !choice.no_terminal && (choice.terminal || (at_terminal && !choice.detach));
  return choice;
}

int exec_in(const AgentClient& agent, const StackChoice& stack, const std::string& slot,
            const std::vector<std::string>& command, ExecChoice choice) {
  if (command.empty())
    return fail_with("name a command after the replica: kith exec " + slot + " sh");
  // An unknown option is put before the command, wherever the slot stood.
  if (command.front().starts_with('-'))
    return fail_with("exec has no option '" + command.front() +
                     "'; `kith exec --help` shows the usage");
  const auto container = container_of(agent, stack, slot, choice.index);
  if (!container) return fail_with(container.error().message);
  if (container->by_service) choice = with_compose_defaults(choice);
  std::vector<std::string> out = {"exec"};
  if (choice.interactive) out.emplace_back("-i");
  if (choice.terminal) out.emplace_back("-t");
  if (choice.detach) out.emplace_back("-d");
  if (!choice.user.empty()) out.insert(out.end(), {"-u", choice.user});
  if (!choice.directory.empty()) out.insert(out.end(), {"-w", choice.directory});
  for (const std::string& variable : choice.environment) out.insert(out.end(), {"-e", variable});
  out.push_back(container->id);
  out.insert(out.end(), command.begin(), command.end());
  return become_docker(agent, std::move(out));
}

int copy_files(const AgentClient& agent, const StackChoice& stack, const std::string& from,
               const std::string& to, uint32_t index) {
  std::vector<std::string> out = {"cp"};
  for (const std::string& side : {from, to}) {
    const size_t colon = side.find(':');
    const bool here = colon == side.npos || side.starts_with('.') || side.starts_with('/');
    if (here) {
      out.push_back(side);
      continue;
    }
    const auto container = container_of(agent, stack, side.substr(0, colon), index);
    if (!container) return fail_with(container.error().message);
    out.push_back(container->id + side.substr(colon));
  }
  return become_docker(agent, std::move(out));
}

}  // namespace kith
