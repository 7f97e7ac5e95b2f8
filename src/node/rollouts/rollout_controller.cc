#include "node/rollouts/rollout_controller.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "node/edits/edit.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "placement/eligibility.h"

namespace kith {

std::set<NodeId> RolloutController::nodes_of(const ServiceDoc& service) const {
  return seen_nodes_of(service, ctx_.catalog, ctx_.work);
}

/// Of a global service: all that may have a copy, those too that are away and have not left.
std::set<NodeId> RolloutController::all_nodes_of(const ServiceDoc& service) const {
  std::set<NodeId> nodes = nodes_of(service);
  if (service.spec.mode != ServiceMode::kGlobal) return nodes;
  PlacementView view;
  view.nodes = ctx_.work.nodes();
  for (NodeView& node : view.nodes) {
    if (node.liveness != Liveness::kDead) continue;
    node.liveness = Liveness::kAlive;
    node.ready = true;
  }
  Eligibility eligibility(view);
  const Candidates& candidates = eligibility.of(ctx_.work.storage().limited(service).spec);
  for (size_t i = 0; i < view.nodes.size(); ++i)
    if (candidates.bar[i] == Bar::kNone) nodes.insert(view.nodes[i].id);
  return nodes;
}

/// A document that follows from others: as if it had come from elsewhere. Until it is on disk it
/// can be worked out again.
void RolloutController::take_own(Document document, Now now) {
  ctx_.store.merge(std::move(document), now);
}

void RolloutController::advance(Now now) {
  if (!ctx_.life.synced || std::exchange(noted_, tasks_.changes()) == tasks_.changes()) return;
  std::vector<std::shared_ptr<const ServiceDoc>> rolling;
  for (const auto& [name, service] : ctx_.catalog.services()) {
    const RolloutDoc* known = ctx_.catalog.rollout_of(*service);
    if (known != nullptr && known->ended) continue;
    if (rolls(*service) || is_job(service->spec)) rolling.push_back(service);
  }
  if (rolling.empty()) return;
  std::map<std::string, std::vector<RolloutNote>> notes;
  for (RolloutNote& note : tasks_.rollout_notes())
    notes[note.slot.service].push_back(std::move(note));
  for (const auto& service : rolling) {
    if (is_job(service->spec)) {
      note_run(*service, now);
      continue;
    }
    note_rollout(*service, notes[service->name], now);
    roll_back(*service, now);
  }
}

/// What this node saw and nobody has noted, and whether the rollout is over: noted by whoever runs
/// the first slot.
void RolloutController::note_rollout(const ServiceDoc& service, std::span<const RolloutNote> notes,
                                     Now now) {
  const RolloutDoc* known = ctx_.catalog.rollout_of(service);
  RolloutDoc before;
  before.id = service.rollout;
  if (known != nullptr) before = *known;
  RolloutDoc after = before;
  const std::set<NodeId> nodes = nodes_of(service);
  const auto came_late = [&] {
    // Who came late as well runs what was started since, and has yet to begin.
    const auto counts = [&](const TaskIndex::Entry& copy) {
      const TaskRecord& task = *copy.record;
      const Member* member = ctx_.members.find(task.node);
      if (task.node == ctx_.self() || ctx_.work.hidden(task.node) || member == nullptr)
        return false;
      return copy.epoch >= member->epoch &&
             (task.generation == service.generation || task.since <= before.last);
    };
    const auto others = kith::nodes_of(service, *ctx_.catalog.tasks_by_slot(), counts);
    return 2 * others.size() >= all_nodes_of(service).size() &&
           over_before(service, before, others, ctx_.life.started_wall);
  };
  bool first = false;
  for (const RolloutNote& note : notes) {
    if (note.rollout != service.rollout) continue;
    first = first || is_first_slot(note.slot, nodes);
    if (after.stable.contains(note.slot) || (!note.stable && after.failed.contains(note.slot)))
      continue;
    // Who comes once the others are through holds nobody up, and fails alone.
    const bool late = came_late();
    (note.stable || late ? after.stable : after.failed).add(note.slot);
    if (late) continue;
    after.last = std::max(after.last, now.wall);
    if (!note.stable && (after.failure.none() || note.failure < after.failure))
      after.failure = note.failure;
  }
  // Once it has ended nobody waits for a batch any more: not for those to say who see few others.
  const auto sees_most = [&] {
    return service.spec.mode != ServiceMode::kGlobal ||
           2 * nodes.size() > all_nodes_of(service).size();
  };
  if (first && rollout_over(service, &after, nodes) && sees_most()) after.ended = true;
  if (after != before) take_own(to_document(service.name, after), now);
}

/// Which slots of a job have completed, as their owners' records say: each notes its own, and all
/// note those of owners that are gone, in the same bytes.
void RolloutController::note_run(const ServiceDoc& job, Now now) {
  std::vector<const TaskRecord*> unnoted;
  const auto look_at = [&](const NodeId& node) {
    const auto tasks = ctx_.catalog.tasks().find(node);
    if (tasks == ctx_.catalog.tasks().end()) return;
    for (const auto& [id, entry] : tasks->second) {
      const TaskRecord& task = *entry.record;
      if (task.state == TaskState::kComplete && task.generation == job.generation &&
          task.service_id == job.id && task.slot.service == job.name && wants(job, task.slot) &&
          !(job.run && job.run->stable.contains(task.slot)))
        unnoted.push_back(&task);
    }
  };
  look_at(ctx_.self());
  std::ranges::for_each(ctx_.work.lost(), look_at);
  if (unnoted.empty()) return;
  RolloutDoc run;
  run.id = job.rollout;
  if (job.run) run = *job.run;
  const size_t before = run.stable.size();
  for (const TaskRecord* task : unnoted) {
    run.stable.add(task->slot);
    run.last = std::max(run.last, task->since);
  }
  if (run.stable.size() == before) return;
  run.ended = !is_global(job.spec) && run.stable.size() == job.spec.replicas;
  take_own(to_document(job.name, run), now);
}

/// A part of the cluster that sees itself alone stops at what it sees, but does not decide for all.
void RolloutController::roll_back(const ServiceDoc& service, Now now) {
  const RolloutDoc* known = ctx_.catalog.rollout_of(service);
  if (service.rolled_back || service.spec.update.on_failure != FailureAction::kRollback ||
      !too_many_failed(service, known, all_nodes_of(service)))
    return;
  const Document* failed = ctx_.store.docs().find(service_key(service.name));
  auto back = failed == nullptr ? std::nullopt : rollback_of(*failed);
  if (!back) return;
  if (defective(Defect::kRollbackByWriter)) {
    back->version.author = ctx_.self();
    back->version.content_hash = content_hash_of(*back);
  }
  RolloutDoc begun;
  begun.id = rollout_id_of(back->version);
  begun.cause = known->failure;
  const std::string name = service.name;
  take_own(std::move(*back), now);
  take_own(to_document(name, begun), now);
}

}  // namespace kith
