#include "cli/main.h"

#include <cstdio>
#include <vector>

#include <CLI/CLI.hpp>

#include "base/suggest.h"
#include "cli/alert_commands.h"
#include "cli/command_help.h"
#include "cli/commands.h"
#include "cli/import/import_command.h"
#include "cli/projects/alone_command.h"
#include "cli/projects/down_command.h"
#include "cli/projects/drill_command.h"
#include "cli/projects/eject_command.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/lifecycle_commands.h"
#include "cli/projects/move_stack.h"
#include "cli/projects/on_copy_command.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/projects/run_command.h"
#include "cli/report.h"
#include "cli/schedule_commands.h"
#include "cli/snapshots/files_command.h"
#include "cli/snapshots/restore_command.h"
#include "cli/snapshots/snapshot_commands.h"
#include "cli/snapshots/verify_command.h"
#include "cli/stack_commands.h"
#include "cli/terminal.h"
#include "cli/ui_commands.h"
#include "cli/update_command.h"
#include "cli/volume_commands.h"

namespace kith {
namespace {

struct Options {
  std::string socket;
  std::string format = "table";
  std::string config = "/etc/kith/kith.yaml";
  std::string cluster = "home";
  std::string slot;
  std::string since;
  std::string file;
  std::string network;
  std::vector<std::string> names;
  StackChoice stack;
  RestoreOptions restore;
  ImportChoice import;
  SnapshotSetup snapshots;
  SnapshotRestoreChoice snapshot_restore;
  UpdateChoice update;
  UiOptions ui;
  ReceiverOptions receiver;
  MuteOptions mute;
  bool check = false;
  bool updates = false;
  bool follow = false;
  bool all = false;
  LeaveOptions leave;
  bool shutdown = false;
  InstallOptions install;
  InviteOptions invite;
  UninstallOptions uninstall;
  bool dry_run = false;
  LogChoice logs;
  LifecycleChoice lifecycle;
  RunChoice one_off;
  ExecChoice exec;
  bool force = false;
  bool no_copy = false;
  bool new_home = false;
  bool whole_stack = false;
  bool yes = false;
  bool alone = false;
  bool on_copy = false;
  bool whole_host = false;
  std::vector<std::string> binds;
  bool orphans = false;
  bool no_trunc = false;
  bool verbose = false;
  std::string node;

  [[nodiscard]] AgentClient agent() const { return AgentClient(socket_path(socket)); }
  [[nodiscard]] Format shape() const {
    return format == "json" ? Format::kJson : no_trunc ? Format::kFullTable : Format::kTable;
  }
};

// Commands set `run`, which is called once everything has been understood.
class CommandLine {
 public:
  explicit CommandLine(const CliHooks& hooks) : hooks_(hooks) {
    app_.require_subcommand(1);
    app_.fallthrough();
    app_.add_option("--socket", options_.socket,
                    "The agent's socket (default: KITH_SOCKET, or /run/kith/docker.sock)");
    app_.set_version_flag("--version", "kith " KITH_VERSION);
    setup_commands();
    host_commands();
    cluster_commands();
    ui_commands();
    alert_commands();
    key_commands();
    protect_command();
    stack_commands();
    lifecycle_commands();
    logs_command();
    task_commands();
    image_commands();
    move_commands();
    volume_commands();
    table_commands();
    schedule_commands();
    conflict_commands();
    backup_commands();
    import_commands();
    snapshot_commands();
    help_commands();
    format_help(app_, "kith");
  }

  int run(int argc, char** argv) {
    std::vector<std::string> words(argv + 1, argv + argc);
    take_one_off_command(words);
    std::ranges::reverse(words);  // as CLI11 takes them
    try {
      app_.parse(words);
    } catch (const CLI::ParseError& e) {
      if (e.get_exit_code() == 0) return app_.exit(e);
      print_err("kith: %s\n", misunderstood(e).c_str());
      return 2;
    }
    return hooks_.parse_only ? 0 : run_();
  }

 private:
  /// All after the service of `kith run` is its command. CLI11 would take a command that begins
  /// with a dash, as for an entrypoint, for our own options.
  void take_one_off_command(std::vector<std::string>& words) {
    const auto skip_options = [&words](const CLI::App& of, size_t at) {
      for (; at < words.size() && words[at].starts_with('-'); ++at)
        if (const CLI::Option* option = of.get_option_no_throw(words[at]))
          if (option->get_items_expected_max() > 0) ++at;
      return at;
    };
    const size_t command = skip_options(app_, 0);
    if (command >= words.size() || words[command] != "run") return;
    const size_t end =
        std::min(skip_options(*app_.get_subcommand("run"), command + 1) + 1, words.size());
    options_.one_off.command.assign(words.begin() + static_cast<std::ptrdiff_t>(end), words.end());
    words.resize(end);
  }
  /// What was not understood, what may have been meant, and where more is said.
  std::string misunderstood(const CLI::ParseError& e) const {
    const CLI::App* at = &app_;
    std::string path = "kith";
    while (!at->get_subcommands().empty()) {
      at = at->get_subcommands().front();
      path += " " + at->get_name();
    }
    const std::string more = "`" + path + " --help` shows the usage";
    const auto strange = app_.remaining(true);
    if (strange.empty()) return std::string(e.what()) + "; " + more;
    std::vector<std::string> names;
    for (const CLI::App* command : at->get_subcommands([](const CLI::App*) { return true; }))
      names.push_back(command->get_name());
    for (const CLI::Option* option : at->get_options())
      for (const std::string& name : option->get_lnames()) names.push_back("--" + name);
    const bool of_compose = at == &app_ && (strange.front() == "up" || strange.front() == "pull");
    const std::string meant = of_compose ? "deploy" : nearest(strange.front(), names);
    return "'" + strange.front() + "' is not a known command or option; " +
           (meant.empty() ? "" : "did you mean `" + path + " " + meant + "`? ") + more;
  }
  CLI::App* add(CLI::App& parent, const char* name, const char* help, std::function<int()> run) {
    CLI::App* command = parent.add_subcommand(name, help);
    command->fallthrough();
    command->callback([this, run = std::move(run)] { run_ = run; });
    return command;
  }
  CLI::App* add_table(CLI::App& parent, const char* name, const char* help,
                      std::function<int()> run) {
    CLI::App* command = add(parent, name, help, std::move(run));
    command->add_option("--format", options_.format, "table or json")
        ->check(CLI::IsMember({"table", "json"}));
    return command;
  }
  /// For a table that shortens IDs or long text.
  CLI::App* add_cut_table(CLI::App& parent, const char* name, const char* help,
                          std::function<int()> run) {
    CLI::App* command = add_table(parent, name, help, std::move(run));
    command->add_flag("--no-trunc", options_.no_trunc, "Do not truncate output");
    return command;
  }
  CLI::App& group(const char* name, const char* help) {
    CLI::App* out = app_.add_subcommand(name, help);
    out->require_subcommand(1);
    out->fallthrough();
    return *out;
  }

