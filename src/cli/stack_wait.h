#pragma once

#include <chrono>
#include <functional>
#include <set>
#include <string>

#include "cli/client.h"
#include "compose/stack.h"

namespace kith {

using Deadline = std::chrono::steady_clock::time_point;

struct ServiceWait {
  compose::Condition condition;
  /// Tasks have to keep running for some seconds, to show that they do not fail at their start.
  bool lasts;
  /// The caller has just updated the service, so a rollback or a pause is its failure.
  bool updated;
  Deadline deadline;
  /// Asked while the service is in trouble. An error ends the wait.
  std::function<Status()> check_hope = {};
  /// So many slots need no running task. The service may then be degraded.
  uint64_t may_lack = 0;
  /// A slot whose task has succeeded counts, also while it waits to run again.
  bool periodic = false;
};

/// Polls until the service's present generation meets the condition and `kith status` finds nothing
/// wrong with it, and returns a line that says so. Fails if its update is paused or rolled back, or
/// at the deadline.
[[nodiscard]] Result<std::string> wait_for_service(const AgentClient& agent,
                                                   const std::string& name,
                                                   const ServiceWait& wait);

/// The names of the cluster's services that `kith status` calls down or degraded.
[[nodiscard]] Result<std::set<std::string>> troubled_services(const AgentClient& agent);

}  // namespace kith
