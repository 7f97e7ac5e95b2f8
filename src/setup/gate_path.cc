#include "setup/gate_path.h"

#include <unistd.h>

#include <array>

#include "cli/terminal.h"
#include "protected_host/docker/gate.h"
#include "protected_host/docker/marks.h"
#include "setup/init_system.h"
#include "setup/preflight.h"

namespace kith::setup {
namespace {

/// Alpine has neither.
constexpr std::array<const char*, 2> kGatePathFolders = {protected_host::kGateFolder,
                                                         "/etc/rc.conf.d"};

std::string creation_note(const char* folder) {
  return std::string("# kith has created ") + folder + ".\n";
}

}  // namespace

Status add_gate_path(FileChanges& files) {
  if (is_read_only(protected_host::kGateFolder)) return {};
  const std::string before = copier::read_file(protected_host::kOpenRcPathFile).value_or("");
  std::string text =
      "# Lets Docker find the gate of `kith protect --all`. `kith uninstall` removes this file.\n";
  for (const char* folder : kGatePathFolders)
    if (!protected_host::is_there(folder) ||
        before.find(creation_note(folder)) != std::string::npos)
      text += creation_note(folder);
  if (Status made = files.make_folder(protected_host::kGateFolder); !made) return made;
  return files.write(protected_host::kOpenRcPathFile, text + protected_host::kOpenRcPathLine, 0644);
}

void offer_docker_restart() {
  const std::string service = protected_host::openrc_service_to_restart();
  if (service.empty()) return;
  const std::string command = "`rc-service " + service + " restart`";
  print(std::string("kith has added ") + protected_host::kOpenRcPathFile +
        ", so that Docker finds the gate of `kith protect --all`. That takes one restart of "
        "Docker, which stops all containers and starts those with a restart policy again.\n");
  if (!user_agrees("Restart Docker now?"))
    return print(
        "Docker was not restarted. Before this host protects projects in place or is "
        "their standby, run " +
        command + ".\n");
  if (const Status done = run_to_end({"rc-service", service, "restart"}); !done)
    return print_err("warning: %s has failed: %s\n", command.c_str(), done.error().message.c_str());
  print("Docker was restarted.\n");
}

Status remove_gate_path() {
  const auto text = copier::read_file(protected_host::kOpenRcPathFile);
  if (!text) return {};
  if (unlink(protected_host::kOpenRcPathFile) != 0)
    return copier::errno_fault("remove", protected_host::kOpenRcPathFile);
  for (const char* folder : kGatePathFolders)
    if (text->find(creation_note(folder)) != std::string::npos) (void)rmdir(folder);
  return {};
}

}  // namespace kith::setup