  /// Which Compose files `command` reads, and how.
  void file_options(CLI::App* command, const char* file_flag = "-f,--file") {
    command
        ->add_option(file_flag, options_.stack.files,
                     "Compose file, or - for stdin; repeat for overrides (default: compose.yaml)")
        ->allow_extra_args(false);
    command
        ->add_option("--env-file", options_.stack.env_files,
                     "Read variables from this file, not .env")
        ->allow_extra_args(false);
    command->add_option("--project-directory", options_.stack.project_directory,
                        "Base of relative paths (default: the first file's directory)");
    command->add_option("--profile", options_.stack.profiles, "Enable a profile, or * for all")
        ->allow_extra_args(false);
  }
  /// For a command whose arguments are services, so that the project's name is an option.
  void project_options(CLI::App* command, const char* file_flag = "-f,--file") {
    file_options(command, file_flag);
    project_option(command, "");
  }
  /// `argument`: `NAME,` lets a plain name stand for the option.
  CLI::Option* project_option(CLI::App* command, const std::string& argument = "NAME,",
                              const std::string& otherwise = "that of this folder") {
    return command->add_option(argument + "-p,--project-name", options_.stack.name,
                               "The project (default: " + otherwise + ")");
  }
  /// Runs a command whose `services` may turn out to be a project's name.
  std::function<int()> on_services(const char* command, std::vector<std::string>& services,
                                   std::function<int()> run) {
    return [&o = options_, command, &services, run = std::move(run)] {
      const Status taken = take_project_name(o.agent(), command, o.stack, services);
      return taken ? run() : fail_with(taken.error());
    };
  }

  /// What `install` and `init` put into the configuration of a host that joins. Returns `--join`.
  CLI::Option* join_options(CLI::App* command, bool only_with_join) {
    InstallOptions& o = options_.install;
    CLI::Option* join = command->add_option_function<std::string>(
        "--join", [&o](const std::string& file) { o.join = file; },
        "Join a cluster with the invitation in this file; - is standard input");
    for (CLI::Option* option :
         {command->add_option("--name", o.name, "The node's name (default: the hostname)"),
          command->add_option("--address", o.address,
                              "The address that other hosts use, or a subnet that selects it"),
          command->add_option(
              "--advertise", o.advertise,
              "The public address or DNS name at which other sites reach this host"),
          command->add_flag("--witness", o.witness, "Only vote, without Docker, keys or secrets"),
          command->add_flag("--no-docker", o.no_docker, "Be a full member that runs no containers")
              ->excludes("--witness")})
      if (only_with_join) option->needs(join);
    return join->type_name("FILE");
  }

  void setup_commands() {
    InstallOptions& o = options_.install;
    CLI::App* install = add(app_, "install", "Install or upgrade kith on this host, and start it",
                            [this, &o] { return hooks_.setup.install(o); });
    CLI::Option* join = join_options(install, false);
    install->add_option("--cluster", o.cluster, "The name of a new cluster (default: home)")
        ->excludes(join);
    install
        ->add_option("--prefix", o.prefix,
                     "Install the program as DIR/bin/kith (default: /usr/local, or where it is)")
        ->type_name("DIR");
    CLI::Option* context =
        install->add_flag("--context", o.context, "Create and select the Docker context kith");
    install->add_flag("--no-context", o.no_context, "Do not offer the Docker context")
        ->excludes(context);
    install->add_flag("-f,--force", o.force, "Replace an edited unit or a newer version");
    install
        ->add_flag("--reset", o.reset,
                   "Set aside the state of another cluster, as `kith reset` does")
        ->needs(join);
    CLI::App* invite =
        add(app_, "invite", "Print a single-use invitation for `kith install --join`",
            [this] { return hooks_.setup.invite(options_.config, options_.invite); });
    CLI::Option* with_key = invite->add_flag(
        "--with-key", options_.invite.with_key,
        "Include the cluster key, which admits any number of hosts until it is rotated");
    CLI::Option* witness =
        invite->add_flag("--witness", options_.invite.witness, "Admit a witness, and nothing else")
            ->excludes(with_key);
    invite
        ->add_option("--address", options_.invite.address,
                     "The address or DNS name of a witness that cannot reach this host")
        ->needs(witness);
    invite->add_flag("--once")
        ->description("Admit one host, and leave the cluster key out (the default)")
        ->excludes(with_key);
    invite->add_option("--ttl", options_.invite.ttl, "How long it lasts, up to 7d")
        ->capture_default_str()
        ->excludes(with_key);
    invite->add_option("--config", options_.config, "The agent's configuration file")
        ->capture_default_str();
    UninstallOptions& leaving = options_.uninstall;
    CLI::App* uninstall =
        add(app_, "uninstall", "Move this host's tasks away, remove kith, and list what stays",
            [this, &leaving] { return hooks_.setup.uninstall(leaving); });
    uninstall->add_flag("-f,--force", leaving.force, "Uninstall even if a project needs this host");
    uninstall->add_flag(
        "--purge", leaving.purge,
        "Also remove kith's copies, image tags and networks, but no only or newest copy");
    uninstall->add_flag("-y,--yes", leaving.yes, "Do not ask");
    CLI::App* reset =
        add(app_, "reset", "Make a cloned or foreign host a new, empty one, keeping volumes",
            [this] { return hooks_.setup.reset(options_.config, options_.force); });
    reset->add_flag("-f,--force", options_.force, "Reset even a working member");
    CLI::App* confirm =
        add(app_, "confirm", "Accept this host's state for this machine and the configured key",
            [this] { return hooks_.setup.confirm(options_.config); });
    for (CLI::App* command : {reset, confirm})
      command->add_option("--config", options_.config, "The agent's configuration file")
          ->capture_default_str();
  }

  void host_commands() {
    Options& o = options_;
    CLI::App* agent = add(app_, "agent", "Run the agent of this host",
                          [this] { return hooks_.agent(options_.config, options_.check); });
    agent->add_option("--config", o.config, "The configuration file, the same on every host")
        ->capture_default_str();
    agent->add_flag("--check", o.check, "Validate the configuration and exit");
    CLI::App* init =
        add(app_, "init", "Print a configuration for a new cluster, or to join one", [this, &o] {
          return o.install.join ? hooks_.setup.init_joined(o.install) : hooks_.init(o.cluster);
        });
    CLI::Option* join = join_options(init, true);
    init->add_option("--cluster", o.cluster, "The cluster's name")
        ->capture_default_str()
        ->excludes(join);
    init->add_option("--output", o.install.output, "Write a new private file instead of printing")
        ->type_name("FILE")
        ->needs(join);
    add(app_, "version", "Print the version and the commit", [this] {
      print_out("kith %s (commit %s)\n", KITH_VERSION, hooks_.commit.c_str());
      return 0;
    });
    CLI::App* leave =
        add(app_, "leave", "Remove this host from the cluster and stop its agent", [this, &o] {
          return o.shutdown ? hooks_.setup.hand_over(o.socket) : leave_cluster(o.agent(), o.leave);
        });
    CLI::Option* keep =
        leave->add_flag("--keep-running", o.leave.keep_running, "Keep the containers running");
    leave
        ->add_flag("--clean", o.leave.clean,
                   "Also remove kith's networks, firewall rules and data_dir, but no volumes")
        ->excludes(keep);
    leave->add_flag("-f,--force", o.leave.force,
                    "Leave even if services need its vote, or clean without another host");
    leave
        ->add_flag("--shutdown", o.shutdown,
                   "Move this host's tasks but stay a member; a restart of the unit moves none")
        ->excludes("--keep-running", "--clean");
  }

