#include "node/tasks/task_controller.h"

#include <algorithm>
#include <array>
#include <utility>

#include "engine/plan.h"
#include "engine/volume_retention.h"
#include "node/edits/edit_copies.h"
#include "node/edits/edit_queue.h"
#include "node/engine_state.h"
#include "node/store/failover_input.h"
#include "node/store/moves.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {
namespace {

/// An incompatible agent places by what it last knew, and starts a vacant slot at once or after a
/// whole number of takeover steps. Beside one, this host takes its turn half a step later, so that
/// each side sees the other's task in time. Returns the next of those turns.
Instant start_after_incompatible_hosts(const Context& ctx, Situation& situation, Instant now) {
  const auto incompatible = [&](const NodeView& node) {
    return node.id != ctx.self() && !node.ready && !ctx.work.hidden(node.id) &&
           is_incompatible(ctx.catalog, node.id);
  };
  Instant next = kNever;
  if (std::ranges::none_of(ctx.work.nodes(), incompatible)) return next;
  for (auto& [slot, facts] : situation.slots) {
    const Instant vacant = ctx.work.pending_since(slot);
    if (vacant == kNever || !facts.place || !slot.node.none()) continue;
    const ServiceDoc& service = *situation.services.at(slot.service);
    const Instant turn = vacant + kTakeoverStep * *facts.place + kTakeoverStep / 2;
    // A lease or the record of runs keeps those from starting twice.
    if (now >= turn || needs_lease(service) || is_scheduled(service.spec)) continue;
    facts.unstartable = true;
    next = std::min(next, turn);
  }
  return next;
}

}  // namespace

TaskController::TaskController(Context& ctx, Work& work)
    : ctx_(ctx),
      work_(work),
      reconciler_(ctx.self(), ctx.setup.name, {}, ctx.rng.split()),
      starts_(ctx, reconciler_) {}

void TaskController::reconcile(Now now) {
  std::vector<SlotKey> concerns = reconciler_.concerns();
  for (const auto& [slot, until] : takeovers_) concerns.push_back(slot);
  Situation situation = work_.situation(ctx_.catalog, ctx_.setup.epoch, concerns);
  situation.synced = ctx_.life.synced && ctx_.life.booted;
  late_hosts_.mark(situation, work_.nodes(), ctx_.self(), now.mono);
  add_takeovers(situation, now);
  situation.unreadable = ctx_.store.compatibility().unreadable_services();
  for (const auto& controller : ctx_.controllers) controller->amend(situation);
  // A refused peer may not stop its task for one that starts here.
  for (auto& [slot, facts] : situation.slots)
    for (const TaskIndex::Entry& other : situation.tasks->of(slot))
      if (present(*other.record) && !work_.hidden(other.record->node) &&
          ctx_.store.compatibility().refuses(other.record->node))
        facts.move_to = {};
  make_way(situation, now.mono);
  next_way_ = std::min(next_way_, start_after_incompatible_hosts(ctx_, situation, now.mono));
  name_moves(situation, now);
  ReconcileEffects effects;
  reconciler_.update(std::move(situation), now, effects);
  carry_out(effects, now);
}

/// A task under a lease stops before its successor starts. If the slot then starts here again, the
/// next attempt waits, since each one is an outage.
void TaskController::make_way(Situation& situation, Instant now) {
  std::erase_if(made_way_, [&](const auto& one) {
    const SlotTarget* slot = work_.assignment().find(one.first);
    return slot == nullptr ||
           (slot->seated && slot->target != ctx_.self() &&
            running_task(ctx_.catalog, one.first.service, slot->target) != nullptr);
  });
  next_way_ = kNever;
  for (const Move& move : work_.moves()) {
    const auto facts = situation.slots.find(move.slot);
    if (move.from != ctx_.self() || facts == situation.slots.end() ||
        !needs_lease(*situation.services.at(move.slot.service)))
      continue;
    if (lacks_image(*situation.services.at(move.slot.service), move.to, ctx_.catalog)) {
      facts->second.move_to = {};
      continue;
    }
    MadeWay& last = made_way_[move.slot];
    if (now < last.not_before) {
      facts->second.move_to = {};
      next_way_ = std::min(next_way_, last.not_before);
      continue;
    }
    last.not_before = now + stable_wait(last.attempts) * (1 << std::min(last.attempts, 4U));
    ++last.attempts;
    facts->second.target = move.to;
    facts->second.place.reset();
  }
}

void TaskController::name_moves(Situation& situation, Now now) const {
  for (auto& [slot, facts] : situation.slots) {
    const SlotTarget* target = work_.assignment().find(slot);
    if (target == nullptr || (target->seated && facts.move_to != ctx_.self())) continue;
    const auto planned = std::ranges::find(work_.moves(), slot, &Move::slot);
    const MoveCause cause = takeovers_.contains(slot)        ? MoveCause::kRequested
                            : planned != work_.moves().end() ? planned->cause
                                                             : MoveCause::kNone;
    facts.moved = move_here(slot, cause, ctx_.catalog, work_, ctx_.self(), now.wall);
  }
}

