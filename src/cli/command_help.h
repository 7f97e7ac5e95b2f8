#pragma once

#include <string>
#include <vector>

namespace CLI {
class App;
}

namespace kith {

/// One command as its help, the manual page and the shells' completions know it.
struct CommandHelp {
  struct Option {
    std::vector<std::string> names;  ///< `-f`, `--file`; a positional one begins with `NAME`
    bool value = false;              ///< takes one
    bool positional = false;
    std::string about;
  };
  std::string path;  ///< `kith node rm`
  std::string name;  ///< `rm`
  std::string about;
  std::string example;
  std::vector<Option> options;
  std::vector<CommandHelp> commands;
};

/// Gives `command` and those below it their examples and their layout. `path`: `kith node`.
void format_help(CLI::App& command, const std::string& path);
[[nodiscard]] CommandHelp described(CLI::App& command, const std::string& path);

/// `shell`: bash, zsh or fish.
[[nodiscard]] std::string completions(const CommandHelp& root, const std::string& shell);
/// For `man -l -`.
[[nodiscard]] std::string manual_page(const CommandHelp& root);

}  // namespace kith
