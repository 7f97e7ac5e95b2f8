#pragma once

// How commands submit and follow operations: src/projects/README.md.

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cli/client.h"
#include "projects/operations/operation.h"

namespace kith {

/// Those that have steps left and whose host is up, oldest first. `project` empty: of any.
[[nodiscard]] std::vector<Operation> live_operations(const AgentClient& agent,
                                                     const std::string& project);
/// Asks its owner, because this host may not have heard of the end yet. False without an answer.
[[nodiscard]] bool has_ended(const AgentClient& agent, const Operation& operation);
/// kConflict names the operation that this one would meet.
[[nodiscard]] Status check_overlap(const AgentClient& agent, const Operation& operation);
/// Repeats `heard` until it is true, but only for as long as a change takes to reach this host.
void await_late_news(const std::function<bool()>& heard);
/// Gives them their IDs. The agent performs them from now on.
[[nodiscard]] Status submit_operations(const AgentClient& agent, std::span<Operation> operations);

/// Prints the steps and notes of each, and replaces it with its record once it has ended. Fails if
/// it cannot tell how they end.
[[nodiscard]] Status follow_operations(const AgentClient& agent, std::span<Operation> operations);
/// Submits and follows one. It has finished unless this fails.
[[nodiscard]] Status run_operation(const AgentClient& agent, Operation& operation);
/// Of one that has ended: fails with its error unless it has finished.
[[nodiscard]] Status outcome_of(const Operation& operation);
/// From now on, Ctrl-C says that the agent goes on.
void explain_interrupt(const Operation& operation);

/// Waits for an adoption or ejection that the agent finishes or undoes, and for any of `kind`.
[[nodiscard]] Status await_earlier_command(const AgentClient& agent, const std::string& project,
                                           Operation::Kind kind);

/// The operation of a command that works by itself. If the process ends before `end`, the agent
/// finishes or undoes it.
class CommandOperation {
 public:
  [[nodiscard]] static Result<CommandOperation> begin(const AgentClient& agent,
                                                      Operation operation);

  [[nodiscard]] const Operation& record() const { return operation_; }
  /// Fails once the agent has taken over, as after a restart. The command must then change nothing.
  [[nodiscard]] Status held() const;
  /// Hands over to the agent, and follows it to the end. `record` then has the outcome.
  [[nodiscard]] Status end(OperationSignal signal);

 private:
  CommandOperation(const AgentClient& agent, Operation operation, AgentClient::Held answer)
      : agent_(&agent), operation_(std::move(operation)), answer_(std::move(answer)) {}

  [[nodiscard]] bool is_attached() const;

  const AgentClient* agent_;
  Operation operation_;
  AgentClient::Held answer_;
};

/// `kith operation`. `verb`: empty, `follow` or `cancel`. `project` empty: all, if it only lists.
int operation_command(const AgentClient& agent, const std::string& verb,
                      const std::string& project);

}  // namespace kith
