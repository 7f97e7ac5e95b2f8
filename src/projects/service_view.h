#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "report/entries.h"

namespace kith {

/// What Docker calls ServiceStatus.
struct ServiceCounts {
  uint64_t running = 0;
  uint64_t desired = 0;  ///< at a time
  uint64_t completed = 0;
  uint64_t total = 0;  ///< of a job: how many are to complete; else as `desired`
};

/// What Docker calls UpdateStatus.
struct UpdateReport {
  std::string state;  ///< updating, completed, paused, rollback_started, ...
  std::string message;
  WallTime started;
  WallTime completed;  ///< 0: not yet
};

/// What is wanted of a task now: `remove` once its service is gone or scaled below its slot, or its
/// job runs again; `complete` of a job; else what its own record says.
[[nodiscard]] TaskState desired_state(const TaskRecord& task, const ServiceDoc* service);

/// Gives `desired` shutdown to each copy on its way beside a healthy one of its slot and
/// generation: two nodes that disagreed for a moment both began one, and this one gives way (row 3
/// of the plan). With `moves` also to one that is to take over in a planned move. For a client that
/// waits until a service has converged: it takes the least advanced of the copies that are to run,
/// and would report a failure.
void mark_surplus(std::vector<TaskRecord>& tasks, bool moves);

/// Shows each task of a global service that still awaits its update as its pending replacement. A
/// client that waits for the update takes the nodes with an up-to-date task for all of its nodes.
void show_pending_updates(std::vector<TaskRecord>& tasks, std::span<const ServiceEntry> services);
/// For the same client, leaves out the ended tasks of a global service on hosts that will not run
/// it.
void hide_ruled_out(std::vector<TaskRecord>& tasks, std::span<const ServiceEntry> services,
                    std::span<const NodeEntry> nodes);

/// Those of all services of this name, past ones too. Here and below `tasks` are in the order that
/// Cluster::tasks gives them: a list of many services must not go through all tasks for each.
[[nodiscard]] std::span<const TaskRecord> tasks_of(const ServiceDoc& service,
                                                   std::span<const TaskRecord> tasks);

/// `tasks` may hold other services' too.
[[nodiscard]] ServiceCounts count_tasks(const ServiceDoc& service,
                                        std::span<const TaskRecord> tasks);

/// The first slot that keeps a service from being rebalanced: it has not exactly one copy, healthy
/// and of the present generation. Nothing of a service that has no copy which could move anyway.
[[nodiscard]] std::optional<SlotKey> unsettled_slot(const ServiceDoc& service,
                                                    std::span<const TaskRecord> tasks);

/// How the last update goes, by what is known of its rollout. Nothing before the first update, and
/// nothing after one that needed no new containers (a scale, a label), as in Swarm. Not complete in
/// the first two seconds: a client that polls must see it begin. `tasks` are all of any services.
[[nodiscard]] std::optional<UpdateReport> update_report(const ServiceEntry& service,
                                                        std::span<const TaskRecord> tasks,
                                                        WallTime now);

}  // namespace kith