  void cluster_commands() {
    Options& o = options_;
    add_cut_table(app_, "status", "Show what is wrong, and whether projects are up and protected",
                  [&o] { return show_status(o.agent(), o.verbose, o.shape()); })
        ->add_flag("-v,--verbose", o.verbose,
                   "Also show every consequence, healthy services, IDs and counters");
    add_table(app_, "doctor",
              "Check services, hosts, disks, clocks and the network, and suggest fixes",
              [&o] { return show_checks(o.agent(), o.verbose, o.shape()); })
        ->add_flag("-v,--verbose", o.verbose,
                   "Also show every consequence, and every check that passes");
    CLI::App& node = group("node", "Manage nodes");
    add_table(node, "ls", "List nodes", [&o] { return list_nodes(o.agent(), o.shape()); });
    CLI::App* node_rm = add(node, "rm", "Remove nodes that are down or have left",
                            [&o] { return remove_nodes(o.agent(), o.names, o.force); });
    node_rm->add_option("NODE", o.names, "Names or IDs")->required();
    node_rm->add_flag("-f,--force", o.force,
                      "Ban it and rotate the cluster key, even if it is up or already removed");
    CLI::App& service = group("service", "List services and their tasks");
    add_cut_table(service, "ls", "List services",
                  [&o] { return list_services(o.agent(), o.shape()); });
    add_cut_table(service, "ps", "List the tasks of services",
                  [&o] { return list_service_tasks(o.agent(), o.names, o.shape()); })
        ->add_option("SERVICE", o.names, "Names or IDs")
        ->required();
  }

  void ui_commands() {
    Options& o = options_;
    CLI::App* ui = app_.add_subcommand("ui", "Print a one-time login link for the dashboard");
    ui->fallthrough()->require_subcommand(0, 1)->callback([this, ui, &o] {
      if (ui->get_subcommands().empty()) run_ = [&o] { return print_login_link(o.agent(), o.ui); };
    });
    ui->add_option("--expires", o.ui.expires, "How long the login lasts, such as 12h; default 7d");
    ui->add_option("--url", o.ui.url, "Where your browser reaches this host's dashboard");
    add_table(*ui, "ls", "List the logins of this host's dashboard",
              [&o] { return list_logins(o.agent(), o.shape()); });
    CLI::App* revoke = add(*ui, "revoke", "End logins of this host's dashboard",
                           [&o] { return revoke_logins(o.agent(), o.names, o.all); });
    CLI::Option* ids = revoke->add_option("ID", o.names, "As `kith ui ls` shows them");
    revoke->add_flag("-a,--all", o.all, "All logins, and unused links")->excludes(ids);
  }

  void alert_commands() {
    Options& o = options_;
    CLI::App& alerts = group("alerts", "Send faults and failovers to a phone or a chat");
    CLI::App* put = add(alerts, "add", "Add or replace a receiver, and test it from every host",
                        [&o] { return add_receiver(o.agent(), o.receiver); });
    put->add_option("NAME", o.receiver.name, "A name of your choice")->required();
    put->add_option("FILE", o.receiver.file, "The URL, then one header per line (default: stdin)");
    CLI::Option* heartbeat = put->add_flag("--heartbeat", o.receiver.heartbeat,
                                           "Request the URL regularly while alerts work");
    put->add_option(
           "--format", o.receiver.format,
           "ntfy, gotify, discord, telegram, slack or json (default: by the URL, else ntfy)")
        ->excludes(heartbeat);
    put->add_option("--delay", o.receiver.delay, "How long a fault must last; default 2m")
        ->excludes(heartbeat);
    put->add_option("--every", o.receiver.every, "The time between heartbeats; default 1m")
        ->needs(heartbeat);
    put->add_flag("--no-test", o.receiver.no_test, "Do not send a test first");
    add_table(alerts, "ls", "List the receivers, and whether delivery works",
              [&o] { return list_receivers(o.agent(), o.shape()); });
    add(alerts, "rm", "Remove receivers", [&o] { return remove_receivers(o.agent(), o.names); })
        ->add_option("NAME", o.names, "As `kith alerts ls` shows them")
        ->required();
    CLI::App* test = add(alerts, "test", "Send a test message from every host",
                         [&o] { return test_receivers(o.agent(), o.names, o.node); });
    test->add_option("NAME", o.names, "The receivers (default: all)");
    test->add_option("--node", o.node, "Only from this host");
    CLI::App* mute = add(alerts, "mute", "Send no alerts about a host or a project for a time",
                         [&o] { return mute_alerts(o.agent(), o.mute); });
    mute->add_option("--for", o.mute.length, "How long, such as 45m, 2h or 3d; at most 30d");
    CLI::App* unmute = add(alerts, "unmute", "End a mute early",
                           [&o] { return unmute_alerts(o.agent(), o.mute); });
    for (CLI::App* command : {mute, unmute}) {
      CLI::Option* name = command->add_option("NAME", o.mute.name, "A host or a project");
      CLI::Option* host = command->add_option("--node", o.mute.host, "The host")->excludes(name);
      command->add_option("-p,--project-name", o.mute.project, "The project")->excludes(name, host);
    }
  }

  void key_commands() {
    Options& o = options_;
    CLI::App& key = group("key", "Manage the cluster's encryption keys");
    add_table(key, "ls", "List the keys, and which hosts lack each",
              [&o] { return list_keys(o.agent(), o.shape()); });
    add(key, "rotate", "Replace the primary key on all hosts, without downtime",
        [&o] { return rotate_keys(o.agent()); });
    add(key, "add", "Add a key, which only decrypts until it is made primary", [&o] {
      return add_key(o.agent(), o.file);
    })->add_option("FILE", o.file, "A file with 32 bytes in base64 (default: a new key)");
    CLI::App* use = add(key, "use", "Make a key the primary, which encrypts",
                        [&o] { return use_key(o.agent(), o.slot, o.force); });
    use->add_option("ID", o.slot, "The key's ID, or a prefix of it")->required();
    use->add_flag("-f,--force", o.force,
                  "Even if reachable hosts lack it; they are cut off until they fetch it");
    CLI::App* rm = add(key, "rm", "Remove keys that are no longer needed",
                       [&o] { return remove_keys(o.agent(), o.names, o.force); });
    rm->add_option("ID", o.names, "IDs, or prefixes of them")->required();
    rm->add_flag("-f,--force", o.force,
                 "Even if a host has no newer key; it then needs the new key in its kith.yaml");
  }

