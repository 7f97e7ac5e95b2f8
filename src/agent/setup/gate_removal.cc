#include "agent/setup/gate_removal.h"

#include <algorithm>

#include "base/listed.h"
#include "cli/terminal.h"
#include "inplace/docker/gate.h"
#include "inplace/docker/host_keeper.h"
#include "inplace/docker/marks.h"

namespace kith::setup {

Status remove_gate(const Config& config) {
  using enum inplace::UnitOrder::Goal;
  inplace::HostKeeper keeper(config.engine.docker_socket, config.data_dir, {}, {});
  const auto served = keeper.served();
  if (served.empty()) return inplace::install_gate({});
  if (Status linked = inplace::link_definitions(config.data_dir); !linked) return linked;
  inplace::HostOrders orders;
  for (const auto& [unit, projects] : served) {
    const bool runs_here = inplace::is_there(UnitFiles(unit).permit);
    orders.units[unit].goal = runs_here ? kRelease : kDiscard;
    if (!runs_here)
      print("The stopped containers of " + listed({projects.begin(), projects.end()}) +
            " are removed, because another host may have newer data.\n");
  }
  for (const auto& [unit, ended] : keeper.pass(orders, {}).units)
    if (!ended)
      return fail(std::string(inplace::kGatePath) + " stays, because the containers of " + unit +
                  " cannot be checked: " + ended.error().message +
                  ". Start Docker, and run `kith uninstall` again");
  return inplace::install_gate({});
}

}  // namespace kith::setup
