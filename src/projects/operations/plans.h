#pragma once

// The steps of each kind of operation, and those that undo it.

#include <string>
#include <vector>

#include "projects/operations/steps.h"

namespace kith::op {

struct PlannedStep {
  std::string name;   ///< stored, and so part of the record's format
  std::string doing;  ///< for people
  Step step;
  bool cancellable = true;
};

struct Plan {
  std::vector<PlannedStep> steps;
  std::string commit = {};  ///< the last step whose failure is undone; empty: none is
  /// It always runs whole. A step of it that finds nothing to undo ends at once.
  std::vector<PlannedStep> undo = {};

  [[nodiscard]] bool undoes_failure_in(const std::string& step) const;
};
[[nodiscard]] Plan plan_of(const Operation& operation);

/// Puts the operation at that step of its plan, or of the undo if it is undoing.
void enter_step(Operation& operation, const PlannedStep& step);
/// `state` is not an active one.
void end_operation(Operation& operation, Operation::State state, WallTime now);

/// The restores of one batch do the stages one after the other: download, replace, define, check.
[[nodiscard]] int restore_stage(const Operation& operation);

/// Checks what a command has asked for, and puts it at its first step. It leaves `id` empty.
[[nodiscard]] Result<Operation> accept(Operation asked, const NodeId& owner,
                                       const std::string& owner_name, WallTime now);
/// Of a drill that has steps left.
[[nodiscard]] Operation operation_of(const std::string& project, const Drill& drill);

}  // namespace kith::op
