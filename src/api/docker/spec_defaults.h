#pragma once

// The values that Swarm adds to a service's spec. kith adds them to its answers and stores none,
// so a stored spec is the same under every version. task_template_of ignores them.

#include "base/json_fwd.h"

namespace kith {

/// Those that Swarm returns always, because it stores a spec in another form than the API's.
void add_implied_values(Json& spec);
/// The same for a task's spec, which is its service's TaskTemplate.
void add_implied_task_values(Json& task);
/// Those of `insertDefaults=true`, with the implied ones.
void add_default_values(Json& spec);
/// Takes out of a posted spec what add_implied_values adds to `stored`.
void remove_implied_values(Json& posted, const Json& stored);

}  // namespace kith
