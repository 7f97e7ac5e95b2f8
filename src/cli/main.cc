#include "cli/main.h"

#include <cstdio>
#include <vector>

#include <CLI/CLI.hpp>

#include "base/listed.h"
#include "base/suggest.h"
#include "cli/command_help.h"
#include "cli/commands.h"
#include "cli/stack_commands.h"
#include "cli/terminal.h"
#include "cli/ui_commands.h"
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
  std::string tail;
  std::string network;
  std::vector<std::string> names;
  StackChoice stack;
  RestoreOptions restore;
  UiOptions ui;
  bool check = false;
  bool follow = false;
  bool all = false;
  LeaveOptions leave;
  bool dry_run = false;
  bool timestamps = false;
  ExecChoice exec;
  bool force = false;
  bool no_copy = false;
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
                    "The agent's socket; else KITH_SOCKET, else /run/kith/docker.sock");
    app_.set_version_flag("--version", "kith " KITH_VERSION);
    host_commands();
    cluster_commands();
    ui_commands();
    key_commands();
    stack_commands();
    task_commands();
    image_commands();
    move_commands();
    volume_commands();
    table_commands();
    conflict_commands();
    backup_commands();
    help_commands();
    add_examples(app_, "kith");
    list_in_one_line({"version", "completions", "man"});
  }

  int run(int argc, char** argv) {
    try {
      app_.parse(argc, argv);
    } catch (const CLI::ParseError& e) {
      if (e.get_exit_code() == 0) return app_.exit(e);
      print_err("kith: %s\n", misunderstood(e).c_str());
      return 2;
    }
    return run_();
  }

 private:
  /// What was not understood, what may have been meant, and where more is said.
  std::string misunderstood(const CLI::ParseError& e) const {
    const CLI::App* at = &app_;
    std::string path = "kith";
    while (!at->get_subcommands().empty()) {
      at = at->get_subcommands().front();
      path += " " + at->get_name();
    }
    const std::string more = "`" + path + " --help` says more";
    const auto strange = app_.remaining(true);
    if (strange.empty()) return std::string(e.what()) + "; " + more;
    std::vector<std::string> names;
    for (const CLI::App* command : at->get_subcommands([](const CLI::App*) { return true; }))
      names.push_back(command->get_name());
    for (const CLI::Option* option : at->get_options())
      for (const std::string& name : option->get_lnames()) names.push_back("--" + name);
    const std::string meant = nearest(strange.front(), names);
    return "'" + strange.front() + "' is not understood here; " +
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

  void host_commands() {
    Options& o = options_;
    CLI::App* agent = add(app_, "agent", "Run the agent of this host",
                          [this] { return hooks_.agent(options_.config, options_.check); });
    agent->add_option("--config", o.config, "The configuration file, the same on every host")
        ->capture_default_str();
    agent->add_flag("--check", o.check, "Only say whether the configuration is sound");
    CLI::App* init = add(app_, "init", "Print a configuration with a fresh cluster key",
                         [this] { return hooks_.init(options_.cluster); });
    init->add_option("--cluster", o.cluster, "The cluster's name")->capture_default_str();
    add(app_, "version", "Print the version", [] {
      print_out("%s\n", "kith " KITH_VERSION);
      return 0;
    });
    CLI::App* leave = add(app_, "leave", "Take this host out of the cluster, and end its agent",
                          [&o] { return leave_cluster(o.agent(), o.leave); });
    CLI::Option* keep =
        leave->add_flag("--keep-running", o.leave.keep_running, "Leave the containers as they are");
    leave
        ->add_flag("--clean", o.leave.clean,
                   "Leave nothing that kith made: networks, rules, data_dir (not volumes)")
        ->excludes(keep);
    leave->add_flag("-f,--force", o.leave.force, "--clean even where no other host is in reach");
  }

  void cluster_commands() {
    Options& o = options_;
    add_cut_table(app_, "status", "Show whether services are up, and would survive a host's loss",
                  [&o] { return show_status(o.agent(), o.verbose, o.shape()); })
        ->add_flag("-v,--verbose", o.verbose, "Also show healthy services, IDs and counters");
    add_table(app_, "doctor",
              "Check this host and its ways to the others; each fault with its mend",
              [&o] { return show_checks(o.agent(), o.shape()); });
    CLI::App& node = group("node", "Hosts of the cluster");
    add_table(node, "ls", "List the hosts", [&o] { return list_nodes(o.agent(), o.shape()); });
    CLI::App* node_rm = add(node, "rm", "Forget hosts that are dead or have left",
                            [&o] { return remove_nodes(o.agent(), o.names, o.force); });
    node_rm->add_option("NODE", o.names, "Names or ids")->required();
    node_rm->add_flag("-f,--force", o.force,
                      "Whatever its state, and ban it: no host answers it again, and the cluster's "
                      "key is rotated without it");
    CLI::App& service = group("service", "Services of the cluster");
    add_cut_table(service, "ls", "List the services",
                  [&o] { return list_services(o.agent(), o.shape()); });
    add_cut_table(service, "ps", "List the tasks of services",
                  [&o] { return list_service_tasks(o.agent(), o.names, o.shape()); })
        ->add_option("SERVICE", o.names, "Names or ids")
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

  void key_commands() {
    Options& o = options_;
    CLI::App& key = group("key", "The cluster's keys: one seals, the others only read");
    add_table(key, "ls", "List the keys, and which hosts lack each",
              [&o] { return list_keys(o.agent(), o.shape()); });
    add(key, "rotate", "Replace the key: add, use and rm in their order, as it is safe",
        [&o] { return rotate_keys(o.agent()); });
    add(key, "add", "Hand out a further key, which only reads for now", [&o] {
      return add_key(o.agent(), o.file);
    })->add_option("FILE", o.file, "Holds the key, 32 bytes in base64; without it, a fresh one");
    CLI::App* use = add(key, "use", "Seal with this key from now on",
                        [&o] { return use_key(o.agent(), o.slot, o.force); });
    use->add_option("ID", o.slot, "The key's id, or its beginning")->required();
    use->add_flag("-f,--force", o.force,
                  "Even if hosts that are here lack it: they are cut off "
                  "until they have fetched it");
    CLI::App* rm = add(key, "rm", "Forget keys that nobody needs any more",
                       [&o] { return remove_keys(o.agent(), o.names, o.force); });
    rm->add_option("ID", o.names, "Ids, or their beginnings")->required();
    rm->add_flag("-f,--force", o.force,
                 "Even if hosts may have no newer one: these come back only "
                 "with the new key in their kith.yaml");
  }

  void stack_commands() {
    Options& o = options_;
    CLI::App* deploy = add(app_, "deploy", "Make the cluster as a Compose file says",
                           [&o] { return deploy_stack(o.agent(), o.stack); });
    CLI::App* diff = add(app_, "diff", "Show what deploying a Compose file would change",
                         [&o] { return diff_stack(o.agent(), o.stack); });
    for (CLI::App* command : {deploy, diff}) {
      command
          ->add_option("-f,--file", o.stack.files,
                       "A Compose file, and what goes over it; else compose.yaml here; - is stdin")
          ->allow_extra_args(false);
      command
          ->add_option("--env-file", o.stack.env_files, "Read variables from this file, not .env")
          ->allow_extra_args(false);
      command->add_option("--project-directory", o.stack.project_directory,
                          "Where relative paths begin; else the first file's folder");
      command->add_option("--profile", o.stack.profiles, "Services of this profile too; * for all")
          ->allow_extra_args(false);
      command->add_flag("--prune", o.stack.prune, "Remove services that the file has no more");
      command->add_option("NAME", o.stack.name, "The stack; else the file's name, or its folder's");
    }
    CLI::Option* build = deploy->add_flag("--build", o.stack.build,
                                          "Also build images that exist here or in a registry");
    deploy->add_flag("--no-build", o.stack.no_build, "Build no image")->excludes(build);
    deploy->add_flag("--dry-run", o.stack.dry_run, "Only show what would change");
    CLI::Option* detach =
        deploy->add_flag("-d,--detach", o.stack.detach, "Do not wait until it runs");
    deploy
        ->add_flag("--adopt", o.stack.adopt,
                   "Take over the Compose project of this name on this host, with its data")
        ->excludes(detach);
    deploy->add_flag("--with-registry-auth", o.stack.with_registry_auth,
                     "Hand the credentials of docker login to the hosts, which pull with them");
    deploy->add_option("--timeout", o.stack.timeout_s, "Seconds to wait until it runs")
        ->capture_default_str();
  }

  void task_commands() {
    Options& o = options_;
    CLI::App* logs = add(app_, "logs", "What a service, a slot or a task says, on all hosts", [&o] {
      return show_logs(o.agent(), o.slot, {o.follow, o.timestamps, o.since, o.tail});
    });
    logs->add_option("NAME", o.slot, "Such as web, or web.2")->required();
    logs->add_flag("-f,--follow", o.follow, "Go on as it comes");
    logs->add_flag("-t,--timestamps", o.timestamps, "With the time of each line");
    logs->add_option("--since", o.since, "A time, or a span such as 10m");
    logs->add_option("-n,--tail", o.tail, "So many of the last lines of each task");
    CLI::App* exec =
        app_.add_subcommand("exec", "Run a command in a task's container, whatever host has it");
    exec->callback([this, exec, &o] {
      run_ = [exec, &o] { return exec_in(o.agent(), o.slot, exec->remaining(), o.exec); };
    });
    exec->prefix_command()->fallthrough(false);
    // What follows the slot is the container's, and no option of ours.
    exec->add_option("SLOT COMMAND...", o.slot, "Such as web.2, and what to run there")->required();
    exec->add_flag("-i,--interactive", o.exec.interactive, "Hand stdin on");
    exec->add_flag("-t,--tty", o.exec.terminal, "With a terminal");
    exec->add_flag("-d,--detach", o.exec.detach, "Do not wait for its end");
    exec->add_option("-u,--user", o.exec.user, "As this user, or USER:GROUP");
    exec->add_option("-w,--workdir", o.exec.directory, "In this folder of the container");
    exec->add_option("-e,--env", o.exec.environment, "With this variable, as NAME=VALUE")
        ->allow_extra_args(false);
    CLI::App* cp =
        add(app_, "cp", "Copy files to and from a task's container: kith cp a web.2:/tmp",
            [&o] { return copy_files(o.agent(), o.names[0], o.names[1]); });
    cp->add_option("PATH", o.names, "From and to; one of them is SLOT:PATH")
        ->required()
        ->expected(2);
  }

  void image_commands() {
    Options& o = options_;
    CLI::App& images = group("images", "Images of the hosts' engines");
    CLI::App* push = add(images, "push", "Send an image of this host to others",
                         [&o] { return push_image(o.agent(), o.slot, o.names); });
    push->add_option("IMAGE", o.slot, "As this host's engine knows it")->required();
    push->add_option("NODE", o.names, "Names or ids; without any, all hosts that are here");
  }

  void backup_commands() {
    Options& o = options_;
    add(app_, "backup", "Write all that people asked for to a file, sealed with the cluster's key",
        [&o] { return backup_to(o.agent(), o.file); })
        ->add_option("FILE", o.file, "Where to; - is stdout")
        ->required();
    CLI::App* restore = add(app_, "restore", "Put a backup's documents back: all, or nothing",
                            [&o] { return restore_from(o.agent(), o.file, o.restore); });
    restore->add_option("FILE", o.file, "Made by kith backup; - is stdin")->required();
    restore->add_flag("--dry-run", o.restore.dry_run, "Only say what would become of each");
    restore->add_flag("-f,--force", o.restore.force, "Over what was edited since the backup, too");
    restore->add_flag("--skip-unreadable", o.restore.skip_unreadable,
                      "Leave out and list documents that this version cannot read");
    restore->add_option("--key-file", o.restore.key_file,
                        "Holds the key of the cluster it was made in, if that is another");
  }

  void help_commands() {
    Options& o = options_;
    add(app_, "completions", "Print what a shell needs to complete kith's words",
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

  /// Keeps `kith --help` on one screen.
  void list_in_one_line(const std::vector<std::string>& commands) {
    for (const std::string& name : commands) app_.get_subcommand(name)->group("");
    app_.footer("More commands: " + listed(commands) + "\n" + app_.get_footer());
  }
  static std::vector<CLI::App*> commands_of(CLI::App& of) {
    return of.get_subcommands([](CLI::App*) { return true; });
  }
  static void add_examples(CLI::App& command, const std::string& path) {
    std::string lines = example_of(path);
    for (size_t at = lines.find('\n'); at != lines.npos; at = lines.find('\n', at + 3))
      lines.insert(at + 1, "  ");
    if (!lines.empty()) command.footer("Example:\n  " + lines);
    for (CLI::App* inner : commands_of(command))
      add_examples(*inner, path + " " + inner->get_name());
  }
  static CommandHelp described(CLI::App& command, const std::string& path) {
    CommandHelp out;
    out.path = path;
    out.name = path.substr(path.rfind(' ') + 1);
    out.about = command.get_description();
    out.example = example_of(path);
    for (const CLI::Option* option : command.get_options()) {
      CommandHelp::Option one{{},
                              option->get_items_expected_max() > 0,
                              option->get_positional(),
                              option->get_description()};
      for (const std::string& name : option->get_snames()) one.names.push_back("-" + name);
      for (const std::string& name : option->get_lnames()) one.names.push_back("--" + name);
      if (one.positional) one.names = {option->get_name(true)};
      out.options.push_back(std::move(one));
    }
    for (CLI::App* inner : commands_of(command))
      out.commands.push_back(described(*inner, path + " " + inner->get_name()));
    return out;
  }

  void volume_commands() {
    Options& o = options_;
    CLI::App& volume = group("volume", "Volumes of every host");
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
    add(volume, "verify", "Compare the standby copies of volumes with their primary",
        [&o] { return verify_volumes(o.agent(), o.names); })
        ->add_option("VOLUME", o.names, "Names, or paths of folders")
        ->required();
    add(volume, "export",
        "Write a volume of this host to standard output as a consistent tar stream",
        [&o] { return export_volume(o.agent(), o.slot); })
        ->add_option("VOLUME", o.slot, "A name, the path of a folder, or a kept copy")
        ->required();
    add(volume, "import",
        "Fill a new or empty volume of this host from a tar stream on standard input",
        [&o] { return import_volume(o.agent(), o.slot); })
        ->add_option("VOLUME", o.slot, "A name, or the path of a folder")
        ->required();
  }

  void move_commands() {
    Options& o = options_;
    CLI::App* move = add(app_, "move", "Run a slot on another host, with its volumes", [&o] {
      return move_slot(o.agent(), o.slot, o.names.empty() ? "" : o.names[0], o.no_copy, o.binds);
    });
    move->add_flag("--no-copy", o.no_copy,
                   "Start it, and the services that share its storage, on whatever that host has");
    move->add_option("--bind", o.binds, "Also copy this bind-mounted folder; may be repeated")
        ->allow_extra_args(false)
        ->type_name("PATH");
    move->add_option("SLOT", o.slot, "Such as web.2")->required();
    move->add_option("NODE", o.names, "Where to; without it, where a slot that waits would go")
        ->expected(1);
    add_table(app_, "rebalance", "Even out the load, of services that are left alone too", [&o] {
      return rebalance_all(o.agent(), o.dry_run, o.shape());
    })->add_flag("--dry-run", o.dry_run, "Only say what would move");
  }

  void table_commands() {
    Options& o = options_;
    add_cut_table(app_, "ps", "List the containers of the cluster's services, on all hosts", [&o] {
      return list_containers(o.agent(), o.all, o.shape());
    })->add_flag("-a,--all", o.all, "Those that have ended too");
    add_table(app_, "explain", "Say why a slot runs where it does, or what it waits for",
              [&o] { return show_explanation(o.agent(), o.slot, o.shape()); })
        ->add_option("NAME", o.slot, "A service, such as web, or a replica, such as web.2")
        ->required();
    CLI::App* dns = add_table(app_, "dns", "Say what a name stands for on the overlay networks",
                              [&o] { return show_name(o.agent(), o.slot, o.network, o.shape()); });
    dns->add_option("NAME", o.slot, "Such as web, tasks.web, 2.web or web.NETWORK")->required();
    dns->add_option("--network", o.network, "On this network only");
    CLI::App* events = add_cut_table(app_, "events", "What happened in the cluster", [&o] {
      return show_events(o.agent(), o.follow, o.since, o.shape());
    });
    events->add_flag("-f,--follow", o.follow, "Go on as it happens");
    events->add_option("--since", o.since, "A time, or a span such as 10m");
  }

  void conflict_commands() {
    Options& o = options_;
    CLI::App* conflicts = add_cut_table(
        app_, "conflicts", "Show overwritten changes, and volume copies that were set aside", {});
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
  CLI::App app_{"kith: Docker hosts as one cluster with nobody in charge"};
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
