#pragma once

#include "protected_host/sight.h"

namespace kith::protected_host {

/// Which containers must wait for others: for their dependencies, and for those whose fixed address
/// they could take. Docker gives out a network's lowest free address, and reserves none for a
/// container that does not run.
class StartOrder {
 public:
  /// `owed`: the containers that have yet to be started.
  StartOrder(const DockerView& docker, std::set<std::string> owed);

  /// `waited`: since the first start of this takeover.
  [[nodiscard]] bool waits(const Inspected& one, Duration waited) const;

 private:
  /// A fixed address of an owed container that others could take.
  struct Claim {
    const Inspected* holder;
    std::string network;
    uint64_t below;  ///< how many addresses Docker gives out before it
  };

  void add_first(const Inspected& one);

  const DockerView& docker_;
  const std::set<std::string> owed_;
  std::vector<Claim> claims_;
  std::set<std::string> first_;  ///< the holders, and all that they wait for
  /// Holders whose address even those could take. They wait for nothing, as at a boot.
  std::set<std::string> urgent_;
};

}  // namespace kith::protected_host
