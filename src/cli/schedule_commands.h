#pragma once

// `kith schedule ...`. A service may be named without its project, if that is unambiguous.

#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

namespace compose {
struct Stack;
}

/// For each schedule that runs at other times than its author may expect.
[[nodiscard]] std::vector<std::string> schedule_warnings(const compose::Stack& stack);

/// An empty `project` lists all.
int list_schedules(const AgentClient& agent, const std::string& project, Format format);
int show_run_log(const AgentClient& agent, const StackChoice& stack, const std::string& service);
/// Waits for the run's end unless `detach`.
int run_schedule_now(const AgentClient& agent, const StackChoice& stack, const std::string& service,
                     bool detach);

}  // namespace kith
