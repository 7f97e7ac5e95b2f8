#pragma once

// What only the host that has taken a unit over knows, as action records for the status of every
// host. No decision depends on them.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "state/action_record.h"

namespace kith {

struct CopySet;
struct HostUnit;

constexpr const char* kUnitActions = "unit/";

/// `unit/UNIT/failover`: the last time that its writer has taken over from a failed primary.
struct FailoverRecord {
  std::string service_id = {};  ///< of the unit, whose name may be used again
  uint64_t branch = 0;          ///< that the promotion began, in the first of CopySet::lead
  std::string from = {};
  int64_t at_ms = 0;
  std::optional<int64_t> lost_ms = {};
  std::vector<std::string> outdated = {};  ///< projects that it took without their newest images
  bool lossless = false;   ///< it has proof. Without that and `lost_ms`, the loss is unknown.
  bool no_commit = false;  ///< as in WriteLoss

  [[nodiscard]] static std::string name(const std::string& unit);
};

/// `unit/UNIT/return`: what its writer's Homecoming plans.
struct ReturnRecord {
  std::string service_id = {};
  int64_t wait_ms = 0;
  std::optional<int64_t> due_ms = {};

  [[nodiscard]] static std::string name(const std::string& unit);
};

[[nodiscard]] std::string to_json(const FailoverRecord& record);
[[nodiscard]] std::string to_json(const ReturnRecord& record);
/// An unreadable one has no `service_id`.
[[nodiscard]] FailoverRecord failover_record_in(const ActionRecord& record);
[[nodiscard]] ReturnRecord return_record_in(const ActionRecord& record);

/// The project is left or held, or waits for one that is.
[[nodiscard]] bool is_stranded(const CopySet& set, const std::string& project);
/// The host of that task has reported that the project's containers are up.
[[nodiscard]] bool project_runs(const HostUnit& unit, const std::string& project,
                                const std::string& task);

}  // namespace kith
