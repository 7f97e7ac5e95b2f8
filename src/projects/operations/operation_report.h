#pragma once

// Operations as users see them.

#include <vector>

#include "base/json_fwd.h"
#include "projects/project.h"

namespace kith {

/// `progress`: that of its runner, which only its owner knows. The error may quote a task's.
[[nodiscard]] Json operation_json(const Operation& operation, const ClusterView& view,
                                  const std::string& progress);

/// Operations that have failed, whose owner is down, or whose record is unreadable, and restores
/// that no agent performs. `health` gives that of all services, and is rarely called.
[[nodiscard]] std::vector<Symptom> operation_symptoms(
    const Operations& operations, const std::function<std::vector<ServiceHealth>()>& health);

}  // namespace kith
