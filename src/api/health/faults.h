#pragma once

// What is wrong now: src/api/health/README.md. Status, the dashboard and the alerts all ask here.

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "cluster/cluster.h"
#include "projects/readiness.h"
#include "report/fault.h"

namespace kith {

struct FaultAnswer;
struct SymptomAnswer;

enum class Audience : uint8_t {
  kAdmin,
  kPublic,  ///< as PublicView shows the cluster, and without any Symptom::output
};

/// The cluster at one moment. It is valid until the caller returns to the event loop.
struct Examination {
  /// `storage` may be null.
  Examination(const ClusterReader& view, const ClusterStorage* storage, WallTime now);

  /// With the tasks of hosts that are down.
  [[nodiscard]] std::span<const TaskRecord> known_tasks() const {
    return history ? *history : tasks;
  }
  [[nodiscard]] std::vector<Fault> faults(std::span<const Symptom> others) const;

  StatusReport status;
  std::vector<NodeEntry> nodes;
  std::vector<ServiceEntry> services;
  std::vector<TaskRecord> tasks;
  std::optional<std::vector<TaskRecord>> history;  ///< only if a host is down
  std::optional<FailoverInput> placement;
  std::vector<ServiceHealth> health;  ///< in the order of `services`, without forecasts
};

/// Failed hosts first. Keys are unique, and do not depend on the audience. `probed` comes from
/// WriterWatch. With standby copies, it runs placement once for every host that is up.
[[nodiscard]] std::vector<Fault> current_faults(Cluster& cluster, Audience audience, WallTime now,
                                                std::span<const Symptom> probed = {});

[[nodiscard]] SymptomAnswer answer_of(const Symptom& symptom);
[[nodiscard]] FaultAnswer answer_of(const Fault& fault);

}  // namespace kith
