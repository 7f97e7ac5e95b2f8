#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/projects/project.h"
#include "cli/projects/project_files.h"

namespace kith {

/// What a deployment does for a stack that is protected, or is to be: docs/design/projects.md.
class StackProtection {
 public:
  /// From the stored setting, then `x-kith`, then the flags. Nothing: none of them protects it.
  /// The arguments must outlive it.
  [[nodiscard]] static Result<std::optional<StackProtection>> choose(const AgentClient& agent,
                                                                     const compose::Stack& stack,
                                                                     const StackChoice& choice);

  [[nodiscard]] const Protection& setting() const { return setting_; }
  /// As `assess` has found them.
  [[nodiscard]] Json mounts() const { return plan_.contains("mounts") ? plan_["mounts"] : Json(); }
  /// The command succeeds only if the stack ends up protected. Other deployments must also work
  /// while a host is down.
  [[nodiscard]] bool promised() const { return choice_->protect.asked || !stored_; }

  /// The stack has no stored setting yet.
  [[nodiscard]] bool is_new() const { return !stored_; }

  /// Has the hosts look at their storage, and completes the setting. `specs`: see `draft_specs`.
  /// Returns what speaks against protection, one line each.
  [[nodiscard]] Result<std::vector<std::string>> assess(const Json& specs);
  [[nodiscard]] std::vector<std::string> check_files() const;
  /// After `assess`. `runner`: `Docker Compose` or `kith`; empty if it does not run.
  void print_plan(const std::string& runner) const;

  /// Stores the setting and the project files. Services follow them from their next update on.
  [[nodiscard]] Status commit() const;
  /// After a failure: removes a new setting that no service has got.
  void undo() const;
  /// Waits for the standby, and prints the result. Returns the exit status.
  [[nodiscard]] int finish() const;

 private:
  StackProtection(const AgentClient& agent, const compose::Stack& stack, const StackChoice& choice)
      : agent_(&agent), stack_(&stack), choice_(&choice) {}

  [[nodiscard]] Status read_exclusions();
  [[nodiscard]] Status ask_plan(const Json& specs, const Json& sizes);
  void await_voters() const;

  const AgentClient* agent_;
  const compose::Stack* stack_;
  const StackChoice* choice_;
  std::optional<Protection> stored_;
  Protection setting_;
  ProjectFiles files_;
  Json plan_;  ///< from POST /kith/v1/projects/plan
};

}  // namespace kith
