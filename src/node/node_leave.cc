// Node: leaving the cluster. It hands its work over, stops what is left, and says goodbye.

#include <algorithm>

#include "engine/plan.h"
#include "node/node.h"

namespace kith {
namespace {

constexpr Duration kFarewell = std::chrono::milliseconds(500);

}  // namespace

std::string Node::only_here() const {
  const bool others = std::ranges::any_of(swim_.members(), [this](const auto& one) {
    return one.first != self() && one.second.state == MemberState::kAlive;
  });
  if (others && synced_) return {};
  return "no other host is in reach: services, networks and secrets that only this one knows would "
         "go with its data_dir; keep them with `kith backup`, or add --force";
}

void Node::leave(Leave how, Now now, NodeEffects& out) {
  now_ = now;
  if (how == Leave::kKeepRunning)
    leaving_ = how;
  else
    handover_ = {how, now.mono + kMaxHandover};
  dirty_ = true;
  publish_info(now);
  go_on_leaving(now);
  drain(out);
}

void Node::go_on_leaving(Now now) {
  if (handover_) {
    const auto stays = [](const TaskRecord& task) {
      return present(task) || task.state == TaskState::kRunning;  // what stops still answers
    };
    if (now.mono < handover_->until && !swim_.peers().empty() &&
        std::ranges::any_of(reconciler_.tasks(), stays))
      return;
    leaving_ = handover_->then;
    handover_.reset();
    dirty_ = true;
    publish_info(now);
    ReconcileEffects effects;
    reconciler_.leave(now, effects);
    carry_out(effects, now);
  }
  if (!leaving_) return;
  if (leave_at_ == kNever && (leaving_ == Leave::kKeepRunning || reconciler_.tasks().empty())) {
    SwimEffects farewell;
    swim_.leave(now.mono, farewell);
    carry_out(farewell, now);
    leave_at_ = now.mono + kFarewell;
    if (left_clean()) look_at_networks(now);
  }
  if (now.mono >= leave_at_) out_.stop = "";
}

}  // namespace kith
