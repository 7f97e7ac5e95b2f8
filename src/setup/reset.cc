// kith reset and kith confirm

#include "setup/reset.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <thread>

#include "agent/copier_link.h"
#include "agent/host_identity.h"
#include "agent/identity_file.h"
#include "base/command_options.h"
#include "base/json.h"
#include "cli/client.h"
#include "cli/terminal.h"
#include "copier/engine.h"
#include "engine/docker/container_spec.h"
#include "io/http.h"
#include "overlay/vxlan/engine_networks.h"
#include "protected_host/docker/gate.h"
#include "setup/commands.h"
#include "setup/init_system.h"
#include "setup/joining.h"
#include "setup/preflight.h"
#include "state/leave.h"

namespace kith::setup {
namespace {

constexpr const char* kKeptSuffix = ".before-reset";

struct TaskContainer {
  std::string name;
  bool on_overlay = false;
};

Result<Json> list_labelled(const Config& config, const std::string& path, std::string_view label) {
  const std::string filter = R"({"label":[")" + std::string(label) + R"("]})";
  const auto answer = copier::Engine(config.engine.docker_socket)
                          .ask("GET", path + "filters=" + percent_encode(filter));
  if (!answer)
    return fail("the containers cannot be listed: " + answer.error().message +
                "; start Docker, and run this again");
  return Json::parse(*answer, nullptr, false);
}

/// The containers that an agent would adopt, by their IDs.
Result<std::map<std::string, TaskContainer>> task_containers(const Config& config) {
  std::map<std::string, TaskContainer> found;
  if (config.engine.docker_socket.empty()) return found;
  const auto containers = list_labelled(config, "/containers/json?all=1&", kTaskLabel);
  if (!containers) return fail(containers.error());
  const auto overlays = list_labelled(config, "/networks?", kNetworkLabel);
  if (!overlays) return fail(overlays.error());
  for (const Json& container : *containers) {
    const auto is_on = [&](const Json& overlay) {
      return field(container, {"NetworkSettings", "Networks"}).contains(text_at(overlay, "Name"));
    };
    for (const Json& name : field(container, {"Names"}))
      if (const std::string text = text_of(&name);
          text.ends_with("." + text_at(field(container, {"Labels"}), kTaskLabel.data())))
        found[text_at(container, "Id")] = {text.substr(1),
                                           std::any_of(overlays->begin(), overlays->end(), is_on)};
  }
  return found;
}

/// Returns how many there are. One on an overlay network always stops: it would keep the new
/// cluster's network from coming up, and answer at the address of another task.
Result<size_t> disown_containers(const Config& config, bool stop_all) {
  const auto containers = task_containers(config);
  if (!containers) return fail(containers.error());
  const auto docker = copier::Engine(config.engine.docker_socket).with_timeout(kMaxHandover);
  for (const auto& [id, container] : *containers) {
    const std::string path = "/containers/" + id;
    if (stop_all || container.on_overlay)
      (void)docker.ask("POST", path + "/stop");  // fails if it is stopped
    if (const auto done = docker.ask(
            "POST", path + "/rename?name=" + percent_encode(container.name + kKeptSuffix));
        !done && done.error().code != ErrorCode::kNotFound)
      return fail("container " + container.name + " cannot be renamed: " + done.error().message);
  }
  return containers->size();
}

bool agent_has(const std::string& data_dir) {
  const copier::Fd lock(open((data_dir + "/lock").c_str(), O_RDONLY | O_CLOEXEC));
  return lock.get() >= 0 && flock(lock.get(), LOCK_SH | LOCK_NB) != 0;
}

/// The agent of one configuration, whether an init system runs it or not.
class LocalAgent {
 public:
  static Result<LocalAgent> open(const std::string& command, const std::string& path) {
    auto config = load_config(path);
    if (!config) return fail(config.error());
    if (access((config->data_dir + "/state.db").c_str(), W_OK) != 0 && errno == EACCES)
      return fail("`kith " + command + "` needs root; run it with sudo");
    LocalAgent agent;
    agent.config = std::move(*config);
    if (!command_options(agent.config).empty() || !running_init_system()) return agent;
    auto host = take_host(command);
    if (!host) return fail(host.error());
    if (host->init->state().exists) agent.host_ = std::move(*host);
    return agent;
  }

  [[nodiscard]] bool is_service() const { return host_.has_value(); }