void TaskController::handle(const HostEvent& event, Now now) {
  ReconcileEffects effects;
  reconciler_.handle(event, now, effects);
  carry_out(effects, now);
}

void TaskController::run_timers(Now now) {
  ReconcileEffects effects;
  reconciler_.advance(now, effects);
  carry_out(effects, now);
}

void TaskController::advance(Now now) {
  if (now.mono >= next_way_) {
    next_way_ = kNever;
    ctx_.pass.request();
  }
  ReconcileEffects effects;
  for (const std::string& id : starts_.unstartable()) reconciler_.withdraw(id, now, effects);
  carry_out(effects, now);
  starts_.start_held(now);
  for (const TaskProgress& progress : starts_.take_progress(now)) handle(progress, now);
}

void TaskController::leave(Now now) {
  ReconcileEffects effects;
  reconciler_.leave(now, effects);
  carry_out(effects, now);
}

void TaskController::replace(std::span<const std::string> task_ids, std::string_view why, Now now) {
  ReconcileEffects effects;
  for (const std::string& id : task_ids) reconciler_.replace(id, why, now, effects);
  carry_out(effects, now);
}

void TaskController::renewed(std::span<const Lease> leases, Now now) {
  ReconcileEffects effects;
  for (const Lease& lease : leases) {
    if (lease.until == Instant::min()) reconciler_.lease_void(lease.slot, now, effects);
    reconciler_.renewed(lease.slot, lease.until, lease.freezes, now, effects);
  }
  carry_out(effects, now);
}

void TaskController::carry_out(ReconcileEffects& effects, Now now) {
  ctx_.store.change_records(now, [&](ObservedStore& observed, ObservedEffects& said) {
    for (const TaskRecord& task : effects.publish) {
      observed.publish(task_key(ctx_.self(), task.id), encode(task), now.mono, said);
    }
    for (const std::string& id : effects.retract)
      observed.retract(task_key(ctx_.self(), id), now.mono, said);
    for (const RefusedRecord& refused : effects.refuse)
      observed.publish(refused_key(ctx_.self(), refused.slot), encode(refused), now.mono, said);
    for (const SlotKey& slot : effects.unrefuse)
      observed.retract(refused_key(ctx_.self(), slot), now.mono, said);
  });
  for (HostCommand& command : effects.commands) {
    if (auto* start = std::get_if<StartTask>(&command))
      starts_.start_when_it_can(std::move(*start), now);
    else
      starts_.command_behind_starts(std::move(command));
  }
  for (const SlotEvent& event : effects.events) {
    // Changes of state are told from the records, of every node alike.
    constexpr std::array<std::string_view, 7> kSteps = {"frozen", "thawed",  "ask",    "claim",
                                                        "stop",   "refused", "adopted"};
    if (std::find(kSteps.begin(), kSteps.end(), event.action) == kSteps.end()) continue;
    const Subject subject = Subject::of(event.slot);
    // An eject only releases the projects.
    if (subject.is_host() && !ctx_.catalog.services().contains(event.slot.service)) continue;
    const std::string& host = ctx_.setup.name;
    std::string text = subject.text();
    if (event.action == "stop")
      text += " is stopping on " + host + ": " + event.text;
    else if (event.action == "refused")
      text += " cannot start on " + host + ", which has refused it: " + event.text;
    else if (event.action == "adopted")
      text += " already has a container on " + host + ", which the agent has adopted";
    else
      text += " on " + host + " " + event.text;
    ctx_.events.note("task", event.action, event.task_id, event.slot.text(), std::move(text), now,
                     {{"node", ctx_.setup.name}});
  }
}

void TaskController::document_changed(const std::string& key, const ServiceDoc* before, Now) {
  const std::string prefix = service_key({});
  if (!ctx_.setup.has_engine || !key.starts_with(prefix) || ctx_.catalog.unreadable().contains(key))
    return;
  const std::string name = key.substr(prefix.size());
  if (before == nullptr && !ctx_.catalog.services().contains(name)) return;
  if (auto command = volume_retention(name, before, ctx_.catalog.services(), ctx_.store.docs()))
    ctx_.out.commands.push_back(std::move(*command));
}

Instant TaskController::next_deadline() const {
  return std::min({reconciler_.next_deadline(), starts_.next_deadline(), next_way_});
}

