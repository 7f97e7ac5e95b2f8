#include "node/tasks/arrival_controller.h"

#include <algorithm>
#include <utility>

#include "node/self_record.h"
#include "node/store/work.h"
#include "placement/eligibility.h"
#include "placement/wishes.h"

namespace kith {
namespace {

/// Each replica has one task, which is healthy and up to date.
bool is_at_rest(const PlacementView& view, const ServiceDoc& service) {
  for (uint32_t index = 1; index <= service.spec.replicas; ++index) {
    const auto seats = seats_of(view, service, {service.name, index, {}});
    if (seats.size() != 1 || !seats[0]->healthy || seats[0]->generation != service.generation)
      return false;
  }
  return true;
}

}  // namespace

void ArrivalController::invite(const ServiceDoc& service, Instant now) {
  const ServiceSpec& spec = service.spec;
  if (spec.mode == ServiceMode::kReplicated && spec.failover == Failover::kEager &&
      !is_moved_by_hand(spec) && invited_.size() < kMaxInvites)
    invited_[service.name] = now + kProvisionalFor;
}

/// Other services spread again without an invitation.
void ArrivalController::document_changed(const std::string&, const ServiceDoc* before, Now now) {
  if (before == nullptr || state_ != State::kAvailable) return;
  const auto after = ctx_.catalog.services().find(before->name);
  if (after == ctx_.catalog.services().end() || after->second->id != before->id) return;
  const ServiceSpec& was = before->spec;
  const ServiceSpec& is = after->second->spec;
  if (takes_room(is) && is.rebalanced &&
      (is.replicas < was.replicas || is.constraints != was.constraints ||
       is.spread_preferences != was.spread_preferences ||
       is.max_replicas_per_node != was.max_replicas_per_node || is_moved_by_hand(was)))
    invite(*after->second, now.mono);
}

void ArrivalController::follow_availability(const NodeView* self, Instant now) {
  if (state_ == State::kStarting) {
    if (!tasks_.listed()) return;
    state_ = State::kAway;
    tasks_.each_task([&](const TaskRecord& task) {
      if (task.state == TaskState::kRunning) state_ = State::kResuming;
    });
  }
  if (self == nullptr || !self->ready || !self->runs_tasks ||
      self->availability != Availability::kActive) {
    if (state_ == State::kAvailable) state_ = State::kAway;
    available_since_ = kNever;
    return;
  }
  if (std::exchange(state_, State::kAvailable) == State::kAway)
    for (const auto& [name, service] : ctx_.catalog.services()) invite(*service, now);
  // It rises when this host refutes a suspicion, as it has to after a partition.
  const uint64_t incarnation = ctx_.members.self().incarnation;
  if (std::exchange(incarnation_, incarnation) != incarnation || available_since_ == kNever)
    available_since_ = now;
}

/// A host that was cut off, or had no agent, loses its tasks to their replacements.
void ArrivalController::invite_yielded(Instant now) {
  const auto moves = [](const TaskIndex::Entry& other) {
    return other.record->moving && present(*other.record);
  };
  tasks_.each_task([&](const TaskRecord& task) {
    if (task.ask == 0 || !present(task) ||
        std::ranges::any_of(ctx_.catalog.tasks_by_slot()->of(task.slot), moves))
      return;
    const auto service = ctx_.catalog.services().find(task.slot.service);
    if (service != ctx_.catalog.services().end()) invite(*service->second, now);
    if (available_since_ != kNever) available_since_ = now;
  });
}

/// Of each service that has had its chance to move.
void ArrivalController::withdraw_invitations(const NodeView& self) {
  if (invited_.empty() || self.invites != invites() || !ctx_.work.at_rest()) return;
  std::erase_if(invited_, [&](const auto& one) {
    const auto service = ctx_.catalog.services().find(one.first);
    return service == ctx_.catalog.services().end() ||
           is_at_rest(ctx_.work.view(), *service->second);
  });
}

void ArrivalController::reconcile(Now now) {
  const std::vector<NodeView>& nodes = ctx_.work.nodes();
  const auto found = std::ranges::lower_bound(nodes, ctx_.self(), {}, &NodeView::id);
  const NodeView* self = found != nodes.end() && found->id == ctx_.self() ? &*found : nullptr;
  follow_availability(self, now.mono);
  invite_yielded(now.mono);
  if (self != nullptr && state_ == State::kAvailable) withdraw_invitations(*self);
  std::erase_if(invited_, [&](const auto& one) { return now.mono >= one.second; });

  due_ = kNever;
  for (const auto& [name, until] : invited_) due_ = std::min(due_, until);
  stable_ = 0;
  const auto wishes = [](const auto& service) {
    return has_wishes(service.second->spec) || service.second->spec.priority != 0;
  };
  if (available_since_ != kNever && std::ranges::any_of(ctx_.catalog.services(), wishes)) {
    while (stable_ <= kMaxSetbacks && now.mono >= available_since_ + stable_wait(stable_))
      ++stable_;
    if (stable_ <= kMaxSetbacks) due_ = std::min(due_, available_since_ + stable_wait(stable_));
  }
  if (self != nullptr && ctx_.self_record.listed() &&
      (self->stable != stable_ || self->invites != invites()))
    ctx_.self_record.publish(now);
}

void ArrivalController::advance(Now now) {
  if (now.mono < due_) return;
  due_ = kNever;
  ctx_.pass.request();
}

std::vector<uint64_t> ArrivalController::invites() const {
  std::vector<uint64_t> out;
  out.reserve(invited_.size());
  for (const auto& [name, until] : invited_) out.push_back(invite_mark(name));
  std::ranges::sort(out);
  return out;
}

void ArrivalController::describe(NodeInfo& info) {
  info.invites = invites();
  info.stable = stable_;
}

}  // namespace kith
