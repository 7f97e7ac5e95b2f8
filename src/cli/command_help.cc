#include "cli/command_help.h"

#include <map>

#include <CLI/CLI.hpp>

#include "base/listed.h"

namespace kith {
namespace {

const std::map<std::string, std::string>& examples() {
  static const std::map<std::string, std::string> kExamples = {
      {"kith",
       "kith install          # on the first host; `kith invite` adds the others\n"
       "kith deploy           # a cluster of services: this folder's project, across the hosts\n"
       "kith protect --all    # or a protected host: a standby for all that Compose runs here"},
      {"kith agent", "kith agent --config /etc/kith/kith.yaml"},
      {"kith alerts", "echo https://ntfy.sh/TOPIC | kith alerts add phone\nkith alerts ls"},
      {"kith alerts add",
       "echo https://ntfy.sh/TOPIC | kith alerts add phone\n"
       "kith alerts add chat --format slack webhook.txt\nkith alerts add watch --heartbeat -"},
      {"kith alerts ls", "kith alerts ls"},
      {"kith alerts mute", "kith alerts mute nas --for 2h\nkith alerts mute -p wiki --for 3d"},
      {"kith alerts rm", "kith alerts rm phone"},
      {"kith alerts test", "kith alerts test\nkith alerts test --node nas phone"},
      {"kith alerts unmute", "kith alerts unmute nas"},
      {"kith backup", "kith backup definitions.kith"},
      {"kith completions", "kith completions bash > /etc/bash_completion.d/kith"},
      {"kith conflicts", "kith conflicts --no-trunc"},
      {"kith conflicts dismiss", "kith conflicts dismiss 3f9c\nkith conflicts dismiss --all"},
      {"kith conflicts restore", "kith conflicts restore 3f9c"},
      {"kith cp", "kith cp site.conf web.2:/etc/nginx/conf.d/"},
      {"kith deploy",
       "kith deploy -f compose.yaml -f production.yaml shop\nkith deploy --dry-run --prune shop"},
      {"kith protect",
       "kith protect --all --address 192.168.1.50 --skip backup\nkith protect --in-place -p blog"},
      {"kith diff", "kith diff -f compose.yaml shop"},
      {"kith dns", "kith dns web\nkith dns db --network shop_default"},
      {"kith doctor", "kith doctor\nkith doctor --verbose"},
      {"kith events", "kith events -f --since 10m"},
      {"kith exec", "kith exec db psql -U postgres\nkith exec -it shop_web.2 sh"},
      {"kith explain", "kith explain web\nkith explain web.2"},
      {"kith stats", "kith stats\nkith stats wiki"},
      {"kith history", "kith history\nkith history wiki --since 30d"},
      {"kith images", "kith images push own:1"},
      {"kith images push", "kith images push own:1\nkith images push own:1 nas"},
      {"kith import", "kith import swarm --dry-run"},
      {"kith import swarm",
       "kith import swarm --dry-run\nkith import swarm\nkith import swarm --undo"},
      {"kith init", "kith init --cluster home > kith.yaml\nkith init --join - --output kith.yaml"},
      {"kith install", "kith install\nssh root@h1 kith invite | ./kith install --join -"},
      {"kith invite", "kith invite\nkith invite --ttl 24h"},
      {"kith uninstall", "kith uninstall\nkith uninstall --purge"},
      {"kith reset", "kith reset"},
      {"kith confirm", "kith confirm"},
      {"kith volume", "kith volume ls\nkith volume prune --dry-run    # all kept data"},
      {"kith volume export", "kith volume export shop_db > shop_db.tar"},
      {"kith volume import", "kith volume import shop_db < shop_db.tar"},
      {"kith volume repair",
       "ssh nas kith volume export shop_db@1a2b3c4d | kith volume repair shop_db"},
      {"kith volume verify", "kith volume verify shop_db"},
      {"kith volume inspect", "kith volume inspect shop_db"},
      {"kith volume ls", "kith volume ls\nkith volume ls --orphans"},
      {"kith volume prune",
       "kith volume prune --dry-run\nkith volume prune\nkith volume prune shop_db@1a2b3c4d"},
      {"kith volume rm", "kith volume rm shop_db\nkith volume rm --node pi shop_db"},
      {"kith volume set-aside", "kith volume set-aside --node nuc shop_db"},
      {"kith key", "kith key rotate"},
      {"kith key add", "kith key add"},
      {"kith key ls", "kith key ls"},
      {"kith key rm", "kith key rm 3f9c"},
      {"kith key rotate", "kith key rotate"},
      {"kith key use", "kith key use 3f9c"},
      {"kith leave", "kith leave\nkith leave --clean"},
      {"kith logs", "kith logs -f --since 10m web"},
      {"kith man", "kith man | man -l -"},
      {"kith down", "kith down"},
      {"kith drill",
       "kith drill         # a protected host, in any folder\nkith drill blog    # the host that "
       "protects blog, or the stack blog"},
      {"kith operation", "kith operation\nkith operation follow\nkith operation cancel -p blog"},
      {"kith eject", "kith eject --all\nkith eject && docker compose up -d    # a stack"},
      {"kith move",
       "kith move --all nuc\nkith move --stack shop nas\nkith move web.2 h3\n"
       "kith move --bind /srv/shop/uploads shop_app.1 nas"},
      {"kith node", "kith node ls"},
      {"kith node ls", "kith node ls"},
      {"kith node rm", "kith node rm nas\nkith node rm --force stolen"},
      {"kith ps", "kith ps --all\nkith ps blog"},
      {"kith rebalance", "kith rebalance --dry-run"},
      {"kith restore", "kith restore --dry-run definitions.kith\nkith restore definitions.kith"},
      {"kith restart", "kith restart web"},
      {"kith run", "kith run --rm web ./manage.py migrate"},
      {"kith start", "kith start\nkith start -p shop db\nkith start --on-copy -p photos"},
      {"kith stop", "kith stop\nkith stop -t 60 db"},
      {"kith schedule", "kith schedule ls"},
      {"kith schedule logs", "kith schedule logs blog_dump"},
      {"kith schedule ls", "kith schedule ls --format json"},
      {"kith schedule run", "kith schedule run blog_dump"},
      {"kith service", "kith service ls"},
      {"kith service ls", "kith service ls"},
      {"kith service ps", "kith service ps web"},
      {"kith snapshot", "kith snapshot setup --env-file restic.env\nkith snapshot create"},
      {"kith snapshot create", "kith snapshot create\nkith snapshot create blog"},
      {"kith snapshot files",
       "kith snapshot files blog\nkith snapshot files blog --path ./uploads"},
      {"kith snapshot ls", "kith snapshot ls blog"},
      {"kith snapshot off", "kith snapshot off"},
      {"kith snapshot pause", "kith snapshot pause"},
      {"kith snapshot restore",
       "kith snapshot restore blog --at 10m\n"
       "kith snapshot restore blog --path ./uploads/logo.png\nkith snapshot restore blog --undo\n"
       "kith snapshot restore blog\nkith snapshot restore --all --env-file restic.env"},
      {"kith snapshot resume", "kith snapshot resume"},
      {"kith snapshot setup",
       "kith snapshot setup --env-file restic.env --at '0 3 * * *' --timezone Europe/Berlin\n"
       "kith snapshot setup --keep daily=14,monthly=12"},
      {"kith snapshot verify", "kith snapshot verify\nkith snapshot verify blog --budget all"},
      {"kith status", "kith status\nkith status --verbose"},
      {"kith ui", "kith ui\nkith ui --url https://kith.example.org --expires 90d"},
      {"kith ui ls", "kith ui ls"},
      {"kith ui revoke", "kith ui revoke 3f9c01d2a7be\nkith ui revoke --all"},
      {"kith update",
       "kith update --check\nkith update blog\nkith update --all --schedule '0 4 * * *' --min-age "
       "3d"},
      {"kith version", "kith version"},
  };
  return kExamples;
}

struct HelpSection {
  const char* title;
  std::vector<std::string> described;
  std::vector<std::string> named;  ///< in one line, to keep the help on one screen
};

std::vector<HelpSection> help_sections() {
  return {{"A cluster of services",
           {"deploy", "stop", "logs"},
           {"start", "restart", "down", "exec", "run", "diff", "ps", "cp", "service"}},
          {"A protected host", {"protect", "drill", "move"}, {"eject", "operation"}},
          {"Set up hosts, for both",
           {"install", "invite", "init"},
           {"node", "rebalance", "images", "key", "leave", "uninstall", "agent"}},
          {"Check and back up, for both",
           {"status", "doctor", "ui", "alerts", "snapshot"},
           {"stats", "history", "explain", "events", "conflicts", "volume", "dns", "schedule",
            "update"}}};
}

std::string words_of(const CommandHelp& command) {
  std::string out;
  for (const CommandHelp& inner : command.commands) out += inner.name + " ";
  for (const CommandHelp::Option& option : command.options)
    for (const std::string& name : option.names)
      if (name.starts_with('-')) out += name + " ";
  if (!out.empty()) out.pop_back();
  return out;
}

template <class Each>
void walk(const CommandHelp& command, Each&& each) {
  each(command);
  for (const CommandHelp& inner : command.commands) walk(inner, each);
}

/// How bash and zsh find which command the words before the cursor name.
std::string known_paths(const CommandHelp& root) {
  std::string out;
  walk(root, [&](const CommandHelp& one) {
    if (&one != &root) out += (out.empty() ? "\"" : "|\"") + one.path + "\"";
  });
  return out;
}

std::string bash(const CommandHelp& root) {
  std::string out =
      "_kith() {\n"
      "  local at=kith word words\n"
      "  for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do\n"
      "    case \"$at $word\" in (" +
      known_paths(root) +
      ") at=\"$at $word\";; esac\n"
      "  done\n"
      "  case \"$at\" in\n";
  walk(root, [&](const CommandHelp& one) {
    out += "    (\"" + one.path + "\") words=\"" + words_of(one) + "\";;\n";
  });
  return out +
         "  esac\n"
         "  COMPREPLY=($(compgen -W \"$words\" -- \"${COMP_WORDS[COMP_CWORD]}\"))\n"
         "}\n"
         "complete -o default -F _kith kith\n";
}

std::string zsh(const CommandHelp& root) {
  std::string out =
      "#compdef kith\n"
      "local at=kith word\n"
      "for word in ${words[2,CURRENT-1]}; do\n"
      "  case \"$at $word\" in (" +
      known_paths(root) +
      ") at=\"$at $word\";; esac\n"
      "done\n"
      "case \"$at\" in\n";
  walk(root, [&](const CommandHelp& one) {
    out += "  (\"" + one.path + "\") compadd -- " + words_of(one) + ";;\n";
  });
  return out + "esac\n_files\n";
}

std::string quoted(std::string text) {
  for (size_t at = text.find('\''); at != text.npos; at = text.find('\'', at + 2))
    text.insert(at, "\\");
  return "'" + text + "'";
}

std::string fish(const CommandHelp& root) {
  std::string out;
  walk(root, [&](const CommandHelp& one) {
    // Which words of its path stand on the line, and that none of its own commands does yet.
    std::string when = &one == &root ? "" : "__fish_seen_subcommand_from" + one.path.substr(4);
    const size_t space = one.path.rfind(' ');
    if (space != one.path.npos && space > 4)
      when = "__fish_seen_subcommand_from " + one.path.substr(5, space - 5) +
             "; and __fish_seen_subcommand_from " + one.name;
    std::string inner;
    for (const CommandHelp& command : one.commands) inner += " " + command.name;
    const std::string begin = "complete -c kith";
    if (!inner.empty()) {
      const std::string fresh = (when.empty() ? "" : when + "; and ") +
                                std::string("not __fish_seen_subcommand_from") + inner;
      for (const CommandHelp& command : one.commands)
        out += begin + " -f -n " + quoted(fresh) + " -a " + command.name + " -d " +
               quoted(command.about) + "\n";
    }
    for (const CommandHelp::Option& option : one.options) {
      if (!option.names.back().starts_with('-')) continue;
      out += begin + (when.empty() ? "" : " -n " + quoted(when));
      for (const std::string& name : option.names)
        if (name.starts_with('-'))
          out += name.starts_with("--") ? " -l " + name.substr(2) : " -s " + name.substr(1);
      out += (option.value ? " -r" : "") + std::string(" -d ") + quoted(option.about) + "\n";
    }
  });
  return out;
}

/// As roff takes it.
std::string roff(const std::string& text) {
  std::string out;
  for (const char c : text) {
    if (c == '\\') {
      out += "\\e";
    } else if (c == '-') {
      out += "\\-";
    } else {
      if ((c == '.' || c == '\'') && (out.empty() || out.back() == '\n')) out += "\\&";
      out += c;
    }
  }
  return out;
}

void manual_of(const CommandHelp& command, std::string& out) {
  out += ".SS " + roff(command.path);
  for (const CommandHelp::Option& option : command.options)
    if (option.positional) out += " " + option.names.front();
  out += "\n" + roff(command.about) + ".\n";
  for (const CommandHelp::Option& option : command.options) {
    if (option.positional && option.about.empty()) continue;
    std::string names;
    for (const std::string& name : option.names) names += (names.empty() ? "" : ", ") + roff(name);
    out += ".TP\n.B " + names +
           (option.value && option.names.back().starts_with('-') ? " VALUE" : "") + "\n" +
           roff(option.about) + "\n";
  }
  if (!command.example.empty()) out += ".PP\n.EX\n" + roff(command.example) + "\n.EE\n";
}

/// Empty for none, which a test refuses.
std::string example_of(const std::string& path) {
  const auto found = examples().find(path);
  return found == examples().end() ? "" : found->second;
}

/// The list in `kith --help`. `commands`: the description of each, by name.
std::string commands_by_task(std::map<std::string, std::string> commands) {
  constexpr size_t kNameWidth = 10;
  std::string out;
  for (const HelpSection& section : help_sections()) {
    out += "\n" + std::string(section.title) + ":\n";
    for (const std::string& name : section.described)
      if (const auto command = commands.extract(name))
        out += "  " + name + std::string(kNameWidth - name.size(), ' ') + command.mapped() + "\n";
    for (const std::string& name : section.named) commands.erase(name);
    out += "  Also: " + listed(section.named) + "\n";
  }
  out += "  An export of the definitions, without data: backup and restore\n";
  for (const char* name : {"backup", "restore"}) commands.erase(name);
  std::vector<std::string> others;
  for (const auto& [name, about] : commands) others.push_back(name);
  return out + "Other commands: " + listed(others) + "\n";
}

constexpr const char* kCommandFollows = " COMMAND...";

class HelpFormat final : public CLI::Formatter {
 public:
  explicit HelpFormat(bool command_follows) : command_follows_(command_follows) {}

