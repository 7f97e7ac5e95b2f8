#pragma once

#include <memory>
#include <optional>
#include <string>

#include "compose/node.h"
#include "compose/stack.h"
#include "compose/variables.h"

namespace kith::compose {

/// The files of a project as one tree: variables put in, and `include`, `extends` and override
/// files applied.
struct Project {
  std::string name;
  Node root;
  std::shared_ptr<const Variables> variables;
  std::string directory;
};

/// Finds and reads the files. Nothing if there is a fault.
[[nodiscard]] std::optional<Project> read_project(const StackInput& input, Faults& faults);

}  // namespace kith::compose
