#pragma once

// The dashboard's `kith move --all`.

#include <functional>
#include <string>
#include <vector>

#include "dashboard/agent_calls.h"

namespace kith {

/// What the user has to accept before a protected host moves. The names of the fields are its JSON
/// keys.
struct MovePreview {
  std::vector<std::string> warnings = {};  ///< what stays behind, gives way or is discarded
  std::vector<std::string> leaves =
      {};                 ///< projects that run now, and that the target could not run
  bool discards = false;  ///< the newest writes do not go along
  /// Stands for all of that, without the figures that change by the second.
  std::string version = {};
};

[[nodiscard]] std::string to_json(const MovePreview& preview);
/// `answer`: of GET /kith/v1/move/preview for the host `to`.
[[nodiscard]] MovePreview move_preview_from(const std::string& answer, const std::string& to);

struct HostMove {
  MovePreview preview;
  std::string operation;  ///< the body of POST /kith/v1/operations
};

/// Changes nothing. `name`: of a protected host. `done` may be called from within the call.
void plan_host_move(const Cluster& cluster, AgentCalls& calls, const std::string& name,
                    const std::string& to, std::function<void(Answer<HostMove>)> done);

}  // namespace kith
