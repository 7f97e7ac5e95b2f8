#include "node/storage/anonymous_controller.h"

#include <algorithm>

#include "engine/plan.h"
#include "failover/policy.h"
#include "node/edits/edit_queue.h"
#include "node/storage/data_paths.h"
#include "node/store/listed_volumes.h"
#include "node/store/work.h"

namespace kith {
namespace {

/// The slots that a drain or a constraint would move, but for their anonymous volumes.
std::vector<const SlotTarget*> held_slots(const Work& work) {
  std::vector<const SlotTarget*> out;
  for (const auto& [slot, use] : work.volume_hosts().last_uses()) {
    const SlotTarget* target = work.assignment().find(slot);
    if (target == nullptr || work.carried_from(*target).none()) continue;
    const CopySet* set = work.storage().copy_set_of(slot);
    if (set == nullptr || !set->transfer) out.push_back(target);
  }
  return out;
}

/// The paths of those that no move or standby can take.
std::vector<std::string> uncopyable_paths(const TaskRecord& task, const ServiceSpec& spec) {
  std::vector<std::string> out = anonymous_data_paths(task, spec);
  std::erase_if(out, [&](const std::string& path) { return task.anonymous_names.contains(path); });
  return out;
}

/// Whether the set's move is all that keeps a slot waiting for a drained host that has failed or
/// left. A source that has handed its copy over is no longer the set's host.
bool has_lost_its_source(const CopySet& set, const Catalog& catalog, const Work& work) {
  if (!set.transfer || !set.since.empty() || set.phase != CopySet::Phase::kHostDown) return false;
  const TransferDoc& move = *set.transfer;
  const auto service = catalog.services().find(move.slot.service);
  if (move.mode != TransferDoc::Mode::kCarry || set.host != move.from ||
      service == catalog.services().end() || !keeps_anonymous_volumes(service->second->spec))
    return false;
  const auto index = find_node(work.view(), move.from);
  if (!index) return true;
  const NodeView& source = work.nodes()[*index];
  return !source.expected &&
         (source.availability == Availability::kDrain || source.liveness == Liveness::kLeft);
}

/// A host that is cut off cannot tell how far the move has come, unless it is the target.
bool may_end(const TransferDoc& move, const NodeId& self, const Work& work) {
  return move.to == self || ((work.hidden(move.to) || !find_node(work.view(), move.to)) &&
                             quorum_of(work.nodes()) != Quorum::kMinority);
}

}  // namespace

bool AnonymousController::can_carry(const SlotTarget& slot) const {
  const ServiceDoc& doc = *ctx_.catalog.services().at(slot.slot.service);
  const TaskRecord* task = sole_task(doc, slot.slot.index, ctx_.catalog, ctx_.work);
  return task != nullptr && task->node == ctx_.self() &&
         uncopyable_paths(*task, doc.spec).empty() &&
         has_volumes_to_carry(slot.slot, slot.target, ctx_.catalog, ctx_.work);
}

void AnonymousController::reconcile(Now now) {
  std::erase_if(tried_, [&](const auto& one) { return now.mono - one.second >= kRetry; });
  retry_at_ = kNever;
  if (!ctx_.life.synced || ctx_.life.leaving) return;
  const auto ask = [&](const SlotKey& slot, auto edit) {
    const auto [tried, first] = tried_.try_emplace(slot, now.mono);
    retry_at_ = std::min(retry_at_, tried->second + kRetry);
    if (first) (void)ctx_.edits.submit(std::move(edit), [](bool) {});
  };
  for (const SlotTarget* slot : held_slots(ctx_.work))
    if (can_carry(*slot)) ask(slot->slot, MoveSlot{slot->slot, slot->target});
  // The end is stored, or a source that returns would resume the move over newer data.
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    if (has_lost_its_source(set, ctx_.catalog, ctx_.work) &&
        may_end(*set.transfer, ctx_.self(), ctx_.work))
      ask(set.transfer->slot, EndTransfer{set.transfer->slot, set.transfer->decisions,
                                          "its source went down before the copy was complete"});
}

void AnonymousController::advance(Now now) {
  if (now.mono >= next_deadline()) ctx_.pass.request();
}

Instant AnonymousController::next_deadline() const {
  // The pass that is due has its own deadline.
  if (ctx_.pass.requested()) return kNever;
  return std::min(retry_at_, ctx_.work.volume_hosts().next_deadline());
}

bool AnonymousController::hands_over() const {
  return !ctx_.life.ends_by(Leave::kShutdown) &&
         std::ranges::any_of(ctx_.work.storage().copy_sets, [&](const CopySet& set) {
           return set.transfer && set.transfer->from == ctx_.self() && set.since.empty();
         });
}

/// For a set that fails over by itself, or of a protected project, the forecast names them.
void AnonymousController::report_uncopied(const CopySet& set, StatusReport& report) const {
  if (set.since.empty() || set.fails_over() || !set.policy.project.empty()) return;
  for (const SlotKey& member : set.members) {
    const auto service = ctx_.catalog.services().find(member.service);
    if (service == ctx_.catalog.services().end()) continue;
    const TaskRecord* task =
        sole_task(*service->second, std::max(member.index, 1U), ctx_.catalog, ctx_.work);
    if (task == nullptr) continue;
    for (const std::string& path : uncopyable_paths(*task, service->second->spec))
      report.warn("volume_uncopied", task->slot.text() + ":" + path,
                  "the standby of " + task->slot.text() + " lacks its anonymous volume at " + path +
                      ", which kith cannot copy. Mount a named volume there, or a tmpfs if the "
                      "files need no copy");
  }
}

void AnonymousController::report(StatusReport& report) const {
  for (const CopySet& set : ctx_.work.storage().copy_sets) report_uncopied(set, report);
  for (const SlotTarget* slot : held_slots(ctx_.work)) {
    const std::string name = slot->slot.text();
    const std::string& service = slot->slot.service;
    // Its lease lets no other host start it while it runs.
    const std::string first = needs_lease(*ctx_.catalog.services().at(service))
                                  ? ", once you have stopped it with `docker service scale " +
                                        service + "=0` and then `" + service + "=1`"
                                  : "";
    report.warn(
        "drain_held", name,
        name + " stays on " + ctx_.catalog.name_of(ctx_.work.carried_from(*slot)) +
            ", which it is to leave, because its anonymous volumes have not moved. `kith move " +
            name + " " + ctx_.catalog.name_of(slot->target) +
            "` says why, and with --no-copy leaves them behind" + first);
  }
}

}  // namespace kith