  /// CLI11 puts two empty lines between groups of options, and one at the end.
  std::string make_help(const CLI::App* app, std::string name,
                        CLI::AppFormatMode mode) const override {
    std::string out = Formatter::make_help(app, std::move(name), mode);
    for (size_t at = 0; (at = out.find("\n\n\n", at)) != std::string::npos;) out.erase(at, 1);
    if (out.ends_with("\n\n")) out.pop_back();
    return out;
  }
  /// CLI11 2.4 allows no space in an argument's name, so the usage line adds the command.
  std::string make_option_usage(const CLI::Option* option) const override {
    return Formatter::make_option_usage(option) + (command_follows_ ? kCommandFollows : "");
  }
  /// Without the value that CLI11 appends to each name of a pair, as in `--no-stay{false}`.
  std::string make_option_name(const CLI::Option* option, bool positional) const override {
    std::string out = Formatter::make_option_name(option, positional);
    for (size_t at = 0; (at = out.find('{')) != std::string::npos;)
      out.erase(at, out.find('}', at) + 1 - at);
    return out;
  }
  /// The value and its default, without the parser's rules.
  std::string make_option_opts(const CLI::Option* option) const override {
    if (option->get_items_expected_max() == 0) return {};
    const std::string type = option->get_type_name();
    const std::string preset = option->get_default_str();
    const size_t choices = type.find('{');
    return " " +
           (choices != std::string::npos ? type.substr(choices)
            : type.starts_with("UINT")   ? "N"
                                         : type.substr(0, type.find(':'))) +
           (preset.empty() ? "" : "=" + preset);
  }
  /// The program's own help begins with its example.
  std::string make_description(const CLI::App* app) const override {
    return Formatter::make_description(app) +
           (app->get_parent() == nullptr ? app->get_footer() + "\n\n" : "");
  }
  std::string make_footer(const CLI::App* app) const override {
    return app->get_parent() == nullptr ? "" : Formatter::make_footer(app);
  }
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const override {
    if (app->get_parent() != nullptr) return Formatter::make_subcommands(app, mode);
    std::map<std::string, std::string> commands;
    for (const CLI::App* command : app->get_subcommands({}))
      commands[command->get_name()] = command->get_description();
    return commands_by_task(std::move(commands));
  }

