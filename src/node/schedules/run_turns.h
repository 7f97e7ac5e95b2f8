#pragma once

// Which host begins a service's next run, and when.

#include <optional>

#include "node/context.h"
#include "schedules/runs.h"

namespace kith {

/// How long this host leaves a due run to others. Nothing: it cannot run it.
[[nodiscard]] std::optional<Duration> turn_to_run(const Context& ctx, const ServiceDoc& service);

/// The task of this host in which the service's command can run; null: none.
[[nodiscard]] const TaskRecord* task_for_command(const Context& ctx, const ServiceDoc& service);

/// Whether an earlier run may still be at work.
[[nodiscard]] bool would_overlap(const Context& ctx, const ServiceDoc& service,
                                 const ServiceRuns& runs);

/// Whether another host has done what `claim` is for, or claims it too. That host may not have
/// heard of this claim, so neither may insist.
[[nodiscard]] bool claim_lost(const ScheduledRun& claim, const ServiceRuns& runs);

}  // namespace kith
