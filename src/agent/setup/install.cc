// kith install

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <memory>

#include "agent/setup/cluster_calls.h"
#include "agent/setup/commands.h"
#include "agent/setup/docker_context.h"
#include "agent/setup/file_changes.h"
#include "agent/setup/invitation.h"
#include "agent/setup/layout.h"
#include "agent/setup/preflight.h"
#include "agent/setup/systemd.h"
#include "base/json.h"
#include "cli/client.h"
#include "cli/terminal.h"
#include "state/mesh_record.h"

namespace kith::setup {
namespace {

namespace fs = std::filesystem;

constexpr const char* kThisProgram = "/proc/self/exe";
constexpr Duration kStartTime = std::chrono::seconds(90);
constexpr Duration kJoinTime = std::chrono::seconds(20);

bool is_accessible(const std::string& path) {
  return access(path.c_str(), F_OK) == 0;
}

// --- The configuration -------------------------------------------------------------------------

Result<Config> ask_for_invitation(const std::string& path) {
  if (path.starts_with(kInvitationPrefix) && !is_accessible(path))
    return fail(
        "--join takes `-` or a file, because other users can read a command line; if any "
        "may have, run `kith key rotate` in the cluster and get a new invitation");
  const bool typed = path == "-" && isatty(STDIN_FILENO) != 0;
  const auto close_file = [](std::FILE* file) { std::fclose(file); };
  const std::unique_ptr<std::FILE, decltype(close_file)> file(
      path == "-" ? nullptr : std::fopen(path.c_str(), "re"));
  if (path != "-" && !file)
    return fail(std::string("the file of --join cannot be read: ") + std::strerror(errno));
  if (typed) print("Paste the output of `kith invite`: ", stderr);
  std::string text;
  for (int c = 0;
       text.size() <= kMaxInvitation && (c = std::fgetc(file ? file.get() : stdin)) != EOF;) {
    // A pasted line may have been wrapped; an empty one ends the attempt.
    if (typed && c == '\n' && (text.empty() || text.back() == '\n' || read_invitation(text))) break;
    text += static_cast<char>(c);
    if (typed && c == '\n') print("(incomplete; paste the rest, or press Enter) ", stderr);
  }
  auto read = read_invitation(text);
  if (!read) return fail(read.error());
  if (auto* config = std::get_if<Config>(&*read)) return std::move(*config);
  return fail("this version takes no single-use invitation");
}

Result<Config> existing_config(const InstallOptions& options,
                               const std::optional<Config>& invited) {
  auto config = load_config(kConfigPath);
  if (!config) return config;
  const ClusterKey current = stored_key(config->data_dir).value_or(ClusterKey{config->key});
  if (invited && (invited->cluster != config->cluster ||
                  (invited->key != config->key && invited->key != current.secret)))
    return fail(std::string(kConfigPath) + " belongs to another cluster, named " + config->cluster +
                (invited->cluster == config->cluster ? " too but with another key" : "") +
                "; to move this host, run `kith uninstall`, move that file and " +
                config->data_dir + " away, and join again");
  const auto differs = [](const std::string& asked, const std::string& configured) {
    return !asked.empty() && asked != configured;
  };
  const char* key = differs(options.cluster, config->cluster)                  ? "cluster"
                    : differs(options.name, config->node.name)                 ? "node.name"
                    : differs(options.address, config->node.address)           ? "node.address"
                    : differs(options.advertise, config->node.advertise)       ? "node.advertise"
                    : options.witness && !config->engine.docker_socket.empty() ? "engine.docker"
                                                                               : nullptr;
  if (key == nullptr) return config;
  return fail(std::string(kConfigPath) + " exists and has another value for " + key +
              "; edit the file, or leave the option out");
}

Result<Config> new_config(const InstallOptions& options, const std::optional<Config>& invited) {
  Config config = invited.value_or(Config{});
  if (!invited) {
    config.cluster = options.cluster.empty() ? "home" : options.cluster;
    config.key = ClusterKey::generate().secret;
  }
  if (!options.name.empty()) config.node.name = options.name;
  if (!options.address.empty()) config.node.address = options.address;
  config.node.advertise = options.advertise;
  if (options.witness) config.engine.docker_socket.clear();
  const bool same_cluster = stored_key(config.data_dir) == ClusterKey{config.key};
  if (is_accessible(config.data_dir + "/state.db") && !same_cluster)
    return fail(config.data_dir + " holds the state of an earlier cluster, but " + kConfigPath +
                " is missing; restore that file, or move the folder away");
  auto checked = parse_config(config_text(config), "");
  if (checked) return checked;
  const std::string& fault = checked.error().message;  // `:LINE: KEY: why`
  return fail(fault.substr(fault.find(' ') + 1));
}

// --- The plan ----------------------------------------------------------------------------------

struct Plan {
  Config config;
  bool write_config = false;
  bool joins = false;
  bool waits_for_call = false;  ///< the cluster is behind NAT, and has to connect to this host
  std::string package;          ///< the program, if a package provides it and the units
  bool was_enabled = false;
  bool was_running = false;
  bool had_data = false;
  std::vector<Unit> edited;  ///< as the user left them
};

std::array<unsigned, 3> version_in(const std::string& text) {
  std::array<unsigned, 3> parts{};
  (void)std::sscanf(text.c_str(), "kith %u.%u.%u", parts.data(), &parts[1], &parts[2]);
  return parts;
}

Status check_installed(const InstallOptions& options, Plan& plan) {
  plan.package = packaged_program().value_or("");
  if (std::error_code ignored;
      !plan.package.empty() && !fs::equivalent(plan.package, kThisProgram, ignored))
    return fail("a package provides " + plan.package +
                " on this host; upgrade the package, or run `" + plan.package + " install`");
  const std::string installed = output_of({kProgramPath, "--version"}).value_or("");
  if (!options.force && version_in(installed) > version_in("kith " KITH_VERSION))
    return fail(std::string(kProgramPath) + " is " + installed +
                ", which is newer than this " KITH_VERSION "; add --force to downgrade");
  for (const Unit& unit : own_units()) {
    const auto text = volumes::read_file(unit.path);
    if (!text || is_unedited_unit(*text)) continue;
    if (!options.force)
      return fail(unit.path +
                  " was edited or masked; move your changes to a drop-in with `systemctl edit " +
                  fs::path(unit.path).stem().string() + "`, then add --force to replace the unit");
    plan.edited.push_back({unit.path + ".edited", *text});
  }
  return {};
}

Result<Plan> make_plan(const InstallOptions& options) {
  std::optional<Config> invited;
  if (options.join) {
    auto read = ask_for_invitation(*options.join);
    if (!read) return fail(read.error());
    invited = std::move(*read);
  }
  Plan plan;
  if (Status checked = check_installed(options, plan); !checked) return fail(checked.error());
  plan.write_config = !is_accessible(kConfigPath);
  plan.was_enabled = unit_property("UnitFileState") == "enabled";
  const std::string state = unit_property("ActiveState");
  plan.was_running = state == "active" || state == "activating";
  if (plan.write_config && state == "active")
    return fail(std::string("kith.service runs without ") + kConfigPath +
                "; put its configuration there first");
  auto config =
      plan.write_config ? new_config(options, invited) : existing_config(options, invited);
  if (!config) return fail(config.error());
  plan.config = std::move(*config);
  plan.had_data = is_accessible(plan.config.data_dir);
  plan.joins = invited.has_value();
  // An upgrade does not depend on Docker, and the ports are the agent's own.
  if (state != "active")
    if (Status checked = check_host(plan.config); !checked) return fail(checked.error());
  if (invited) {
    const auto own = reach_cluster(*invited);
    const std::string& outside = plan.config.node.advertise;
    plan.waits_for_call = !own && own.error().code == ErrorCode::kUnavailable && !outside.empty() &&
                          outside != kNoInbound;
    plan.joins = !plan.waits_for_call;
    if (plan.waits_for_call) return plan;
    if (!own) return fail(own.error());
    // `auto` would prefer IPv4, and all hosts must use one family.
    if (own->find(':') != std::string::npos && plan.config.node.address == "auto")
      plan.config.node.address = *own + "/64";
  }
  return plan;
}

// --- Carrying it out ---------------------------------------------------------------------------

Status write_own_files(FileChanges& files) {
  const auto program = volumes::read_file(kThisProgram);
  if (!program) return fail(program.error());
  if (Status done = files.write(kProgramPath, *program, 0755); !done) return done;
  for (const Unit& unit : own_units())
    if (Status done = files.write(unit.path, unit.text, 0644); !done) return done;
  for (HelpFile& file : help_files()) {
    file.words.insert(file.words.begin(), kProgramPath);
    const auto text = output_of(file.words);
    if (!text) return fail(text.error());
    if (Status done = files.write(file.path, *text + "\n", 0644); !done) return done;
  }
  return {};
}

Status write_files(const Plan& plan, FileChanges& files) {
  for (const Unit& unit : plan.edited)
    if (Status done = files.write(unit.path, unit.text, 0644); !done) return done;
  if (plan.package.empty()) {
    if (Status done = write_own_files(files); !done) return done;
  } else {
    // Those of an earlier `kith install` would take precedence over the package's.
    for (const std::string& path : own_files())
      if (plan.package != kProgramPath || path.starts_with("/etc/"))
        if (Status done = files.remove(path); !done) return done;
  }
  if (!plan.write_config) return {};
  return files.write(kConfigPath,
                     "# Keep this file private: its key gives root access to every host.\n"
                     "# After a change, run `systemctl restart kith`.\n" +
                         config_text(plan.config),
                     0600);
}

/// Holds back the signals that would end the installation halfway.
class Interruptions {
 public:
  Interruptions() {
    sigemptyset(&signals_);
    for (const int number : {SIGINT, SIGTERM, SIGHUP}) sigaddset(&signals_, number);
    sigprocmask(SIG_BLOCK, &signals_, &before_);
  }
  Interruptions(const Interruptions&) = delete;
  Interruptions& operator=(const Interruptions&) = delete;
  ~Interruptions() {
    while (arrive_within(0)) continue;
    sigprocmask(SIG_SETMASK, &before_, nullptr);
  }
  [[nodiscard]] bool arrive_within(long milliseconds) const {
    const timespec pause{0, milliseconds * 1'000'000};
    return sigtimedwait(&signals_, nullptr, &pause) > 0;
  }