 private:
  bool command_follows_;
};

}  // namespace

void format_help(CLI::App& command, const std::string& path) {
  command.formatter(std::make_shared<HelpFormat>(command.get_prefix_command()));
  std::string lines = example_of(path);
  for (size_t at = lines.find('\n'); at != lines.npos; at = lines.find('\n', at + 3))
    lines.insert(at + 1, "  ");
  if (!lines.empty()) command.footer("Example:\n  " + lines);
  for (CLI::App* inner : command.get_subcommands({}))
    format_help(*inner, path + " " + inner->get_name());
}

CommandHelp described(CLI::App& command, const std::string& path) {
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
    if (one.positional)
      one.names.insert(
          one.names.begin(),
          option->get_name(true) + (command.get_prefix_command() ? kCommandFollows : ""));
    out.options.push_back(std::move(one));
  }
  for (CLI::App* inner : command.get_subcommands({}))
    out.commands.push_back(described(*inner, path + " " + inner->get_name()));
  return out;
}

std::string completions(const CommandHelp& root, const std::string& shell) {
  if (shell == "bash") return bash(root);
  return shell == "zsh" ? zsh(root) : fish(root);
}

std::string manual_page(const CommandHelp& root) {
  std::string out =
      ".TH KITH 1 \"\" \"kith " KITH_VERSION
      "\" \"User commands\"\n.SH NAME\nkith \\- a Docker cluster without managers\n.SH "
      "SYNOPSIS\n.B kith\n[\\-\\-socket FILE] COMMAND ...\n.SH DESCRIPTION\nEvery host runs the "
      "same binary with the same configuration, and can manage the whole cluster. The agent serves "
      "Docker's API on its socket, so the docker client works with DOCKER_HOST set to it. The "
      "commands below cover what that client has no command for.\n.SH COMMANDS\n";
  walk(root, [&](const CommandHelp& one) { manual_of(one, out); });
  return out +
         ".SH EXIT STATUS\n0: success. 1: failure, or kith doctor has found a fault. 2: invalid "
         "usage. kith diff exits with 1 if something would change, and with 2 if the comparison "
         "fails.\n.SH ENVIRONMENT\n.TP\n.B KITH_SOCKET\nThe agent's socket, where \\-\\-socket "
         "does not name one.\n.SH FILES\n.TP\n.B /etc/kith/kith.yaml\nThe configuration, the same "
         "on every host.\n.TP\n.B /run/kith/docker.sock\nThe agent's socket.\n.TP\n.B "
         "/var/lib/kith\nThe agent's data_dir.\n.SH SEE ALSO\n.BR docker (1)\n";
}

}  // namespace kith
