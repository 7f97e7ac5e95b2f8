#pragma once

#include <set>
#include <span>

#include "node/controller.h"

namespace kith {

/// Keeps the records of rollouts and of jobs' runs, and rolls a failed update back.
class RolloutController final : public Controller {
 public:
  RolloutController(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  void advance(Now now) override;

 private:
  [[nodiscard]] std::set<NodeId> nodes_of(const ServiceDoc& service) const;
  [[nodiscard]] std::set<NodeId> all_nodes_of(const ServiceDoc& service) const;
  void note_run(const ServiceDoc& job, Now now);
  void note_rollout(const ServiceDoc& service, std::span<const RolloutNote> notes, Now now);
  void roll_back(const ServiceDoc& service, Now now);
  void take_own(Document document, Now now);

  Context& ctx_;
  const LocalTasks& tasks_;
  uint64_t noted_ = 0;  ///< the reconciler's changes when rollouts were looked at last
};

}  // namespace kith
