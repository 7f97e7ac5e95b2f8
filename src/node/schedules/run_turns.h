#pragma once

// Which host begins a service's next run, and when.

#include <map>
#include <optional>
#include <string>

#include "node/context.h"
#include "schedules/runs.h"

namespace kith {

/// How long this host leaves a due run to others. Nothing: it cannot run it.
[[nodiscard]] std::optional<Duration> turn_to_run(const Context& ctx, const ServiceDoc& service);

/// The task of this host in which the service's command can run; null: none.
[[nodiscard]] const TaskRecord* task_for_command(const Context& ctx, const ServiceDoc& service);

/// From a run's SIGTERM to its SIGKILL.
[[nodiscard]] Duration run_grace(const ServiceSpec& spec);
/// From a run's timeout until the watchdog kills it. A working agent has done that by then.
[[nodiscard]] Duration run_overtime(const ServiceSpec& spec);

/// When the watchdogs of the other hosts have ended their runs, on this host's clock.
class RunDeadlines {
 public:
  /// After each change of the records.
  void follow(const Context& ctx, const ServiceSpec& spec, const ServiceRuns& runs);
  /// Of a host with an active run.
  [[nodiscard]] Instant of(const NodeId& host) const { return known_.at(host).ends; }

 private:
  struct Known {
    std::string run;
    WallTime started;
    Instant ends;
  };
  std::map<NodeId, Known> known_;
};

/// Whether an earlier run may still be at work.
[[nodiscard]] bool would_overlap(const Context& ctx, const ServiceDoc& service,
                                 const ServiceRuns& runs, const RunDeadlines& deadlines);

/// Whether another host has done what `claim` is for, or claims it too. That host may not have
/// heard of this claim, so neither may insist.
[[nodiscard]] bool claim_lost(const ScheduledRun& claim, const ServiceRuns& runs);

}  // namespace kith
