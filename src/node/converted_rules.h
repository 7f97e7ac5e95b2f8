#pragma once

// Which services of converted projects this host's gate keeps Docker Compose from starting.

#include "node/store/catalog.h"
#include "protected_host/gate_script.h"

namespace kith {

/// It parses the settings and the services' labels only when they have changed.
class ConvertedRules {
 public:
  /// A service has a rule while Compose's container would be a second instance, or would start
  /// without the data: while it has a task here, and while this host has a copy of its data. The
  /// primary is free to run a service that is stopped, or that has ended for good.
  [[nodiscard]] protected_host::ConvertedServices of(const NodeId& self, const Catalog& catalog);

 private:
  void find_members(const Catalog& catalog);

  uint64_t layout_changes_ = 0;
  protected_host::ConvertedServices members_;
};

}  // namespace kith
