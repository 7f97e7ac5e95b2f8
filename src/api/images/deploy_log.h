#pragma once

#include <map>
#include <string>

#include "cluster/cluster.h"
#include "cluster/host_calls.h"
#include "io/timer.h"
#include "projects/update_log.h"

namespace kith {

/// Logs what Docker's clients deploy through this host. kith's own deploys are operations.
class DeployLog {
 public:
  DeployLog(Loop& loop, Cluster& cluster);

  /// After the service was created or updated. `before`: its generation, or 0.
  void changed(const std::string& service_id, Generation before);

 private:
  void look();

  Cluster& cluster_;
  ClientDeploys deploys_;
  bool is_busy_ = false;  ///< a look or a write is due
  Timer timer_;
  CallbackGuard guard_;
};

}  // namespace kith
