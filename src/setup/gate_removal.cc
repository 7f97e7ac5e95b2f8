#include "setup/gate_removal.h"

#include <algorithm>

#include "base/listed.h"
#include "cli/terminal.h"
#include "copier/left_volumes.h"
#include "protected_host/docker/gate.h"
#include "protected_host/docker/host_keeper.h"
#include "protected_host/docker/marks.h"

namespace kith::setup {

Status remove_gate(const Config& config) {
  protected_host::HostKeeper keeper(config.engine.docker_socket, {{}, {}, config.data_dir});
  const auto served = keeper.served();
  if (served.empty()) return protected_host::install_gate({});
  if (Status linked = protected_host::link_definitions(config.data_dir); !linked) return linked;
  if (const auto root = copier::Engine(config.engine.docker_socket).root_dir())
    for (const StorageItem& item : copier::sheltered_volumes(*root))
      if (Status back = copier::unshelter(*root, item); !back) return back;
  protected_host::HostOrders orders;
  for (const auto& [unit, projects] : served)
    orders.units[unit].goal = protected_host::UnitOrder::Goal::kAbandon;
  for (const auto& [unit, projects] : served)
    if (!projects.empty() && !protected_host::is_there(UnitFiles(unit).permit))
      print("Another host may have newer data of " + listed({projects.begin(), projects.end()}) +
            ". Their containers are not started. Stopped ones are removed if this host has only a "
            "standby copy of their data.\n");
  const protected_host::HostReport report = keeper.pass(orders, {});
  for (const auto& [unit, ended] : report.units)
    if (!ended || report.served.contains(unit))
      return fail(std::string(protected_host::kGatePath) + " stays, because the containers of " +
                  Subject::of_unit(unit).text() + " cannot be checked: " +
                  (ended ? "Docker has not removed the outdated ones" : ended.error().message) +
                  ". Start Docker, and run `kith uninstall` again");
  return protected_host::install_gate({});
}

}  // namespace kith::setup
