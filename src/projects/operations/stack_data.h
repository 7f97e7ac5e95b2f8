#pragma once

// What an update has to know about the data of a stack, or of a service that is in none. Pure.

#include <string>
#include <vector>

#include "projects/project.h"

namespace kith {

/// All services of a stack. In kClusterProject, only the one that is called `member`.
[[nodiscard]] std::vector<const ServiceEntry*> updated_services(const Project& project,
                                                                const std::string& member);

struct StackData {
  bool any = false;  ///< it writes to a volume or folder
  std::set<StorageItem> written = {};
  const CopySet* set = nullptr;  ///< the one that has all of that
  std::string beyond_undo = {};  ///< why no restore could bring it back
  /// Performs its update: the host with the data, or the standby that is about to take over. None:
  /// any host.
  NodeId host = {};
};
[[nodiscard]] StackData stack_data(const Project& project, const std::string& member,
                                   const ClusterView& view);

}  // namespace kith
