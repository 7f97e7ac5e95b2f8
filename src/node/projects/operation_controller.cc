#include "node/projects/operation_controller.h"

#include <algorithm>
#include <utility>

#include "node/edits/edit_operations.h"
#include "node/edits/edit_queue.h"
#include "node/store/disk_queue.h"
#include "node/store/replica.h"
#include "projects/operations/update_plan.h"

namespace kith {
namespace {

/// Nothing if it takes a driver.
std::optional<Edit> edit_for(const op::Action& action) {
  if (const auto* set = std::get_if<op::SetSpec>(&action))
    return UpdateService{set->service_id, set->version_index, set->spec_json};
  if (const auto* set = std::get_if<op::SetConfigLabels>(&action))
    return UpdateData{DataKind::kConfig, set->config_id, set->version_index, set->labels};
  if (const auto* move = std::get_if<op::HandOver>(&action)) return MoveSlot{move->slot, move->to};
  const auto* remove = std::get_if<op::Remove>(&action);
  if (remove == nullptr) return std::nullopt;
  if (remove->kind == "service") return RemoveService{remove->id};
  if (remove->kind == "network") return RemoveNetwork{remove->id};
  return RemoveData{remove->kind == "secret" ? DataKind::kSecret : DataKind::kConfig, remove->id};
}

}  // namespace

OperationController::OperationController(Context& ctx, Viewer view)
    : ctx_(ctx), view_(std::move(view)) {
  read_records(ctx.now);
}

void OperationController::document_changed(const std::string& key, const ServiceDoc* /*before*/,
                                           Now /*now*/) {
  if (key.starts_with(kActionPrefix) &&
      std::string_view(key).substr(kActionPrefix.size()).starts_with(kOperationAction))
    outdated_ = true;
}

void OperationController::read_records(Now now) {
  outdated_ = false;
  std::set<std::string> active;
  look_at_ = kNever;
  for (Operation& one :
       stored_operations(ctx_.catalog, ctx_.store.docs(), ctx_.work, ctx_.self(), now.wall).all) {
    if (one.owner != ctx_.self() && one.active() && one.kind == Operation::Kind::kUpdate)
      look_at_ = std::max(now.mono + kBetweenTakeovers, ctx_.life.started + kToResume);
    if (one.owner != ctx_.self() || !one.active()) continue;
    const std::string id = *active.insert(one.id).first;
    if (runners_.contains(id)) continue;
    const bool earlier = one.boot != ctx_.setup.boot;
    runners_.try_emplace(id, std::move(one), earlier, now.mono);
    if (earlier) resuming_.insert(id);
  }
  std::erase_if(runners_, [&](const auto& one) { return !active.contains(one.first); });
  std::erase_if(resuming_, [&](const std::string& id) { return !active.contains(id); });
}

void OperationController::signal(const std::string& id, OperationSignal signal, Now now) {
  if (outdated_) read_records(now);
  if (const auto runner = runners_.find(id); runner != runners_.end())
    runner->second.signal(signal, now.mono);
}

void OperationController::answered(uint64_t call, Result<std::string> answer, Now now) {
  const auto asked = calls_.extract(call);
  if (const auto runner = asked ? runners_.find(asked.mapped()) : runners_.end();
      runner != runners_.end())
    runner->second.answered(std::move(answer), now.mono);
}

void OperationController::advance(Now now) {
  if (outdated_) read_records(now);
  if (ctx_.life.booted && now.mono >= ctx_.life.started + kToResume) resuming_.clear();
  if (next_deadline() > now.mono) return;
  // A host that has stalled or is leaving may know less than the others.
  if (!ctx_.life.synced || ctx_.life.handover || ctx_.life.leaving) {
    paused_until_ = now.mono + op::Runner::kTick;
    return;
  }
  const ClusterView view = view_(now);
  if (look_at_ <= now.mono) take_over_updates(view);
  for (auto& [id, runner] : runners_) {
    if (resuming_.contains(id) || runner.next_deadline() > now.mono) continue;
    op::Runner::Order order = runner.advance(view);
    if (auto* record = std::get_if<op::Runner::Store>(&order))
      store(id, std::move(record->record));
    else if (auto* action = std::get_if<op::Action>(&order))
      act(id, std::move(*action));
  }
}

void OperationController::take_over_updates(const ClusterView& view) {
  look_at_ = view.now.mono + kBetweenTakeovers;
  for (const Operation& one : view.operations.all)
    if (one.owner != view.self && one.active() && one.kind == Operation::Kind::kUpdate)
      if (auto own = take_over_update(one, view))
        (void)ctx_.edits.ask(ChangeOperations{ChangeOperations::kBegin,
                                              {std::make_shared<const Operation>(std::move(*own))}},
                             [](const Result<std::string>&) {});
}

Instant OperationController::next_deadline() const {
  if (outdated_) return ctx_.now.mono;
  Instant next = look_at_;
  for (const auto& [id, runner] : runners_)
    next = std::min(next, resuming_.contains(id) ? std::max(ctx_.life.started + kToResume,
                                                            ctx_.now.mono + op::Runner::kTick)
                                                 : runner.next_deadline());
  return std::max(next, paused_until_);
}

void OperationController::store(const std::string& id, Operation record) {
  const auto next = std::make_shared<const Operation>(std::move(record));
  submit(id, ChangeOperations{ChangeOperations::kStep, {next}},
         [this, next](op::Runner& runner, const Result<std::string>& written) {
           const bool news =
               runner.record().step != next->step || runner.record().state != next->state;
           runner.stored(written.has_value(), ctx_.now.mono);
           if (!written || !news || next->kind == Operation::Kind::kDeploy) return;
           const std::string state(to_string(next->state));
           ctx_.events.note("operation", state, next->id, next->project,
                            next->title() + ": " + (next->active() ? next->doing : state),
                            ctx_.now);
         });
}

void OperationController::act(const std::string& id, op::Action action) {
  if (auto edit = edit_for(action))
    return submit(id, std::move(*edit), [this](op::Runner& runner, Result<std::string> outcome) {
      runner.answered(std::move(outcome), ctx_.now.mono);
    });
  calls_[next_call_] = id;
  ctx_.out.calls.push_back({next_call_++, std::make_shared<op::Call>(op::Call{std::move(action)})});
}

void OperationController::submit(
    const std::string& id, Edit edit,
    const std::function<void(op::Runner&, Result<std::string>)>& done) {
  const auto tell = [this, id, done](const Result<std::string>& outcome) {
    if (const auto runner = runners_.find(id); runner != runners_.end())
      done(runner->second, outcome);
  };
  if (ctx_.edits.ask(std::move(edit), tell) == 0)
    tell(fail(ErrorCode::kUnavailable, "too many changes are queued"));
}

void OperationController::report(StatusReport& report) const {
  for (const auto& [id, runner] : runners_)
    report.operations[id] =
        ctx_.disk.fault().empty()
            ? runner.progress()
            : ctx_.setup.name + " cannot store its next step: " + ctx_.disk.fault();
}

}  // namespace kith