 private:
  sigset_t signals_{};
  sigset_t before_{};
};

struct Members {
  std::string name;   ///< of this host; empty until its agent is ready
  size_t others = 0;  ///< that are up
};

Members members_of(const AgentClient& agent, bool any_state) {
  const auto answer = agent.ask("GET", "/kith/v1/nodes", {}, std::chrono::seconds(2));
  const Json nodes = Json::parse(answer.value_or(""), nullptr, false);
  Members out;
  if (!nodes.is_array()) return out;
  for (const Json& node : nodes) {
    const std::string state = text_of(member(node, "state"));
    if (!node.value("self", false))
      out.others += state != "dead" && state != "left" && state != "suspect" ? 1 : 0;
    else if (any_state || state == "ready" || state == "witness" || state == "held down")
      out.name = text_of(member(node, "name"));
  }
  return out;
}

Error start_fault(const std::string& what) {
  const std::string log =
      output_of({"journalctl", "-q", "-o", "cat", "-n", "1", "--since=-2min", "-t", "kith"})
          .value_or("");
  return {ErrorCode::kFailed,
          what + (log.empty() ? "" : ": " + log) + "; see `journalctl -u kith`"};
}

Result<Members> start_agent(const Plan& plan, const Interruptions& interruptions) {
  // `reenable`, because the unit may have moved between /etc and a package's folder.
  for (const std::vector<std::string>& words :
       {std::vector<std::string>{"daemon-reload"}, {"reenable", "kith.service"}})
    if (Status done = systemctl(words); !done) return fail(done.error());
  if (Status started = systemctl({"restart", "kith.service"}); !started)
    return fail(start_fault("the agent does not start"));
  const std::string process = unit_property("MainPID");
  const AgentClient agent(plan.config.api.socket);
  Instant until = read_now().mono + kStartTime;
  while (!interruptions.arrive_within(100)) {
    const Members members = members_of(agent, plan.was_running);
    if (process == "0" || unit_property("MainPID") != process)
      return fail(start_fault("the agent exits after its start"));
    if (!members.name.empty() && (!plan.joins || members.others > 0)) return members;
    const Instant now = read_now().mono;
    if (!members.name.empty()) until = std::min(until, now + kJoinTime);
    if (now < until) continue;
    if (members.name.empty()) return fail(start_fault("the agent does not become ready"));
    return fail("the cluster answers over TCP, but this host cannot join it; open port " +
                std::to_string(plan.config.gossip.port) + " for UDP and TCP in both directions");
  }
  return fail("interrupted");
}

Status undo(const Plan& plan, FileChanges& files, bool started) {
  if (!started) return files.undo();
  const bool discard = !plan.had_data && !plan.was_running;
  if (discard)  // removes the agent's networks and rules
    (void)AgentClient(plan.config.api.socket).ask("POST", "/kith/v1/leave?clean=1&force=1");
  const bool stopped = systemctl({"stop", "kith.service"}).has_value();
  (void)systemctl({"stop", "kith-handover.service"});
  (void)systemctl({"disable", "kith.service"});
  (void)systemctl({"reset-failed", "kith.service"});
  if (discard && stopped) (void)volumes::remove_tree(plan.config.data_dir);
  Status undone = files.undo();
  if (undone) undone = systemctl({"daemon-reload"});
  if (undone && plan.was_enabled) undone = systemctl({"enable", "kith.service"});
  if (undone && plan.was_running) undone = systemctl({"start", "kith.service"});
  return undone;
}

Result<Members> carry_out(const Plan& plan) {
  const Interruptions interruptions;
  FileChanges files;
  const Status written = write_files(plan, files);
  auto members =
      written ? start_agent(plan, interruptions) : Result<Members>(fail(written.error()));
  if (members) {
    files.keep();
    remove_empty_drop_in_folders();  // after a package has taken over
    return members;
  }
  const Status undone = undo(plan, files, written.has_value());
  if (!undone)
    return fail(members.error().message +
                ". Undoing the installation failed too: " + undone.error().message);
  return fail(members.error().message + (plan.package.empty() || !plan.was_running
                                             ? ". The installation was undone."
                                             : ". The package was not rolled back; if you upgraded "
                                               "it, install its previous version."));
}

void report(const Plan& plan, const Members& members) {
  const Config& config = plan.config;
  for (const Unit& unit : plan.edited) print("Your edited unit is kept as " + unit.path + ".\n");
  print("kith " KITH_VERSION " runs on " + members.name + ", in cluster " + config.cluster + ".\n");
  if (plan.joins)
    print("It has joined " + std::to_string(members.others) +
          (members.others == 1 ? " other host.\n" : " other hosts.\n"));
  if (plan.waits_for_call)
    print("It has not joined yet, because it reaches no other host. On one of them, add " +
          config.node.advertise + " to `join` in " + kConfigPath +
          " and run `systemctl restart kith`.\n");
  if (plan.write_config)
    print("Between the hosts, open ports " + std::to_string(config.gossip.port) +
          " (TCP and UDP), " + std::to_string(config.overlay.port) + " and " +
          std::to_string(config.overlay.wireguard_port) + " (UDP), and " +
          std::to_string(config.volumes.port) + " (TCP).\n" +
          "To add a host, run `kith invite` here and `kith install --join -` there.\n");
  for (const std::string& warning : config.warnings) print_err("warning: %s\n", warning.c_str());
  const auto status = ask_json(AgentClient(config.api.socket), "/kith/v1/status");
  if (const Json* warnings = status ? member(*status, "warnings") : nullptr)
    for (const Json& warning : *warnings) print_err("warning: %s\n", text_of(&warning).c_str());
}

}  // namespace

int install(const InstallOptions& options) {
  const auto failed = [](const Error& error) {
    print_err("kith: %s\n", error.message.c_str());
    return 1;
  };
  const auto lock = take_host("install");
  if (!lock) return failed(lock.error());
  const auto plan = make_plan(options);
  if (!plan) return failed(plan.error());
  const auto members = carry_out(*plan);
  if (!members) return failed(members.error());
  report(*plan, *members);
  offer_context(plan->config.api.socket, options);
  return 0;
}

}  // namespace kith::setup
