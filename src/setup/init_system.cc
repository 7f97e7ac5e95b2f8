#include "setup/init_system.h"

#include <unistd.h>

#include <iostream>

#include "cli/terminal.h"

#include "io/command.h"

namespace kith::setup {

std::unique_ptr<InitSystem> running_init_system() {
  auto systemd = running_systemd();
  return systemd ? std::move(systemd) : running_openrc();
}

Result<TakenHost> take_host(const std::string& command) {
  if (geteuid() != 0) return fail("`kith " + command + "` needs root; run it with sudo");
  auto init = running_init_system();
  if (!init)
    return fail("`kith " + command +
                "` needs systemd or OpenRC, and this host runs neither; have your init system run "
                "`kith agent --config FILE` instead. `kith init --join - --output FILE` makes that "
                "file from an invitation, and `kith init` prints one for a new cluster");
  auto lock = copier::lock_file(kInstallLock);
  if (!lock) return fail(lock.error());
  return TakenHost{std::move(init), std::move(*lock)};
}

Result<std::string> output_of(const std::vector<std::string>& words) {
  const auto end = run_command(words);
  if (!end) return fail(end.error());
  if (end->status == 0) return end->output;
  std::string command;
  for (const std::string& word : words) command += (command.empty() ? "" : " ") + word;
  return fail("`" + command + "` failed: " + end->errors.substr(0, end->errors.find('\n')));
}

Status run_to_end(const std::vector<std::string>& words) {
  const auto output = output_of(words);
  return output ? Status{} : fail(output.error());
}

bool user_agrees(const std::string& question) {
  if (isatty(STDIN_FILENO) == 0 || isatty(STDOUT_FILENO) == 0) return false;
  print(question + " [y/N] ");
  std::fflush(stdout);
  std::string answer;
  return std::getline(std::cin, answer) && (answer.starts_with('y') || answer.starts_with('Y'));
}

}  // namespace kith::setup
