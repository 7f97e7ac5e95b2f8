// kith install

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>
#include <thread>
#include <utility>

#include "agent/address_watch.h"
#include "agent/identity_file.h"
#include "base/json.h"
#include "base/listed.h"
#include "cli/client.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "node/store/compatibility.h"
#include "overlay/wireguard/mesh_device.h"
#include "protected_host/gate_script.h"
#include "setup/cluster_calls.h"
#include "setup/commands.h"
#include "setup/docker_context.h"
#include "setup/file_changes.h"
#include "setup/gate_path.h"
#include "setup/init_system.h"
#include "setup/joining.h"
#include "setup/layout.h"
#include "setup/preflight.h"
#include "setup/reset.h"
#include "setup/witness_conversion.h"
#include "state/mesh_record.h"

namespace kith::setup {
namespace {

namespace fs = std::filesystem;

constexpr const char* kThisProgram = "/proc/self/exe";
constexpr const char* kRemovedHost =
    "this host was removed from the cluster, so its agent does not run; to join as a new node, run "
    "`kith install --join -` with a new invitation";
constexpr const char* kJoinEmpty =
    "to set this host's state aside and join as a new, empty host, run `kith install --join - "
    "--reset`; volumes and containers stay";
constexpr Duration kStartTime = std::chrono::seconds(90);
constexpr Duration kJoinTime = std::chrono::seconds(20);
constexpr Duration kSettleTime = std::chrono::seconds(10);

bool is_accessible(const std::string& path) {
  return access(path.c_str(), F_OK) == 0;
}

// --- The configuration -------------------------------------------------------------------------

Error of_another_cluster(const Config& config, const Config& invited) {
  return {ErrorCode::kFailed,
          std::string(kConfigPath) + " belongs to another cluster, named " + config.cluster +
              (invited.cluster == config.cluster ? " too but with another key" : "") + "; " +
              kJoinEmpty};
}

std::string start_anew(const Config& config) {
  return "first run `kith uninstall`, and delete " + std::string(kConfigPath) + " and " +
         config.data_dir;
}

Result<Config> existing_config(const InstallOptions& options, const Config* invited) {
  auto config = load_config(kConfigPath);
  if (!config) return config;
  if (invited != nullptr && invited->witness != config->witness)
    return fail(std::string(kConfigPath) + " is that of a " +
                (config->witness ? "witness" : "full member") + "; " + start_anew(*config) +
                (config->engine.docker_socket.empty() && !config->witness
                     ? ", or convert it with `kith install --witness`"
                     : ""));
  if (invited != nullptr && (options.reset || config->witness)) {
    const auto text = copier::read_file(kConfigPath);
    const auto rejoined = text ? rejoined_config(*text, *invited, options.reset) : text;
    config = rejoined ? parse_config(*rejoined, kConfigPath) : fail(rejoined.error());
    if (!config) return config;
  }
  if (invited != nullptr && invited->cluster != config->cluster)
    return fail(of_another_cluster(*config, *invited));
  const auto differs = [](const std::string& asked, const std::string& configured) {
    return !asked.empty() && asked != configured;
  };
  const char* key =
      differs(options.cluster, config->cluster)            ? "cluster"
      : differs(options.name, config->node.name)           ? "node.name"
      : differs(options.address, config->node.address)     ? "node.address"
      : differs(options.advertise, config->node.advertise) ? "node.advertise"
      : options.no_docker && config->witness               ? "witness"
      : (options.witness || options.no_docker) && !config->engine.docker_socket.empty()
          ? "engine.docker"
          : nullptr;
  if (key == nullptr) return config;
  return fail(std::string(kConfigPath) + " exists and has another value for " + key +
              "; edit the file, or leave the option out");
}

Result<Config> new_config(const InstallOptions& options, const Config* invited) {
  if (invited != nullptr) return with_options(*invited, options);
  if (options.witness)
    return fail(
        "a witness joins a cluster that exists; add --join -, or begin one here with --no-docker");
  Config config;
  config.cluster = options.cluster.empty() ? "home" : options.cluster;
  config.key = ClusterKey::generate().secret;
  return with_options(std::move(config), options);
}

// --- The plan ----------------------------------------------------------------------------------

struct Plan {
  const InitSystem& init;
  InitSystem::State before = init.state();
  Layout old_layout = Layout::installed(init.kind());
  Layout layout = old_layout;
  Config config = {};
  std::optional<Invited> invited = {};
  bool write_config = !is_accessible(kConfigPath);
  bool joins = false;
  bool waits_for_call = false;  ///< the cluster is behind NAT, and has to connect to this host
  bool was_removed = false;     ///< the cluster refuses this host's identity
  bool resets = false;          ///< its state is set aside
  bool rewrite_config = false;  ///< the file gets the invitation's key
  std::string package = {};     ///< the program, if a package provides it and systemd's units
  bool had_folder = false;      ///< data_dir, which may be an empty mount point
  bool had_data = false;
  bool was_witness = false;  ///< without Docker under 0.6.0 or earlier, which had no other kind
  std::vector<ServiceFile> edited = {};  ///< as the user left them

