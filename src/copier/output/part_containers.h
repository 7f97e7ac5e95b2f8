#pragma once

#include <string>
#include <vector>

#include "copier/output/commit_marks.h"
#include "state/output_commit.h"

namespace kith::copier {

struct CopyHost;

/// A running container whose commits and packets count for a part.
struct PartContainer {
  std::string id;
  int pid = 0;
  ControlGroup group = {};
  std::string freezer = {};
  bool writes = false;
  uint64_t network = 0;      ///< the inode of its namespace
  bool own_network = false;  ///< only the part's containers use that
  std::vector<std::string> addresses = {};
  bool operator==(const PartContainer& other) const {
    return id == other.id && pid == other.pid && own_network == other.own_network &&
           addresses == other.addresses;
  }
};

/// With each one that has passed the gate before this call. kUnavailable: Docker does not answer,
/// or a container has just ended. Any other error says why their commits cannot be seen.
[[nodiscard]] Result<std::vector<PartContainer>> part_containers(const CopyHost& host,
                                                                 const OutputOrder& order);

}  // namespace kith::copier
