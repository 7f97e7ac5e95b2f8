#pragma once

#include "inplace/definition.h"
#include "inplace/docker/docker_state.h"
#include "inplace/gate_script.h"

namespace kith::inplace {

using Definitions = std::map<std::string, Definition>;  ///< by project
using Troubles = std::map<std::string, std::string>;    ///< by project

struct RecreationSite {
  const HostUnit& unit;
  const std::vector<StorageItem>& placed;  ///< the items whose primary copies are here
  const GateRule& served;                  ///< what an earlier turn may have left here
  std::string author;
  std::string address;
};

/// Gives this host's Docker the recorded containers, networks, volumes and tags, and starts
/// nothing. Each definition then has this author, and the IDs of this host. A container that could
/// not be created stays in it as it was, and is tried again by the next call.
/// `only`: if not null, no other container is created for a definition of this author.
[[nodiscard]] Result<Troubles> recreate(DockerState& docker, const RecreationSite& site,
                                        Definitions& definitions,
                                        const std::set<std::string>* only = nullptr);

}  // namespace kith::inplace
