#pragma once

// Groups failed hosts, services in trouble and the agent's warnings by their cause. Pure.

#include <span>
#include <string>
#include <vector>

#include "api/health/service_health.h"

namespace kith {

/// One message of the first page.
struct Cause {
  NodeId host = {};  ///< that is down, or whose Docker is; none: the first detail is the cause
  std::vector<Reason> problems = {};       ///< of the details that have a code
  std::vector<std::string> services = {};  ///< that are down or degraded by it
  std::vector<std::string> details = {};   ///< sentences, each with its fix
};

struct Symptoms {
  std::span<const NodeEntry> nodes;
  std::span<const ServiceEntry> services;
  std::span<const ServiceHealth> health;  ///< in the order of `services`
  std::span<const TaskRecord> tasks;      ///< as Cluster::history gives them
  const StatusReport& status;
  const Assignment& assignment;
  const StoragePlan& plan;
};

/// Hosts first, then what harms a service, then warnings. A symptom with no known cause is a cause
/// of its own, so none is lost. A host that has left in order is a cause only if it is missed.
[[nodiscard]] std::vector<Cause> find_causes(const Symptoms& symptoms);

}  // namespace kith