  [[nodiscard]] bool was_running() const { return before.active || before.starting; }
};

Status choose_prefix(const InstallOptions& options, Plan& plan) {
  plan.package = packaged_program().value_or("");
  if (std::error_code ignored;
      !plan.package.empty() &&
      (!options.prefix.empty() || !fs::equivalent(plan.package, kThisProgram, ignored)))
    return fail("a package provides " + plan.package +
                " on this host; upgrade the package, or run `" + plan.package + " install`");
  if (!plan.package.empty()) {
    plan.layout.prefix = kDefaultPrefix;
    return {};
  }
  if (!options.prefix.empty()) {
    const auto prefix = parse_prefix(options.prefix);
    if (!prefix) return fail(prefix.error());
    plan.layout.prefix = *prefix;
    if (Status kept = check_on_disk("--prefix", *prefix); !kept) return kept;
  }
  if (const std::string folder = plan.layout.prefix + "/bin"; is_read_only(folder))
    return fail(folder + " is read-only; name a writable folder with --prefix, such as /opt/kith");
  return {};
}

Status check_installed(const InstallOptions& options, Plan& plan) {
  const std::string program = plan.old_layout.program();
  const std::string installed = output_of({program, "--version"}).value_or("");
  if (!options.force && installed.starts_with("kith ") &&
      strverscmp(installed.c_str(), "kith " KITH_VERSION) > 0)
    return fail(program + " is " + installed +
                ", which is newer than this " KITH_VERSION "; add --force to downgrade");
  for (const ServiceFile& unit : plan.layout.units()) {
    const auto text = copier::read_file(unit.path);
    if (!text || is_unedited_unit(*text)) continue;
    if (!options.force)
      return fail(unit.path + " was edited or masked; move your changes to " +
                  plan.init.place_for_changes(unit) + ", then add --force to replace the unit");
    plan.edited.push_back({unit.path + ".edited", *text});
  }
  if (plan.write_config && plan.before.active)
    return fail(std::string("the service kith runs without ") + kConfigPath +
                "; put its configuration there first");
  return {};
}

/// All that does not depend on the cluster's key.
Status configure(const InstallOptions& options, const Config* invited, Plan& plan) {
  auto config =
      plan.write_config ? new_config(options, invited) : existing_config(options, invited);
  if (!config) return fail(config.error());
  plan.config = std::move(*config);
  // An upgrade does not depend on Docker, and the ports are the agent's own.
  if (plan.before.active) return {};
  if (Status kept = check_on_disk("data_dir", plan.config.data_dir); !kept) return kept;
  return check_host(plan.config);
}

/// What this host has from earlier must belong to the cluster that it is to be in.
Status check_same_cluster(Plan& plan) {
  const Config& config = plan.config;
  plan.was_removed = plan.invited && knows_of_removal(config.data_dir);
  if (plan.invited && !plan.was_removed && is_accessible(config.data_dir + "/identity"))
    if (const auto identity = load_identity(config.data_dir))
      plan.was_removed = is_shut_out(plan.invited->shared, *identity);
  if (!plan.invited && !plan.write_config && knows_of_removal(config.data_dir))
    return fail(kRemovedHost);
  plan.rewrite_config = !plan.write_config && (plan.was_removed || plan.resets);
  const ClusterKey wanted{plan.invited ? plan.invited->shared.key : config.key};
  if (plan.was_removed || plan.resets || stored_key(config.data_dir) == wanted) return {};
  if (plan.write_config ? !is_accessible(config.data_dir + "/state.db")
                        : wanted.secret == config.key)
    return {};
  // A member may have missed a rotation.
  if (plan.invited && is_accessible(config.data_dir + "/identity")) {
    std::vector<ClusterKey> keys = load_backup_keys(config.data_dir);
    if (!plan.write_config) keys.push_back({config.key});
    if (const auto identity = load_identity(config.data_dir);
        identity && shares_history(plan.invited->shared, *identity, keys)) {
      plan.rewrite_config = !plan.write_config;
      return {};
    }
  }
  if (!plan.write_config) return fail(of_another_cluster(config, plan.invited->shared));
  return fail(config.data_dir + " holds the state of an earlier cluster, but " + kConfigPath +
              " is missing; restore that file, or " +
              (plan.invited ? kJoinEmpty : "move the folder away"));
}

/// packaging/debian/preinst has the same refusal.
Status check_floor(const Plan& plan) {
  std::set<std::string> outdated;
  size_t own = 0;  // the restart of the last such host is no worse than its stop
  const auto nodes = ask_list(AgentClient(plan.config.api.socket), "/kith/v1/nodes");
  for (const Json& node : nodes.value_or(Json())) {
    const std::string state = text_at(node, "state");
    const std::string version = text_at(node, "version");
    if (state != "dead" && state != "left" && !version.empty() &&
        strverscmp(version.c_str(), kOldestPeer) < 0) {
      outdated.insert(text_at(node, "name") + " (" + version + ")");
      own += field(node, {"self"}) == true ? 1 : 0;
    }
  }
  if (!nodes || plan.invited) {
    Config cluster = plan.invited ? plan.invited->shared : plan.config;
    cluster.data_dir = plan.config.data_dir;
    if (const auto key = stored_key(cluster.data_dir); key && !plan.invited)
      cluster.key = key->secret;
    outdated.merge(outdated_hosts(cluster));
  }
  if (outdated.size() == own) return {};
  return fail(std::string("kith " KITH_VERSION " cannot run beside a kith older than ") +
              kOldestPeer + ", which runs on " + listed({outdated.begin(), outdated.end()}) +
              ". Without an outage: first install " + kOldestPeer +
              " on one host at a time. Or, with an outage: run " + plan.init.command("stop") +
              " on every such "
              "host, standbys first, and then install this version in the reverse order. Read "
              "docs/operations/upgrading.md first");
}

/// A package may have replaced the program already, but not the agent that runs.
bool ran_before_witnesses(const Plan& plan) {
  const auto status = ask_json(AgentClient(plan.config.api.socket), "/kith/v1/status");
  const std::string version =
      status ? "kith " + text_at(*status, "version")
             : output_of({plan.old_layout.program(), "--version"}).value_or("");
  return !plan.write_config && version.starts_with("kith ") &&
         strverscmp(version.c_str(), "kith 0.7") < 0;
}

Status make_plan(const InstallOptions& options, Plan& plan) {
  if (Status chosen = choose_prefix(options, plan); !chosen) return chosen;
  if (Status checked = check_installed(options, plan); !checked) return checked;
  if (options.join) {
    auto invited = accept_invitation(
        options, [&](const Config& stand_in) { return configure(options, &stand_in, plan); });
    if (!invited) return fail(invited.error());
    plan.invited = std::move(*invited);
  }
  if (Status done = configure(options, plan.invited ? &plan.invited->shared : nullptr, plan); !done)
    return done;
  if (plan.config.witness) {
    plan.joins = plan.joins || plan.invited;
    plan.rewrite_config = plan.invited && !plan.write_config;
    plan.had_folder = is_accessible(plan.config.data_dir);
    plan.had_data = !plan.invited;
    return {};
  }
  plan.was_witness =
      plan.config.engine.docker_socket.empty() && !options.no_docker && ran_before_witnesses(plan);
  plan.resets = options.reset;
  if (Status checked = check_same_cluster(plan); !checked) return checked;
  if (Status checked = check_floor(plan); !checked) return checked;
  plan.had_folder = is_accessible(plan.config.data_dir);
  const auto files = node_files(plan.config.data_dir);
  plan.had_data = plan.had_folder && (!files || !files->empty());
  if (!plan.invited) return {};
  const auto own = reach_cluster(plan.invited->shared);
  const std::string& outside = plan.config.node.advertise;
  plan.waits_for_call = !own && own.error().code == ErrorCode::kUnavailable && !outside.empty() &&
                        outside != kNoInbound;
  plan.joins = !plan.waits_for_call;
  if (plan.waits_for_call) return {};
  if (!own) return fail(own.error());
  if (plan.write_config) plan.config.join = plan.invited->shared.join;
  follow_address_family(*own, plan.config);
  return {};
}

// --- Carrying it out ---------------------------------------------------------------------------

/// Not undone after a failure. Where the mode cannot be changed, an upgrade goes on, and the agent
/// warns.
Status make_key_private(const Plan& plan) {
  const std::string& path = plan.config.exposed_key_file;
  if (path.empty()) return {};
  const std::string why =
      chmod(path.c_str(), 0600) == 0 ? "its file system keeps the mode" : std::strerror(errno);
  if (const auto warning = key_warning(plan.config)) {
    if (plan.was_running() || plan.before.enabled) return {};
    return fail(*warning + ", which kith could not do: " + why);
  }
  print("Other users of this host could read the cluster key, so kith has run `chmod 600 " + path +
        "`. If you do not trust them, run `kith key rotate`.\n");
  return {};
}

/// The earlier file is kept beside it.
Status rewrite_config(const Plan& plan, FileChanges& files) {
  const auto before = copier::read_file(kConfigPath);
  const auto after = before ? rejoined_config(*before, plan.invited->shared, plan.resets) : before;
  if (!after) return fail(after.error());
  if (Status kept = files.write(kEarlierConfig, *before, 0600); !kept) return kept;
  return files.write(kConfigPath, *after, 0600);
}

/// Not undone after a failure: the old identity is of no use any more.
Status become_new_node(Plan& plan) {
  if (plan.before.exists)
    if (Status stopped = plan.init.stop_and_disable(); !stopped) return stopped;
  plan.before.active = plan.before.starting = false;
  if (std::exchange(plan.rewrite_config, false)) {
    FileChanges files;
    if (Status written = rewrite_config(plan, files); !written) return written;
    files.keep();
    print(std::string("The earlier configuration is kept as ") + kEarlierConfig + ".\n");
  }
  const auto done =
      plan.resets ? set_state_aside(plan.config) : retire_identity(plan.config.data_dir, "removed");
  if (!done) return fail(done.error());
  print(plan.resets ? *done
                    : "This host was removed from the cluster, so it joins as a new node. Its "
                      "volumes stay, and its earlier state is kept in " +
                          *done + ".\n");
  return {};
}

Status write_program(const Layout& layout, FileChanges& files) {
  const auto program = copier::read_file(kThisProgram);
  if (!program) return fail(program.error());
  if (Status done = files.write(layout.program(), *program, 0755); !done) return done;
  for (HelpFile& file : layout.help_files()) {
    file.words.insert(file.words.begin(), layout.program());
    const auto text = output_of(file.words);
    if (!text) return fail(text.error());
    if (Status done = files.write(file.path, *text + "\n", 0644); !done) return done;
  }
  return {};
}

Status write_files(const Plan& plan, FileChanges& files) {
  for (const ServiceFile& unit : plan.edited)
    if (Status done = files.write(unit.path, unit.text, 0644); !done) return done;
  // The files of an earlier `kith install` would take precedence over the new ones.
  const Layout& old = plan.old_layout;
  const std::string program = plan.package.empty() ? plan.layout.program() : plan.package;
  if (std::error_code ignored; program != old.program() && !is_read_only(old.prefix) &&
                               !fs::equivalent(program, old.program(), ignored))
    for (const std::string& path : old.files_in_prefix())
      if (Status done = files.remove(path); !done) return done;
  if (plan.package.empty())
    if (Status done = write_program(plan.layout, files); !done) return done;
  const bool packaged_units = !plan.package.empty() && plan.layout.init == Init::kSystemd;
  const std::vector<ServiceFile> units = plan.layout.units(plan.package);
  for (const ServiceFile& unit : units)
    if (Status done = packaged_units || (plan.config.witness && &unit != &units.front())
                          ? files.remove(unit.path)
                          : files.write(unit.path, unit.text, unit.mode);
        !done)
      return done;
  if (plan.layout.init == Init::kOpenRc && !plan.config.engine.docker_socket.empty())
    if (Status done = add_gate_path(files); !done) return done;
  if (plan.rewrite_config) return rewrite_config(plan, files);
  if (!plan.write_config) return {};
  return files.write(kConfigPath,
                     privacy_comment(plan.config) + "# After a change, run " +
                         plan.init.command("restart") + ".\n" + config_text(plan.config),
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
    else if (any_state || state == "ready" || state == "witness" || state == "full member" ||
             state == "held down")
      out.name = text_of(member(node, "name"));
  }
  return out;
}

/// Why the agent keeps its data_dir out of the cluster; empty if it does not.
std::string kept_out(const std::map<std::string, std::string>& symptoms) {
  for (const char* code : {"foreign_state", "host_copied"})
    if (const auto at = symptoms.find(code); at != symptoms.end()) return at->second;
  return {};
}

/// Why an agent has exited for good, as it has noted in its data_dir; empty if it has not.
std::string exit_reason(const std::string& data_dir) {
  if (knows_of_removal(data_dir)) return kRemovedHost;
  const std::string copy = copier::read_file(data_dir + "/copy").value_or("");
  return copy.substr(0, copy.find('\n'));
}

Result<Members> start_agent(const Plan& plan, const Interruptions& interruptions) {
  const InitSystem& init = plan.init;
  const auto start_fault = [&](const std::string& what) {
    const std::string said = init.last_log_line();
    return what + (said.empty() ? "" : ": " + said) + "; see " + init.log();
  };
  if (Status done = init.reload(); !done) return fail(done.error());
  if (Status done = init.enable(); !done) return fail(done.error());
  const std::string& data_dir = plan.config.data_dir;
  const std::array unmoved = {load_address(data_dir), starting_address(plan.config).value_or("")};
  if (!init.restart()) return fail(start_fault("the agent does not start"));
  const std::string process = init.process();
  const AgentClient agent(plan.config.api.socket);
  Instant until = read_now().mono + kStartTime;
  while (!interruptions.arrive_within(100)) {
    const Members members = members_of(agent, plan.was_running());
    // An agent that meets the cluster at another of its addresses starts again there.
    if ((process.empty() || init.process() != process) &&
        std::ranges::count(unmoved, load_address(data_dir)) != 0) {
      if (!exit_reason(data_dir).empty()) return members;  // `settle` reports it
      return fail(start_fault("the agent exits after its start"));
    }
    if (!members.name.empty() && (!plan.joins || members.others > 0)) return members;
    const Instant now = read_now().mono;
    if (!members.name.empty()) until = std::min(until, now + kJoinTime);
    if (now < until) continue;
    // `settle` gives the reason, and the commands in it need the installation.
    if (!kept_out(symptoms_of(agent)).empty()) return members;
    if (members.name.empty()) return fail(start_fault("the agent does not become ready"));
    if (plan.config.witness) {
      const Json status = ask_json(agent, "/kith/v1/status").value_or(Json());
      return fail(listed(strings_in(field(status, {"warnings"}))));
    }
    return fail(
        "the cluster answers over TCP, but this host cannot join it; open port " +
        std::to_string(plan.config.gossip.port) +
        " for UDP and TCP in both directions. If the other hosts do not reach this one at " +
        load_address(data_dir) + ", name another address with --address");
  }
  return fail("interrupted");
}

Status undo(const Plan& plan, FileChanges& files, bool started) {
  if (!started) return files.undo();
  const bool discard = !plan.had_data && !plan.was_running();
  if (discard)  // removes the agent's networks and rules
    (void)AgentClient(plan.config.api.socket).ask("POST", "/kith/v1/leave?clean=1&force=1");
  (void)plan.init.stop_and_disable();
  if (!plan.before.exists) plan.init.stop_wireguard();
  if (discard && plan.init.process().empty())
    (void)(plan.had_folder ? empty_data_dir(plan.config.data_dir)
                           : copier::remove_tree(plan.config.data_dir));
  Status undone = files.undo();
  if (undone) undone = plan.init.reload();
  if (undone && plan.before.enabled) undone = plan.init.enable();
  if (undone && plan.was_running()) undone = plan.init.restart();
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
    if (!plan.config.witness) plan.init.enable_wireguard();
    remove_empty_drop_in_folders();  // after a package has taken over
    return members;
  }
  const Status undone = undo(plan, files, written.has_value());
  if (!undone)
    return fail(members.error().message +
                ". Undoing the installation failed too: " + undone.error().message);
  return fail(members.error().message + (plan.package.empty() || !plan.was_running()
                                             ? ". The installation was undone."
                                             : ". The package was not rolled back; if you upgraded "
                                               "it, install its previous version."));
}

/// Gives Docker and the other hosts time to answer the new agent. It may learn only then that it
/// was removed.
Status settle(const Config& config) {
  const AgentClient agent(config.api.socket);
  const Instant until = read_now().mono + kSettleTime;
  auto symptoms = symptoms_of(agent);
  while ((symptoms.contains("docker_silent") || symptoms.contains("not_synced")) &&
         !symptoms.contains("host_removed") && read_now().mono < until) {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    symptoms = symptoms_of(agent);
  }
  if (const std::string why = kept_out(symptoms); !why.empty()) return fail(why);
  if (symptoms.contains("host_removed") || knows_of_removal(config.data_dir))
    return fail(kRemovedHost);
  if (const std::string why = exit_reason(config.data_dir); !why.empty() && symptoms.empty())
    return fail(why);
  return {};
}

/// The agent warns only once there is an overlay network.
void warn_without_wireguard(const Config& config) {
  if (config.engine.docker_socket.empty() || config.overlay.encrypt == EncryptSetting::kPerNetwork)
    return;
  const auto symptoms = symptoms_of(AgentClient(config.api.socket));
  if (symptoms.contains("cannot_encrypt") || symptoms.contains("not_encrypted_yet")) return;
  const auto device = MeshDevice::open({.self = {}, .vxlan_port = config.overlay.port});
  if (const std::string lack = device ? (*device)->lack(read_now().mono) : ""; !lack.empty())
    print_err(
        "warning: this host cannot encrypt: %s. Until then it can run no service that has an "
        "overlay network or a published port. %s. `kith protect --all` needs neither.\n",
        lack.c_str(), kEncryptionOptOut);
}

void print_warnings(const Config& config) {
  warn_without_wireguard(config);
  if (!config.engine.docker_socket.empty() && is_read_only(protected_host::kGateFolder))
    print_err(
        "warning: %s is read-only, so kith cannot install %s there. This host can be neither home "
        "nor standby of `kith protect --all` or `--in-place`, unless /etc/fstab mounts a folder "
        "of a disk on it. `kith protect` and `kith deploy` work.\n",
        protected_host::kGateFolder, protected_host::kGatePath);
  const auto status = ask_json(AgentClient(config.api.socket), "/kith/v1/status");
  if (const Json* warnings = status ? member(*status, "warnings") : nullptr)
    for (const Json& warning : *warnings) print_err("warning: %s\n", text_of(&warning).c_str());
}

void report(const Plan& plan, const Members& members) {
  const Config& config = plan.config;
  for (const ServiceFile& unit : plan.edited)
    print("Your edited unit is kept as " + unit.path + ".\n");
  if (config.witness) {
    print("kith " KITH_VERSION " runs on " + members.name + ", as a witness of cluster " +
          config.cluster + ".\n");
    return;
  }
  print("kith " KITH_VERSION " runs on " + members.name + ", in cluster " + config.cluster + ".\n");
  if (plan.joins)
    print("It has joined " + std::to_string(members.others) +
          (members.others == 1 ? " other host.\n" : " other hosts.\n"));
  if (plan.waits_for_call)
    print("It has not joined yet, because it reaches no other host. On one of them, add " +
          config.node.advertise + " to `join` in " + kConfigPath + " and restart kith.\n");
  if (plan.write_config)
    print("Between the hosts, open ports " + std::to_string(config.gossip.port) +
          " (TCP and UDP), " +
          (config.overlay.encrypt == EncryptSetting::kPerNetwork
               ? std::to_string(config.overlay.port) + " and "
               : "") +
          std::to_string(config.overlay.wireguard_port) + " (UDP), and " +
          std::to_string(config.volumes.port) + " (TCP).\n" +
          "To add a host, run `kith invite` here and `kith install --join -` there.\n");
  if (plan.layout.prefix != plan.old_layout.prefix && plan.layout.prefix != kDefaultPrefix)
    print("Add " + plan.layout.prefix + "/bin to your PATH.\n");
  print_warnings(config);
}

Status install_planned(const InstallOptions& options, Plan& plan);

Status convert_to_witness(const Plan& member) {
  {
    const Interruptions interruptions;
    if (Status left = give_up_membership(member.config, member.init); !left) return left;
  }
  // Nothing can be undone now, so the agent stays, whether or not it has joined.
  Plan plan{member.init};
  if (Status started = install_planned({}, plan); !started)
    return fail(started.error().message +
                " This host is a witness all the same: run `kith install` again");
  const AgentClient agent(plan.config.api.socket);
  const Instant until = read_now().mono + kJoinTime;
  while (members_of(agent, true).others == 0 && read_now().mono < until)
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  if (members_of(agent, true).others != 0) return {};
  return fail("the witness has not joined yet, and keeps trying. `kith status` here says why");
}

/// With a new invitation, what an earlier witness has stored here is of no use.
Status become_new_witness(const InstallOptions& options, Plan& plan) {
  if (load_epoch(plan.config.data_dir) != 0)
    return fail(plan.config.data_dir + " holds the keys and secrets of a full member; " +
                start_anew(plan.config));
  const Json status =
      ask_json(AgentClient(plan.config.api.socket), "/kith/v1/status").value_or(Json());
  if (!options.force && plan.before.exists && is_accessible(plan.config.data_dir + "/state.db") &&
      field(status, {"enrolled"}) != false && field(status, {"refused"}) != true)
    return fail(
        "this host is a witness already. To upgrade it, run `kith install` without --join. To "
        "erase its "
        "votes and join anew, remove it with `kith node rm` on another host, and add --force");
  if (plan.before.exists)
    if (Status stopped = plan.init.stop_and_disable(); !stopped) return stopped;
  plan.before.active = plan.before.starting = plan.before.enabled = false;
  return is_accessible(plan.config.data_dir) ? empty_data_dir(plan.config.data_dir) : Status{};
}

Status install_planned(const InstallOptions& options, Plan& plan) {
  if (Status made = make_plan(options, plan); !made) return made;
  if (Status hidden = make_key_private(plan); !hidden) return hidden;
  if (plan.was_removed || plan.resets)
    if (Status renewed = become_new_node(plan); !renewed) return renewed;
  if (plan.config.witness && plan.invited)
    if (Status renewed = become_new_witness(options, plan); !renewed) return renewed;
  const auto members = carry_out(plan);
  if (!members) return fail(members.error());
  if (Status settled = settle(plan.config); !settled) return settled;
  report(plan, *members);
  if (plan.config.witness) return {};
  if (options.witness || plan.was_witness) {
    const std::string why = why_stay_member(plan.config, options.witness);
    if (why.empty()) return convert_to_witness(plan);
    const std::string stays =
        "stays a full member, with the cluster key and root on every host, because " + why +
        ". To make it a witness later, run `kith install --witness` here";
    if (options.witness) return fail("this host " + stays);
    print("This host " + stays + ".\n");
  }
  offer_docker_restart();
  offer_context(plan.config.api.socket, options);
  return {};
}

}  // namespace

int install(const InstallOptions& options) {
  const auto failed = [](const Error& error) {
    print_err("kith: %s\n", error.message.c_str());
    return 1;
  };
  const auto host = take_host("install");
  if (!host) return failed(host.error());
  Plan plan{*host->init};
  const Status done = install_planned(options, plan);
  return done ? 0 : failed(plan.invited ? plan.invited->explain(done.error()) : done.error());
}

}  // namespace kith::setup
