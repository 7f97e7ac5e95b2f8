#pragma once

// `kith schedule ...`. A service may be named without its project, if that is unambiguous.

#include <string>

#include "cli/commands.h"

namespace kith {

/// An empty `project` lists all.
int list_schedules(const AgentClient& agent, const std::string& project, Format format);
int show_run_log(const AgentClient& agent, const StackChoice& stack, const std::string& service);
/// Waits for the run's end unless `detach`.
int run_schedule_now(const AgentClient& agent, const StackChoice& stack, const std::string& service,
                     bool detach);

}  // namespace kith