void TaskController::report(StatusReport& report) const {
  if (ctx_.setup.has_engine && !ctx_.engine.up())
    report.warn_here(
        "docker_silent", {},
        "Docker does not answer on this host: " +
            (ctx_.engine.fault().empty() ? std::string("not reached yet") : ctx_.engine.fault()),
        ctx_.setup.name);
  if (ctx_.life.synced)
    for (const auto& [name, gone] : named_objects_gone(ctx_))
      report.warn(Subject::of(name).with_kind() + " ", gone);
  std::map<std::string, std::string> warned;  // slots by warning
  reconciler_.each_task([&](const TaskRecord& task) {
    const auto service = ctx_.catalog.services().find(task.slot.service);
    const SlotTarget* slot = work_.assignment().find(task.slot);
    if (present(task) && slot != nullptr && service != ctx_.catalog.services().end())
      if (const auto unmet = work_.unmet_constraint(*slot, service->second->spec))
        report.warn_here("constraint_unmet", task.slot.text(),
                         Subject::of(task.slot).text() + " still runs on " + ctx_.setup.name +
                             ", which does not meet its constraint " + *unmet +
                             ". No other host can run it now; `kith explain " +
                             Subject::of(task.slot).name + "` says why");
    if (task.warning.empty()) return;
    std::string& slots = warned[task.warning];
    slots += (slots.empty() ? "" : ", ") + task.slot.text();
  });
  for (const auto& [warning, slots] : warned)
    report.notes.push_back("Docker warned when it created " + slots + ": " + warning);
}

/// Why a copy that is there may not be moved here; empty: it may.
std::string TaskController::stays(const ServiceDoc& service, const SlotKey& slot) const {
  const ServiceSpec& spec = service.spec;
  if (spec.mode != ServiceMode::kReplicated) return "it belongs to a global service or a job";
  const bool manual = spec.failover == Failover::kManual;
  if (spec.failover != Failover::kEager && !manual)
    return "its service's failover is neither eager nor manual";
  if (!rollout_over(service, ctx_.catalog.rollout_of(service), {}))
    return "its service is being updated";
  const SlotTarget* target = work_.assignment().find(slot);
  if (target == nullptr || !target->seated) return "it is not running";
  if (target->target == ctx_.self()) return "it runs here";
  if (!would_move_back(work_.view(), slot, ctx_.self())) return {};
  return "kith would move it back, to spread the replicas or to meet io.kith.prefer or "
         "io.kith.apart; give the service the label io.kith.rebalance=manual first";
}

/// Only its anonymous volumes keep the slot from going elsewhere. A task under a lease would not
/// make way.
bool TaskController::awaits_volumes(const SlotKey& slot) const {
  const SlotTarget* target = work_.assignment().find(slot);
  if (target == nullptr || work_.volume_hosts().kept_on(slot).none()) return false;
  if (!target->move) return target->waiting == Waiting::kHomeAway;
  return !work_.carried_from(*target).none() &&
         !needs_lease(*ctx_.catalog.services().at(slot.service));
}

Status TaskController::take_over(const SlotKey& slot, Now now) {
  const auto no = [&](const std::string& why) {
    return fail(ErrorCode::kConflict,
                Subject::of(slot).text() + " cannot be moved to " + ctx_.setup.name + ": " + why);
  };
  const auto at = ctx_.catalog.services().find(slot.service);
  if (at == ctx_.catalog.services().end() || !wants(*at->second, slot))
    return fail(ErrorCode::kNotFound, "slot " + slot.text() + " not found");
  if (work_.awaited(*at->second, slot, ctx_.catalog) == nullptr && !awaits_volumes(slot))
    if (const std::string why = stays(*at->second, slot); !why.empty()) return no(why);
  if (!work_.can_run(slot))
    return no("this node cannot run it, as `kith explain " + Subject::of(slot).name + "` says");
  if (takeovers_.size() >= kMaxTakeovers)
    return no("too many tasks are already moving to this node");
  if (auto record = record_discards({slot, ctx_.self(), true}, ctx_.catalog, ctx_.store.docs(),
                                    work_, ctx_.self(), now.wall))
    (void)ctx_.edits.submit(WriteAction{std::move(*record)}, [](bool) {});
  takeovers_[slot] = now.mono + kTakeover;
  ctx_.pass.request();
  return {};
}

/// As row 4: the copy here starts, and once it is healthy the other one asks and ends. One that a
/// manual slot waits for does so when its node is back.
void TaskController::add_takeovers(Situation& situation, Now now) {
  std::erase_if(takeovers_, [&](const auto& item) {
    const auto& [slot, until] = item;
    const auto copies = ctx_.catalog.tasks_by_slot()->of(slot);
    const bool here = std::any_of(copies.begin(), copies.end(), [&](const auto& entry) {
      return entry.record->node == ctx_.self() && entry.epoch == ctx_.setup.epoch &&
             healthy(*entry.record);
    });
    return here || now.mono >= until || !situation.slots.contains(slot);
  });
  for (const auto& [slot, until] : takeovers_) {
    situation.slots[slot].move_to = ctx_.self();
    if (awaits_volumes(slot)) situation.slots[slot].target = ctx_.self();
    situation.slots[slot].provisional = false;  // a user has chosen this host
  }
}

}  // namespace kith