  void protect_command() {
    Options& o = options_;
    ProtectChoice& flags = o.stack.protect;
    CLI::App* protect =
        add(app_, "protect", "Give this host's containers a standby host: `kith protect --all`",
            [&o, &flags] {
              flags.asked = true;
              if (flags.all && !flags.sync.empty() && !o.stack.name.empty())
                return fail_with("--all chooses for the whole host. Leave out --all or -p");
              if (flags.all || flags.in_place) return protect_in_place(o.agent(), o.stack);
              if (!flags.standby.empty() || !flags.skip.empty() || flags.stay)
                return fail_with("--standby, --skip and --stay need --all or --in-place");
              if (!flags.return_after.empty())
                return fail_with("--return-after needs --all or --in-place");
              return flags.off ? end_protection(o.agent(), o.stack)
                               : protect_project(o.agent(), o.stack);
            });
    project_option(protect, "NAME,", "that of this folder; --all needs none");
    protect->add_flag("--all", flags.all, "Protect all containers of this host");
    protect
        ->add_flag("--in-place", flags.in_place,
                   "Protect only this project, and those linked to it")
        ->excludes("--all");
    protect->add_option("--standby", flags.standby, "The host that takes over")->type_name("HOST");
    protect->add_option("--skip", flags.skip, "Leave this project or container out")
        ->allow_extra_args(false)
        ->type_name("NAME");
    protect->add_flag_function(
        "--stay,!--no-stay", [&flags](int64_t sum) { flags.stay = sum > 0; },
        "Stay on the standby after a failover, or move back (the default)");
    protect
        ->add_option("--return-after", flags.return_after, "The wait before that move; default 5m")
        ->type_name("DURATION");
    protect
        ->add_option("--address", flags.address, "An unused LAN address that follows it, or none")
        ->type_name("IP");
    protect->add_option("--exclude", flags.exclude, "Do not copy this folder, file or volume")
        ->allow_extra_args(false)
        ->type_name("PATH");
    protect->add_option("--include", flags.include, "Undo an --exclude or a --skip")
        ->allow_extra_args(false)
        ->type_name("PATH");
    protect
        ->add_option(
            "--failover", flags.failover,
            "majority, eager, manual, or the default, auto: manual with two hosts, else automatic")
        ->type_name("POLICY")
        ->check(CLI::IsMember({"auto", "majority", "eager", "manual"}).description(""));
    protect
        ->add_flag("--sync{true},--no-sync{false}", flags.sync,
                   "Replies wait for the standby always, or never")
        ->disable_flag_override()
        ->multi_option_policy(CLI::MultiOptionPolicy::Throw);
    protect
        ->add_flag_callback(
            "--auto-sync", [&flags] { flags.sync = "auto"; },
            "The default: they wait, but not for a distant standby or an SD card")
        ->excludes("--sync");
    protect
        ->add_option("--copies", flags.copies, "How many hosts have the data: 2 (the default) or 3")
        ->check(CLI::Validator(
            [](const std::string& count) {
              return count == "2" || count == "3" ? "" : "'" + count + "' is neither 2 nor 3";
            },
            ""));
    protect->add_flag("--off", flags.off, "End the protection")
        ->excludes("--address", "--exclude", "--include", "--failover", "--all", "--in-place",
                   "--sync", "--auto-sync", "--copies");
    protect->add_flag("--dry-run", o.stack.dry_run, "Only show the plan");
    protect->add_flag("-y,--yes", flags.yes, "Do not ask");
    protect->add_flag("--force", o.stack.force, "Replace newer or other project files with these");
    protect->add_flag("--with-registry-auth", o.stack.with_registry_auth,
                      "Send registry credentials to the hosts");
    protect->add_option("--timeout", o.stack.timeout_s, "Seconds to wait without progress")
        ->capture_default_str();
    file_options(protect);
    for (const char* name :
         {"--all", "--in-place", "--standby", "--skip", "--stay", "--return-after"})
      protect->get_option(name)->group("A protected host, where nothing restarts");
    for (const char* name : {"--off", "--force", "--with-registry-auth", "--file", "--env-file",
                             "--project-directory", "--profile"})
      protect->get_option(name)->group(
          "Without --all or --in-place, this folder's project becomes a stack with a standby");
  }

  void stack_commands() {
    Options& o = options_;
    CLI::App* deploy = add(app_, "deploy", "Start or update a project from its Compose file",
                           [&o] { return deploy_stack(o.agent(), o.stack); });
    CLI::App* diff = add(app_, "diff", "Show what deploying a Compose file would change",
                         [&o] { return diff_stack(o.agent(), o.stack); });
    for (CLI::App* command : {deploy, diff}) {
      file_options(command);
      command->add_flag("--prune", o.stack.prune, "Remove services that are no longer in the file");
      project_option(command);
    }
    CLI::Option* build = deploy->add_flag("--build", o.stack.build,
                                          "Also build images that exist here or in a registry");
    deploy->add_flag("--no-build", o.stack.no_build, "Build no image")->excludes(build);
    deploy->add_flag("--dry-run", o.stack.dry_run, "Only show what would change");
    deploy->add_flag("--force", o.stack.force, "Replace newer project files with these");
    CLI::Option* detach =
        deploy->add_flag("-d,--detach", o.stack.detach, "Do not wait for the services to converge");
    deploy
        ->add_flag("--adopt", o.stack.adopt,
                   "Take over the Compose project of this name on this host, with its data")
        ->excludes(detach);
    deploy->add_flag("-y,--yes", o.stack.protect.yes,
                     "Do not ask before an adoption loses files outside volumes");
    deploy->add_flag("--snapshot", o.stack.snapshot,
                     "Take a snapshot first, to bring back images and data if the deploy fails");
    deploy->add_flag("--with-registry-auth", o.stack.with_registry_auth,
                     "Send registry credentials to the hosts");
    deploy
        ->add_option("--timeout", o.stack.timeout_s, "Seconds to wait for the services to converge")
        ->capture_default_str();
  }

