#pragma once

#include <span>
#include <vector>

#include "projects/project.h"
#include "report/entries.h"
#include "report/fault.h"

namespace kith {

/// Adds a passing outage for each service or protected project that has yet to come up. Alerts need
/// it: a fault that ends with a restart has not been repaired before then.
void add_starts(std::span<const ServiceEntry> services, std::span<const TaskRecord> tasks,
                std::vector<Fault>& faults);

/// Adds a passing fault for each protected host with a gate that awaits its test, as after a
/// restart. Until that test, a gate that had failed has not been repaired.
void add_untested_gates(const ClusterView& view, std::vector<Fault>& faults);

}  // namespace kith
