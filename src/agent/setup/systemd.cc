#include "agent/setup/systemd.h"

#include <unistd.h>

#include <chrono>
#include <thread>

#include "io/command.h"

namespace kith::setup {

bool runs_systemd() {
  return access("/run/systemd/system", F_OK) == 0;
}

Result<volumes::Fd> take_host(const std::string& command) {
  if (geteuid() != 0) return fail("`kith " + command + "` needs root; run it with sudo");
  if (!runs_systemd())
    return fail("`kith " + command +
                "` needs systemd, which this host does not run; have your init system run `kith "
                "agent --config FILE` instead, with a file from `kith init`");
  return volumes::lock_file("/run/kith-install.lock");
}

Result<std::string> output_of(const std::vector<std::string>& words) {
  const auto end = run_command(words);
  if (!end) return fail(end.error());
  if (end->status == 0) return end->output;
  std::string command;
  for (const std::string& word : words) command += (command.empty() ? "" : " ") + word;
  return fail("`" + command + "` failed: " + end->errors.substr(0, end->errors.find('\n')));
}

Status systemctl(std::vector<std::string> words) {
  words.insert(words.begin(), "systemctl");
  const auto output = output_of(words);
  return output ? Status{} : fail(output.error());
}

std::string unit_property(const std::string& name) {
  return output_of({"systemctl", "show", "--value", "--property", name, "kith.service"})
      .value_or("");
}

bool host_is_shutting_down() {
  const auto end = run_command({"systemctl", "is-system-running"});
  return end && end->output == "stopping";
}

void await_unit_exit() {
  for (int looks = 0; looks < 50 && unit_property("MainPID") != "0"; ++looks)
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
}

bool unit_is_stopping() {
  const auto jobs = output_of({"systemctl", "list-jobs", "--no-legend", "kith.service"});
  return jobs && jobs->find(" stop ") != std::string::npos;
}

}  // namespace kith::setup