  void lifecycle_commands() {
    Options& o = options_;
    CLI::App* stop = add(app_, "stop", "Stop the project's services, keeping their data",
                         on_services("stop", o.lifecycle.services, [&o] {
                           return stop_services(o.agent(), o.stack, o.lifecycle);
                         }));
    const auto start_stopped = on_services("start", o.lifecycle.services, [&o] {
      return o.alone ? start_services_alone(o.agent(), o.stack, o.lifecycle, o.yes)
                     : start_services(o.agent(), o.stack, o.lifecycle);
    });
    CLI::App* start =
        add(app_, "start", "Start the project's stopped services", [&o, start_stopped] {
          if (!o.on_copy) return start_stopped();
          if (!o.lifecycle.services.empty())
            return fail_with("--on-copy starts a whole project. Name it with `-p " +
                             o.lifecycle.services.front() + "`");
          return start_project_on_copy(o.agent(), o.stack, o.yes);
        });
    start->add_flag("--alone", o.alone, "Run on this host's copy although most hosts are off");
    start
        ->add_flag("--on-copy", o.on_copy,
                   "Run a project on its older copy, if its newest data is on another host")
        ->excludes("--alone");
    start->add_flag("-y,--yes", o.yes, "Do not ask");
    CLI::App* restart = add(app_, "restart", "Restart the project's services",
                            on_services("restart", o.lifecycle.services, [&o] {
                              return restart_services(o.agent(), o.stack, o.lifecycle);
                            }));
    for (CLI::App* command : {stop, start, restart}) {
      project_options(command);
      command->add_option("SERVICE", o.lifecycle.services,
                          "As in the Compose file (default: all), or a project");
    }
    CLI::App* down =
        add(app_, "down", "Stop the project and free its ports, keeping all data", [&o] {
          const Status taken = take_whole_project(o.agent(), o.stack, o.slot);
          return taken ? take_down(o.agent(), o.stack, o.lifecycle) : fail_with(taken.error());
        });
    project_options(down);
    down->add_option("NAME", o.slot, "The same as -p")->excludes("--project-name");
    for (CLI::App* command : {stop, restart, down})
      command
          ->add_option_function<uint32_t>(
              "-t,--timeout", [&o](uint32_t s) { o.lifecycle.grace_s = s; },
              "Seconds until a container is killed (default: its stop_grace_period)")
          ->check(CLI::Range(0, 86'400));
    for (CLI::App* command : {start, restart})
      command->add_option("--wait-timeout", o.stack.timeout_s, "Seconds to wait until they run")
          ->capture_default_str();
    start->add_flag("--wait")->description("Wait until they run, which is the default");
    restart->add_flag("--no-deps")->description("Restart no other service, which is the default");
  }

  void logs_command() {
    Options& o = options_;
    CLI::App* logs =
        add(app_, "logs", "Show the logs of the project, or of services, replicas or tasks",
            on_services("logs", o.names,
                        [&o] { return show_logs(o.agent(), o.stack, o.names, o.logs); }));
    logs->add_option("NAME", o.names, "A service, a replica or a project (default: this folder's)");
    logs->add_flag("-f,--follow", o.logs.follow, "Follow log output");
    logs->add_flag("-t,--timestamps", o.logs.timestamps, "Show timestamps");
    logs->add_option("--since", o.logs.since, "A timestamp, or a relative time such as 10m");
    logs->add_option("--until", o.logs.until, "The same, for the end of the log");
    logs->add_option("-n,--tail", o.logs.tail,
                     "Number of lines to show from the end of each task's log");
    logs->add_option("--index", o.logs.index, "Only this replica of the service");
    logs->add_flag("--no-log-prefix", o.logs.no_prefix, "Leave out the replica and the host");
    logs->add_flag("--no-color")->description("Do not colour the prefix, which is the default");
    project_options(logs, "--file");
  }

  /// What follows its first argument is the container's command, and no option of ours.
  CLI::App* add_process(const char* name, const char* help, ExecChoice& process,
                        std::function<int(const std::vector<std::string>&)> run) {
    CLI::App* command = app_.add_subcommand(name, help);
    command->callback([this, command, run = std::move(run)] {
      run_ = [command, run] { return run(command->remaining()); };
    });
    command->prefix_command()->fallthrough(false);
    command->add_flag_function(
        "-i,--interactive",
        [&process](int64_t count) {
          process.interactive = count > 0;
          process.no_input = count <= 0;
        },
        "Keep stdin open (the default for a service of the project)");
    command->add_flag("-t,--tty", process.terminal,
                      "Allocate a pseudo-TTY (likewise, at a terminal)");
    command->add_flag("-T,--no-tty,--no-TTY", process.no_terminal, "Allocate none");
    command->add_flag("-d,--detach", process.detach, "Run the command in the background");
    command->add_option("-u,--user", process.user, "User, as NAME or NAME:GROUP");
    command->add_option("-w,--workdir", process.directory,
                        "Working directory inside the container");
    command
        ->add_option("-e,--env", process.environment, "Set an environment variable, as NAME=VALUE")
        ->allow_extra_args(false);
    project_options(command);
    return command;
  }

  void task_commands() {
    Options& o = options_;
    CLI::App* exec = add_process(
        "exec", "Run a command in a service's container, on any host", o.exec,
        [&o](const auto& command) {
          const Status named = check_service_name(o.agent(), "exec", o.stack, o.slot, command);
          return named ? exec_in(o.agent(), o.stack, o.slot, command, o.exec)
                       : fail_with(named.error());
        });
    exec->add_option("SLOT", o.slot,
                     "A service of the project or a replica, such as web.2, and the command")
        ->required();
    CLI::App* run =
        add_process("run", "Run a command in a new container of a service, beside its data",
                    o.one_off.process, [&o](const auto& unknown) {
                      const Status named = check_service_name(o.agent(), "run", o.stack,
                                                              o.one_off.service, o.one_off.command);
                      if (!named) return fail_with(named.error());
                      if (unknown.empty()) return run_one_off(o.agent(), o.stack, o.one_off);
                      print_err("kith: run has no option '%s'; `kith run --help` shows the usage\n",
                                unknown.front().c_str());
                      return 2;
                    });
    run->add_option("SERVICE", o.one_off.service,
                    "As in the Compose file, and the command (default: its own)")
        ->required();
    run->add_option_function<std::string>(
        "--entrypoint", [&o](const std::string& line) { o.one_off.entrypoint = line; },
        "Replace the entrypoint");
    run->add_option("-v,--volume", o.one_off.volumes,
                    "Also mount a path of this host, as PATH:TARGET[:ro]")
        ->allow_extra_args(false);
    run->add_flag("--no-deps", o.one_off.no_deps, "Do not start the services that it depends on");
    run->add_flag("--rm")->description("Remove the container afterwards, which is the default");
    run->add_option("--wait-timeout", o.stack.timeout_s, "Seconds to wait until it can start")
        ->capture_default_str();
    CLI::App* cp = add(app_, "cp", "Copy files to or from a service's container", [&o] {
      return copy_files(o.agent(), o.stack, o.names[0], o.names[1], o.exec.index);
    });
    cp->add_option("PATH", o.names, "Source and destination; one is SERVICE:PATH or SLOT:PATH")
        ->required()
        ->expected(2);
    project_options(cp);
    for (CLI::App* command : {exec, cp})
      command->add_option("--index", o.exec.index,
                          "Which replica of the service (default: the first)");
  }

  void image_commands() {
    Options& o = options_;
    CLI::App& images = group("images", "Copy images between hosts");
    CLI::App* push = add(images, "push", "Send an image of this host to others",
                         [&o] { return push_image(o.agent(), o.slot, o.names); });
    push->add_option("IMAGE", o.slot, "An image on this host")->required();
    push->add_option("NODE", o.names, "Names or IDs (default: all reachable hosts)");
    CLI::App* update = add_table(
        app_, "update", "Update projects to newer images, and undo that if they fail", [&o] {
          return o.check ? check_updates(o.agent(), o.names, o.shape())
                         : update_projects(o.agent(), o.names, o.update);
        });
    CLI::Option* check =
        update->add_flag("--check", o.check, "Only list the tags that have a newer image");
    update->get_option("--format")->needs(check);
    CLI::Option* names =
        update->add_option("NAME", o.names, "Projects, services or protected hosts");
    update->add_flag("--all", o.update.all, "All of them, one after the other")->excludes(names);
    update
        ->add_flag("-y,--yes", o.update.yes,
                   "Also update what kith could not undo, without a question")
        ->excludes(check);
    update->add_option("--watch", o.update.watch_s, "Seconds for which the new version must work")
        ->capture_default_str()
        ->excludes(check);
    update
        ->add_option("--timeout", o.update.timeout_s, "Seconds in which the new version must start")
        ->capture_default_str()
        ->excludes(check);
    update
        ->add_option("--min-age", o.update.min_age,
                     "Wait until a new image is this old, such as 3d")
        ->excludes(check);
    CLI::Option* schedule =
        update
            ->add_option_function<std::string>(
                "--schedule", [&o](const std::string& cron) { o.update.schedule = cron; },
                "Update at these times from now on, such as '0 4 * * *'; or off, or default")
            ->excludes(check);
    update->add_option("--timezone", o.update.timezone, "Of the schedule (default: UTC)")
        ->needs(schedule);
    update
        ->add_flag("--unattended", o.update.unattended,
                   "As a schedule does: retry no image, and reuse a registry's answer of today")
        ->excludes(check, schedule);
  }

  void backup_commands() {
    Options& o = options_;
    add(app_, "backup",
        "Export the cluster's definitions, but no volume data; `kith snapshot` backs that up",
        [&o] { return backup_to(o.agent(), o.file); })
        ->add_option("FILE", o.file, "The encrypted file to write, or - for stdout")
        ->required();
    CLI::App* restore =
        add(app_, "restore", "Import all definitions of an export, or change nothing",
            [&o] { return restore_from(o.agent(), o.file, o.restore); });
    restore->add_option("FILE", o.file, "A file from kith backup, or - for stdin")->required();
    restore->add_flag("--dry-run", o.restore.dry_run, "Only show what would change");
    restore->add_flag("-f,--force", o.restore.force,
                      "Overwrite objects that were changed after the export");
    restore->add_flag("--skip-unreadable", o.restore.skip_unreadable,
                      "Skip and list objects that this version cannot read");
    restore->add_option("--key-file", o.restore.key_file,
                        "A file with the key of the cluster that made the export");
  }

  void import_commands() {
    ImportChoice& choice = options_.import;
    CLI::App* swarm = add(group("import", "Take over the services of another cluster"), "swarm",
                          "On a Swarm manager: take over its services, with their data and secrets",
                          [this, &choice] { return import_swarm(options_.agent(), choice); });
    swarm->add_flag("--dry-run", choice.dry_run, "Only show the plan");
    swarm->add_flag("--undo", choice.undo, "Give the services back to Swarm");
    swarm->add_flag("-y,--yes", choice.yes, "Do not ask");
    swarm->add_flag("--with-registry-auth", choice.with_registry_auth,
                    "Send registry credentials to the hosts");
    swarm
        ->add_option("--timeout", choice.timeout_s, "Seconds to wait for services to stop or start")
        ->capture_default_str();
  }

  void snapshot_restore_command(CLI::App& snapshot) {
    Options& o = options_;
    SnapshotRestoreChoice& choice = o.snapshot_restore;
    CLI::App* restore =
        add(snapshot, "restore", "Bring back a project's data, images and files", [&o, &choice] {
          if (!o.stack.name.empty()) choice.snapshot = std::exchange(choice.project, o.stack.name);
          return restore_snapshot(o.agent(), choice);
        });
    CLI::Option* project =
        restore->add_option("PROJECT", choice.project, "By default that of this folder");
    CLI::Option* id =
        restore->add_option("SNAPSHOT", choice.snapshot, "Its ID; by default the latest good one");
    CLI::Option* all =
        restore->add_flag("--all", choice.all, "Every project that this cluster lacks")
            ->excludes(project);
    project_option(restore, "")->excludes(all, id);
    CLI::Option* at =
        restore
            ->add_option("--at", choice.at,
                         "The newest restore point or snapshot up to then: 10m, 14:05 or a date")
            ->check([](const std::string& time) { return time.empty() ? "name a time" : ""; })
            ->excludes(all, id);
    CLI::Option* dry = restore->add_flag("--dry-run", choice.dry_run, "Only show the plan");
    CLI::Option* into =
        restore->add_option("--into", choice.into, "Write it to a new folder of this host instead")
            ->check([](const std::string& name) { return name.empty() ? "name a folder" : ""; })
            ->excludes(all, dry);
    restore->add_option("--host", choice.hosts, "OLD=NEW: a host that takes another's place")
        ->allow_extra_args(false);
    CLI::Option* env = restore->add_option("--env-file,--recovery-file", choice.setup.env_file,
                                           "In a new cluster: set up this repository first");
    restore->add_option("--image", choice.setup.image, "As for setup")->needs(env);
    restore->add_option("--ssh-key", choice.setup.ssh_key, "As for setup")->needs(env);
    restore->add_option("--known-hosts", choice.setup.known_hosts, "As for setup")->needs(env);
    restore->add_flag("--second", choice.second, "From the second repository")->excludes(env);
    restore->add_flag("--for-update", choice.for_update)->group("");
    CLI::Option* keep =
        restore->add_option("--keep", choice.keep, "Leave this volume or absolute path as it is")
            ->allow_extra_args(false);
    CLI::Option* path =
        restore->add_option("--path", choice.path, "Only this file or folder")
            ->check([](const std::string& name) { return name.empty() ? "name a path" : ""; })
            ->excludes(all, keep);
    CLI::Option* skip =
        restore->add_flag("--skip-damaged", choice.skip_damaged,
                          "Restore the rest if files are damaged or attributes refused");
    restore->add_flag("--undo", choice.undo, "Put back what the last restore replaced")
        ->excludes(all, id, at, into, keep, path, skip);
    restore->add_flag("--ignore-missing-images", choice.ignore_missing_images,
                      "Restore the data even if an image cannot be had");
    restore->add_flag("-d,--detach", choice.detach, "Begin it, and do not wait for its end")
        ->excludes(dry, into);
    restore->add_flag("--abandon", choice.abandon, "Give up an unfinished restore")
        ->excludes(all, dry, into);
    restore->add_option("--timeout", choice.timeout_s, "Seconds for each wait but the download")
        ->check(CLI::Range(10, 86400));
    restore->add_flag("-y,--yes", choice.yes, "Do not ask");
  }

  void snapshot_reading_commands(CLI::App& snapshot) {
    Options& o = options_;
    SnapshotRestoreChoice& choice = o.snapshot_restore;
    CLI::App* files = add_table(snapshot, "files", "List the files in a snapshot", [&o, &choice] {
      return list_snapshot_files(o.agent(), o.stack.name, choice.snapshot, choice.path,
                                 choice.second, o.shape());
    });
    project_option(files, "PROJECT,");
    files->add_option("--path", choice.path, "Only this file or folder");
    CLI::App* verify = add(
        snapshot, "verify", "Restore snapshots into scratch space, and check them", [&o, &choice] {
          return verify_snapshots(o.agent(), o.stack.name, choice.snapshot, o.slot, choice.second);
        });
    project_option(verify, "PROJECT,", "all");
    verify->add_option("--budget", o.slot, "The most to download of each, or all (default: 1G)");
    for (CLI::App* command : {files, verify}) {
      command->add_option("SNAPSHOT", choice.snapshot, "Its ID; by default the latest good one");
      command->add_flag("--second", choice.second, "In the second repository");
    }
  }

  void snapshot_commands() {
    Options& o = options_;
    CLI::App& snapshot = group("snapshot", "Back up projects and their data with restic");
    CLI::App* setup = add(snapshot, "setup", "Set, change or show the repository and the schedule",
                          [&o] { return set_up_snapshots(o.agent(), o.snapshots); });
    setup->add_option("--env-file", o.snapshots.env_file,
                      "restic's variables or a recovery file, or - for stdin");
    setup->add_option("--at", o.snapshots.at, "Five cron fields (default: '0 3 * * *')");
    setup->add_option("--timezone", o.snapshots.timezone, "Of the schedule (default: UTC)");
    setup->add_option("--keep", o.snapshots.keep,
                      "all, or rules (default: last=3,daily=7,weekly=4,monthly=6,manual-days=30)");
    setup->add_option("--ssh-key", o.snapshots.ssh_key, "For sftp: a key without a passphrase");
    setup->add_option("--known-hosts", o.snapshots.known_hosts,
                      "For sftp: the server's key (default: ~/.ssh/known_hosts)");
    setup
        ->add_option("--exclude", o.snapshots.exclude, "Leave out what matches; '' clears the list")
        ->type_name("PATTERN")
        ->allow_extra_args(false);
    setup->add_option("--limit-upload", o.snapshots.limit_upload, "In KiB/s; 0 is no limit");
    setup->add_option("-o,--option", o.snapshots.options, "For restic's -o; '' clears the list")
        ->type_name("KEY=VALUE")
        ->allow_extra_args(false);
    setup->add_option("--recovery-file", o.snapshots.recovery_file,
                      "Write all that a restore needs to this private file");
    setup->add_option("--image", o.snapshots.image, "Another image than restic/restic");
    setup->add_flag("--second", o.snapshots.second, "A second repository, such as one off site")
        ->excludes("--image");
    setup->add_flag("-f,--force", o.snapshots.force,
                    "Even if other hosts cannot reach it, or to create a lost repository again");
    CLI::App* create = add(snapshot, "create", "Take snapshots now", [&o] {
      return create_snapshots(o.agent(), o.names, o.snapshots.second);
    });
    create->add_option("PROJECT,-p,--project-name", o.names, "The projects (default: all)");
    CLI::App* ls = add_table(snapshot, "ls", "List restore points and good snapshots", [&o] {
      return show_snapshots(o.agent(), o.stack.name, o.all, o.snapshots.second, o.shape());
    });
    ls->add_flag("--second", o.snapshots.second, "Those of the second repository");
    project_option(ls, "PROJECT,", "all");
    ls->add_flag("-a,--all", o.all, "Also incomplete ones, which cannot be restored");
    snapshot_restore_command(snapshot);
    snapshot_reading_commands(snapshot);
    const auto switches = [&](const char* word, const char* description) {
      return add(snapshot, word, description,
                 [&o, word] { return switch_snapshots(o.agent(), word, o.snapshots.second); });
    };
    for (CLI::App* command :
         {create, switches("pause", "Stop scheduled snapshots and retention"),
          switches("resume", "Start them again, or confirm them in a restored cluster"),
          switches("off", "Remove the setting and the checkpoints, and keep the repository")})
      command->add_flag("--second", o.snapshots.second,
                        "Only the second repository, instead of both");
  }

  void help_commands() {
    Options& o = options_;
    add(app_, "completions", "Print a shell completion script",
        [this] {
          print_out("%s", completions(described(app_, "kith"), options_.slot).c_str());
          return 0;
        })
        ->add_option("SHELL", o.slot, "bash, zsh or fish")
        ->required()
        ->check(CLI::IsMember({"bash", "zsh", "fish"}));
    add(app_, "man", "Print the manual page", [this] {
      print_out("%s", manual_page(described(app_, "kith")).c_str());
      return 0;
    });
  }

  void volume_commands() {
    Options& o = options_;
    CLI::App& volume = group("volume", "Manage the volumes of all hosts");
    add_table(volume, "ls", "List volumes, and the folders that services write to", [&o] {
      return list_volumes(o.agent(), o.orphans, o.shape());
    })->add_flag("--orphans", o.orphans, "Only those that no service or container uses");
    add(volume, "inspect", "Show every copy of volumes as JSON",
        [&o] { return inspect_volumes(o.agent(), o.names); })
        ->add_option("VOLUME", o.names, "Names, or paths of folders")
        ->required();
    CLI::App* rm = add(volume, "rm", "Delete volumes",
                       [&o] { return remove_volumes(o.agent(), o.names, o.node, o.force); });
    rm->add_option("VOLUME", o.names, "Names")->required();
    rm->add_option("--node", o.node, "The host whose copy to delete, if there are several");
    rm->add_flag("-f,--force", o.force,
                 "Even if a service needs it; on a host that is down or removed, only forget it");
    CLI::App* prune =
        add(volume, "prune", "List the kept data of all hosts, and remove what exists elsewhere",
            [&o] { return prune_volumes(o.agent(), o.names, o.dry_run, o.yes); });
    prune->add_option("NAME", o.names, "Remove this kept data too, even if it is the only copy");
    prune->add_flag("--dry-run", o.dry_run, "Only list it");
    prune->add_flag("-y,--yes", o.yes, "Do not ask");
    CLI::App* aside =
        add(volume, "set-aside", "Turn a standby's leftover volume or folder into kept data",
            [&o] { return set_volume_aside(o.agent(), o.slot, o.node); });
    aside->add_option("VOLUME", o.slot, "A name, or the path of a folder")->required();
    aside->add_option("--node", o.node, "The standby (default: this host)");
    add(volume, "verify", "Compare the standby copies of volumes with their primary",
        [&o] { return verify_volumes(o.agent(), o.names); })
        ->add_option("VOLUME", o.names, "Names, or paths of folders")
        ->required();
    add(volume, "export",
        "Write a volume of this host to standard output as a consistent tar stream",
        [&o] { return export_volume(o.agent(), o.slot); })
        ->add_option("VOLUME", o.slot, "A name, the path of a folder, or kept data")
        ->required();
    add(volume, "import",
        "Fill a new or empty volume of this host from a tar stream on standard input",
        [&o] { return import_volume(o.agent(), o.slot); })
        ->add_option("VOLUME", o.slot, "A name, or the path of a folder")
        ->required();
    add(volume, "repair",
        "Restore damaged files of this host's volume from a tar stream on standard input",
        [&o] { return repair_volume(o.agent(), o.slot); })
        ->add_option("VOLUME", o.slot, "A name, or the path of a folder or file")
        ->required();
  }

  void move_commands() {
    Options& o = options_;
    CLI::App* drill = add(app_, "drill", "Switch to the standby and back, and check the projects",
                          [&o] { return drill_project(o.agent(), o.stack); });
    CLI::App* eject = add(
        app_, "eject", "End the protection, and hand the projects back to Docker Compose",
        [&o] { return (o.whole_host ? eject_host : eject_project)(o.agent(), o.stack, o.yes); });
    for (CLI::App* command : {drill, eject}) file_options(command);
    project_option(drill, "NAME,", "that of this folder, or else the protected host");
    project_option(eject, "NAME,", "that of this folder; --all needs none");
    eject->add_flag("--all", o.whole_host, "End the protection in place; nothing restarts");
    eject->add_flag("-y,--yes", o.yes, "Do not ask");
    CLI::App* move =
        add(app_, "move", "Move a project or a replica to a host, with its data", [&o] {
          if (o.whole_host && !o.node.empty())
            return fail_with("after --all, name only the host: `kith move --all " + o.node + "`");
          if (o.whole_host) return move_host(o.agent(), o.stack, o.slot, o.new_home, o.yes);
          if (o.new_home && !o.whole_stack) return fail_with("--home requires --stack or --all");
          if (o.no_copy) o.slot = slot_called(o.agent(), o.slot);
          const auto to = move_target(o.agent(), o.stack, o.whole_stack, o.slot, o.node);
          if (!to) return fail_with(to.error());
          return o.stack.name.empty() ? move_slot(o.agent(), o.slot, *to, o.no_copy, o.binds, o.yes)
                                      : move_stack(o.agent(), o.stack.name, *to, o.new_home, o.yes);
        });
    move->add_flag("--no-copy", o.no_copy,
                   "Start it, and the services that share its storage, on whatever that host has");
    move->add_option("--bind", o.binds, "Also copy this bound folder or file; may be repeated")
        ->allow_extra_args(false)
        ->type_name("PATH");
    move->add_flag("--stack", o.whole_stack, "Move a whole project, with its folders")
        ->excludes("--no-copy", "--bind");
    move->add_flag("--all", o.whole_host, "Move all that is protected in place; name only the host")
        ->excludes("--no-copy", "--bind", "--stack");
    move->add_flag("--home", o.new_home, "With --stack or --all: make that host its home");
    move->add_flag("-y,--yes", o.yes, "Do not ask before newer writes are discarded");
    project_option(move, "", "with --stack, that of this folder")->excludes("--no-copy", "--bind");
    move->add_option(
            "NAME", o.slot,
            "A replica, such as web.2, or a project; -p or its folder can name that instead")
        ->required();
    move->add_option("NODE", o.node,
                     "The target (default for a replica: the host that placement would choose)");
    CLI::App* operation =
        add(app_, "operation", "List, follow or cancel drills, moves, restores and updates", [&o] {
          if (!o.slot.empty() && o.slot != "follow" && o.slot != "cancel") {
            if (!o.stack.name.empty() ||
                !project_state(o.agent(), project_meant(o.agent(), o.slot))) {
              print_err("kith: '%s' is not follow, cancel or a known project\n", o.slot.c_str());
              return 2;
            }
            o.stack.name = std::exchange(o.slot, {});
          }
          o.stack.name = unit_or_project(o.agent(), project_meant(o.agent(), o.stack.name));
          const auto name = o.slot.empty() ? o.stack.name : project_name(o.agent(), o.stack);
          return name ? operation_command(o.agent(), o.slot, *name) : fail_with(name.error());
        });
    operation->add_option("ACTION", o.slot,
                          "follow or cancel (default: list those of all projects)");
    project_option(operation);
    add_table(app_, "rebalance", "Spread tasks evenly, including manually rebalanced services",
              [&o] { return rebalance_all(o.agent(), o.dry_run, o.shape()); })
        ->add_flag("--dry-run", o.dry_run, "Only show what would move");
  }

  void table_commands() {
    Options& o = options_;
    CLI::App* ps =
        add_cut_table(app_, "ps", "List the containers of the cluster's services, on all hosts",
                      [&o] { return list_containers(o.agent(), o.stack, o.all, o.shape()); });
    ps->add_flag("-a,--all", o.all, "Also show stopped containers");
    project_option(ps, "NAME,", "all");
    project_option(
        add_cut_table(app_, "stats",
                      "Show the processor and memory use of projects, services and hosts",
                      [&o] { return show_stats(o.agent(), o.stack.name, o.shape()); }),
        "NAME,", "all");
    add_table(app_, "explain", "Explain a service's state, and why its tasks run where they do",
              [&o] { return show_explanation(o.agent(), o.slot, o.shape()); })
        ->add_option("NAME", o.slot, "A service, such as web, or a replica, such as web.2")
        ->required();
    CLI::App* dns = add_table(app_, "dns", "Show what a name resolves to on the overlay networks",
                              [&o] { return show_name(o.agent(), o.slot, o.network, o.shape()); });
    dns->add_option("NAME", o.slot, "Such as web, tasks.web, 2.web or web.NETWORK")->required();
    dns->add_option("--network", o.network, "On this network only");
    CLI::App* history = add_table(
        app_, "history", "List the last year's outages, their causes and their total", [&o] {
          return o.updates ? show_update_history(o.agent(), o.shape())
                           : show_history(o.agent(), o.stack.name, o.since, o.shape());
        });
    CLI::Option* updates =
        history->add_flag("--updates", o.updates, "List the updates and deploys instead");
    project_option(history, "NAME,", "all")->excludes(updates);
    history->add_option("--since", o.since, "A date, or how long ago, such as 2026-11-01 or 30d")
        ->excludes(updates);
    CLI::App* events = add_cut_table(app_, "events", "Show cluster events", [&o] {
      return show_events(o.agent(), o.follow, o.since, o.shape());
    });
    events->add_flag("-f,--follow", o.follow, "Follow new events");
    events->add_option("--since", o.since, "A timestamp, or a relative time such as 10m");
  }

  void schedule_commands() {
    Options& o = options_;
    CLI::App& schedule = group("schedule", "Show and run services that have a schedule");
    project_option(add_table(schedule, "ls", "List the last and the next run of each",
                             [&o] { return list_schedules(o.agent(), o.stack.name, o.shape()); }),
                   "NAME,", "all");
    CLI::App* logs = add(schedule, "logs", "Show the output of the last run",
                         [&o] { return show_run_log(o.agent(), o.stack, o.slot); });
    CLI::App* run = add(schedule, "run", "Run it now, and wait for the result", [&o] {
      return run_schedule_now(o.agent(), o.stack, o.slot, o.one_off.process.detach);
    });
    run->add_flag("-d,--detach", o.one_off.process.detach, "Do not wait");
    for (CLI::App* command : {logs, run}) {
      project_option(command, "");
      command->add_option("SERVICE", o.slot, "A service with the label io.kith.schedule")
          ->required();
    }
  }

  void conflict_commands() {
    Options& o = options_;
    CLI::App* conflicts =
        add_cut_table(app_, "conflicts",
                      "Show overwritten changes, and the files in which kept data differs", {});
    conflicts->callback([this, conflicts, &o] {
      if (conflicts->get_subcommands().empty())
        run_ = [&o] { return list_conflicts(o.agent(), o.shape()); };
    });
    add(*conflicts, "restore", "Apply an overwritten change again",
        [&o] { return restore_overwritten(o.agent(), o.slot); })
        ->add_option("ID", o.slot, "The conflict's ID, or a prefix of it")
        ->required();
    CLI::App* dismiss =
        add(*conflicts, "dismiss", "Keep the current version, and forget the overwritten one",
            [&o] { return dismiss_overwritten(o.agent(), o.names, o.all); });
    CLI::Option* ids = dismiss->add_option("ID", o.names, "IDs, or prefixes of them");
    dismiss->add_flag("-a,--all", o.all, "Dismiss every overwritten change")->excludes(ids);
  }

  const CliHooks& hooks_;
  Options options_;
  CLI::App app_{"kith is a Docker cluster without managers, for two to fifty hosts", "kith"};
  std::function<int()> run_ = [] { return 2; };
};

}  // namespace

int run_cli(int argc, char** argv, const CliHooks& hooks) {
  try {
    return CommandLine(hooks).run(argc, argv);
  } catch (const std::exception& e) {
    print_err("kith: %s\n", e.what());
    return 1;
  }
}

}  // namespace kith
