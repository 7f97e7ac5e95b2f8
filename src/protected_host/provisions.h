#pragma once

// The networks, volumes and tags that a host needs for the containers of another one.

#include "base/json_fwd.h"
#include "protected_host/sight.h"

namespace kith::protected_host {

/// What to do about one network or volume.
struct Provision {
  enum class Action : uint8_t {
    kKeep,
    kCreate,
    kReplace,  ///< it is from an earlier turn, and differs from the record
    kRemove,   ///< it is from an earlier turn, is not recorded, and is in the way
    kRefuse,
  };
  Action action = Action::kKeep;
  std::string request = {};   ///< that creates it on this host
  std::string obstacle = {};  ///< of kRefuse: why, and the fix
  bool movable = false;       ///< a network that can do with any subnet
  bool operator==(const Provision&) const = default;

  [[nodiscard]] bool creates() const {
    return action == Action::kCreate || action == Action::kReplace;
  }
  [[nodiscard]] bool removes() const {
    return action == Action::kReplace || action == Action::kRemove;
  }
};
using Provisions = std::map<std::string, Provision>;  ///< by name

/// The host that is to get some projects.
struct Destination {
  const DockerView& docker;
  /// Whatever these projects have here is from an earlier turn, and may be replaced. All else
  /// stays.
  std::set<std::string> arriving = {};
  std::string name = "this host";  ///< in an obstacle
  std::string preparation = {};    ///< as in UnitMemory. Its networks may be replaced too.
};

/// Of all networks in `definitions`, which are by project. Each gets its recorded subnet if that is
/// free, and otherwise a free one if no container has a fixed address in it.
[[nodiscard]] Provisions plan_networks(const Destination& to,
                                       const std::map<std::string, Definition>& definitions);

/// Removing it deletes no file. The local driver leaves a folder or a share alone, and a plugin may
/// delete what it holds.
[[nodiscard]] bool holds_no_data(const DockerView::Volume& volume);

/// Of the volumes that the copier does not make. `excluded`: each host may have its own of these.
[[nodiscard]] Provisions plan_volumes(const Destination& to, const Definition& definition,
                                      const std::set<std::string>& excluded);

/// The tags that a container outside `projects` is named by. They keep their meaning on this host.
/// `at_home`: a tag that both have used for one image moves, as a pull would have moved it for
/// both.
[[nodiscard]] std::set<std::string> hosts_tags(const DockerView& docker,
                                               const std::set<std::string>& projects, bool at_home);

/// Brings the record of one of this host's networks up to date.
void record_network(const DockerView& docker, const std::string& name, Definition& definition);

/// Notes which of this host's networks stand in for the recorded ones. `only`: of these names.
void adopt_networks(const DockerView& docker, const std::set<std::string>& only,
                    Definition& definition);

/// The request that creates a network or a volume, from Docker's description of it.
/// `host`: the one whose Docker has described it.
[[nodiscard]] std::string network_request(Json description, const HostTraits& host);
[[nodiscard]] std::string volume_request(Json description);

}  // namespace kith::protected_host
