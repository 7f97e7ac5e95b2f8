#pragma once

// Whether each service is up, why not, and whether it would survive the loss of a host. Pure.
//
//   const FailoverInput placement = cluster.storage()->placement();
//   auto health = service_health(services, tasks, nodes, &placement, now);
//   add_survival(health, placement);
//
// failover/forecast.h answers "what if this host dies?" task by task.

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/json_fwd.h"
#include "failover/forecast.h"
#include "report/entries.h"

namespace kith {

/// From this restart delay on, a command that succeeds is meant to run periodically.
constexpr Duration kShortestPeriod = std::chrono::minutes(1);

enum class ServiceState : uint8_t {
  kUp,
  kStarting,   ///< tasks are missing, and nothing is known to be wrong with them
  kUpdating,   ///< an update or a rollback is under way without a failure
  kDegraded,   ///< it has a problem, and at least one task runs
  kDown,       ///< it has a problem, and no task runs
  kStopped,    ///< scaled to zero
  kCompleted,  ///< all of its tasks have exited successfully and are not to restart
  kScheduled,  ///< it runs at its due times, which api/schedules judges
};

/// Ordered by how much it says: of several, the last is reported.
enum class ServiceProblem : uint8_t {
  kNone,
  kWaiting,       ///< for a host, its data, a lease or Docker
  kUpdatePaused,  ///< after a task of the update failed
  kFailed,        ///< a task has failed once, or is not restarted any more
  kCrashLoop,
};

struct ServiceHealth {
  std::string id;
  std::string name;
  std::string stack;  ///< empty: none
  ServiceState state = ServiceState::kUp;
  ServiceProblem problem = ServiceProblem::kNone;
  uint64_t running = 0;  ///< replicas that run and pass their health check
  uint64_t desired = 0;
  /// A sentence; empty if there is nothing to say. It may quote a task's error, which is private.
  std::string reason;
  std::vector<std::string> hosts;  ///< where it runs; sorted names

  ServiceForecast forecast;
};

/// `up`, `starting`, `updating`, `degraded`, `down`, `stopped`, `completed`, `scheduled`
[[nodiscard]] std::string_view to_string(ServiceState state);
/// Empty, `waiting`, `update_paused`, `failed`, `crash_loop`
[[nodiscard]] std::string_view to_string(ServiceProblem problem);

/// In the order of `services`. The spans are as ClusterReader gives them. Without `placement`, a
/// failed task of a global service counts even if its host is not to run one any more.
[[nodiscard]] std::vector<ServiceHealth> service_health(std::span<const ServiceEntry> services,
                                                        std::span<const TaskRecord> tasks,
                                                        std::span<const NodeEntry> nodes,
                                                        const FailoverInput* placement,
                                                        WallTime now);

/// Whether its tasks speak against its data, as Snapshot::failing. A stopped service counts as it
/// was before the stop. The arguments are those of `service_health`.
[[nodiscard]] bool is_failing(const ServiceEntry& service, std::span<const TaskRecord> tasks,
                              std::span<const NodeEntry> nodes, const FailoverInput* placement,
                              WallTime now);
/// It has failed by itself in the last 15 minutes.
[[nodiscard]] bool is_recent_crash(const TaskRecord& task, WallTime now);
/// A task is in its start period, and no task of that version is known to have passed its check.
[[nodiscard]] bool awaits_first_check(const ServiceDoc& doc, std::span<const TaskRecord> tasks);

/// Fills in the survival of each service. It runs placement once for every host that is up.
void add_survival(std::span<ServiceHealth> services, const FailoverInput& placement);
void add_survival(std::span<ServiceHealth> services, Forecasts forecasts);

[[nodiscard]] Json to_json(const ServiceHealth& health);

/// The host or its Docker is down.
[[nodiscard]] bool has_failed(const NodeView& host);
/// It is down, and had announced that, as at a reboot.
[[nodiscard]] bool was_shut_down(const NodeEntry& host);
/// It needs nobody's help, like a first copy.
[[nodiscard]] bool ends_by_itself(const Reason& reason);

}  // namespace kith
