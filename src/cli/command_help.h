#pragma once

#include <map>
#include <string>
#include <vector>

namespace kith {

/// One command as its help, the manual page and the shells' completions know it.
struct CommandHelp {
  struct Option {
    std::vector<std::string> names;  ///< `-f`, `--file`; of a positional one, `NAME`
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

/// What to try a command with: `kith node rm` -> a line or two. Empty for none, which a test
/// refuses.
[[nodiscard]] std::string example_of(const std::string& path);

/// The list in `kith --help`. `commands`: the description of each, by name.
[[nodiscard]] std::string commands_by_task(std::map<std::string, std::string> commands);

/// `shell`: bash, zsh or fish.
[[nodiscard]] std::string completions(const CommandHelp& root, const std::string& shell);
/// For `man -l -`.
[[nodiscard]] std::string manual_page(const CommandHelp& root);

}  // namespace kith