  [[nodiscard]] Status stop() const {
    if (host_)
      if (Status stopped = host_->init->stop_and_disable(); !stopped) return stopped;
    if (agent_has(config.data_dir))
      (void)AgentClient(config.api.socket)
          .ask("POST", "/kith/v1/leave?shutdown=1&agent_only=1", {},
               kLongestHandover + kMaxHandover);
    for (int polls = 0; polls < 100 && agent_has(config.data_dir); ++polls)
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    if (!agent_has(config.data_dir)) return {};
    return fail("an agent still uses " + config.data_dir + "; stop it, and run this again");
  }

  /// Returns the sentence for the user.
  [[nodiscard]] Result<std::string> start() const {
    if (!host_)
      return "Start the agent with " + suggested("`kith agent`", command_options(config)) + ".\n";
    const InitSystem& init = *host_->init;
    if (Status enabled = init.enable(); !enabled) return fail(enabled.error());
    if (!init.restart()) return fail("the agent does not start; see " + init.log());
    return std::string("The agent has started. `kith status` shows whether it has joined.\n");
  }

  Config config;

 private:
  std::optional<TakenHost> host_;
};

/// A member that runs normally would lose its place, as when the command is run on the original.
Status check_needs_reset(const Config& config) {
  const AgentClient agent(config.api.socket);
  if (!agent_has(config.data_dir) || !agent.ask("GET", "/kith/v1/status")) return {};
  const auto symptoms = symptoms_of(agent);
  for (const char* code : {"foreign_state", "other_key", "host_copied"})
    if (symptoms.contains(code)) return {};
  return fail(
      "this host's agent has found neither another cluster's state nor a copied identity here. "
      "Nothing was changed. To take this host out of its cluster anyway, add --force");
}

Status reset_host(const std::string& path, bool force) {
  const auto agent = LocalAgent::open("reset", path);
  if (!agent) return fail(agent.error());
  const Config& config = agent->config;
  if (!force)
    if (Status needed = check_needs_reset(config); !needed) return needed;
  if (const auto containers = task_containers(config); !containers) return fail(containers.error());
  if (Status stopped = agent->stop(); !stopped) return stopped;
  const auto done = set_state_aside(config);
  if (done) print(*done);
  const auto started = agent->start();
  if (!done || !started) return fail(done ? started.error() : done.error());
  print(*started);
  return {};
}

Status confirm_host(const std::string& path) {
  const auto agent = LocalAgent::open("confirm", path);
  if (!agent) return fail(agent.error());
  const Config& config = agent->config;
  if (access((config.data_dir + "/identity").c_str(), F_OK) != 0)
    return fail("data_dir " + config.data_dir + " holds no state, so there is nothing to confirm");
  // A restart of the service moves no task, but a stop does.
  if (!agent->is_service())
    if (Status stopped = agent->stop(); !stopped) return stopped;
  if (Status saved = save_confirmation(config.data_dir, ClusterKey{config.key}); !saved)
    return saved;
  const auto started = agent->start();
  if (!started) return fail(started.error());
  print("The state in " + config.data_dir +
        " now counts as this machine's, and as that of the cluster with the configured key.\n" +
        *started);
  return {};
}

int report_failure(const Status& status) {
  if (!status) print_err("kith: %s\n", status.error().message.c_str());
  return status ? 0 : 1;
}

}  // namespace

Result<std::string> set_state_aside(const Config& config) {
  const std::string& data_dir = config.data_dir;
  if (access((data_dir + "/identity").c_str(), F_OK) != 0)
    return data_dir + " holds no state, so this host is new already.\n";
  dismiss_own_copier(config.api.socket);
  const std::string original = load_copied_name(data_dir);
  const auto containers = disown_containers(config, !original.empty());
  if (!containers) return fail(containers.error());
  if (!config.engine.docker_socket.empty())
    if (Status freed = protected_host::gate_converted({}, {}); !freed) return fail(freed.error());
  if (!original.empty())
    if (Status saved = save_taken_name(data_dir, original); !saved) return fail(saved.error());
  const auto folder = retire_identity(data_dir, "reset");
  if (!folder) return fail(folder.error());
  std::string text = "This host is a new, empty one now. Its volumes stay, and its earlier state " +
                     std::string("is kept in ") + *folder + ".\n";
  if (*containers != 0)
    text += "kith no longer manages its " + std::to_string(*containers) +
            " earlier containers, and has stopped those on its networks. `docker ps -a --filter "
            "name=before-reset` lists them.\n";
  if (!original.empty())
    text += "If its hostname or node.name is still " + original +
            ", kith adds a suffix to the node's name.\n";
  return text;
}

int reset(const std::string& config_path, bool force) {
  return report_failure(reset_host(config_path, force));
}

int confirm(const std::string& config_path) {
  return report_failure(confirm_host(config_path));
}

}  // namespace kith::setup
