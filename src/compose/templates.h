#pragma once

// Agents expand Swarm's templates, such as `{{.Task.Slot}}`, in variables, host names and mounts.
// Any other `{{` belongs to the program in the container.

#include <string>

#include "compose/parts.h"

namespace kith::compose {

/// Refuses a text that names a field of Swarm's and cannot be expanded. `what` begins the fault.
void check_swarm_template(const std::string& text, const Field& at, const std::string& what,
                          const Surroundings& around);

/// The text for a spec: a template as it is, and any other with its braces escaped.
[[nodiscard]] std::string spec_text(const std::string& text, const Surroundings& around);

}  // namespace kith::compose
