#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "node/controller.h"
#include "placement/priority.h"

namespace kith {

/// Stops this host's less important tasks when a more important one needs their room. It goes by
/// the tasks that are really here, so a slot that is placed here but does not start stops nothing.
class PriorityController final : public Controller {
 public:
  PriorityController(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  void amend(Situation& situation) const override;
  /// While the host is short of room, until the tasks that make way have ended.
  [[nodiscard]] Result<Reason> hold_start(StartTask& start) override;

 private:
  /// Null unless a service has a priority.
  [[nodiscard]] const NodeView* rationed_node() const;
  enum class Tasks : uint8_t {
    kStaying,  ///< meant to run, whether or not they do yet
    kStarted,  ///< with a container, also one that has been told to stop
  };
  /// This host's tasks that take room.
  [[nodiscard]] std::vector<Occupant> occupants(Tasks which) const;

  Context& ctx_;
  const LocalTasks& tasks_;
};

}  // namespace kith
