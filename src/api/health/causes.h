#pragma once

// Groups failed hosts, services in trouble and other symptoms by their cause. Pure.

#include <span>
#include <vector>

#include "projects/readiness.h"
#include "report/fault.h"

namespace kith {

struct Evidence {
  std::span<const NodeEntry> nodes;
  std::span<const ServiceEntry> services;
  std::span<const ServiceHealth> health;  ///< in the order of `services`; forecasts are optional
  std::span<const TaskRecord> tasks;      ///< as Cluster::history gives them
  const StatusReport& status;
  const Assignment& assignment;
  const StoragePlan& plan;
  std::span<const Symptom> others;
};

/// Hosts first, then what harms a service, then the rest. A symptom with no known cause is a cause
/// of its own, so none is lost. A host that has left in order is a cause only if it is missed.
[[nodiscard]] std::vector<Fault> find_causes(const Evidence& evidence);

/// The key of its fault. The dead identity of a reinstalled host has a key of its own.
[[nodiscard]] std::string host_fault_key(const NodeView& host, std::span<const NodeEntry> nodes);

}  // namespace kith
