// Node: the records of rollouts, and automatic rollbacks.

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "node/edits/edit_rollout.h"
#include "node/node.h"
#include "placement/eligibility.h"

namespace kith {

/// Clients follow an update by the service's events.
void Node::rollout_changed(const std::string& key, const std::string& name, Now now) {
  dirty_ = true;
  const auto state = [&]() -> std::string {
    const auto at = catalog_.services().find(name);
    if (at == catalog_.services().end()) return {};
    const ServiceDoc& service = *at->second;
    const RolloutDoc* known = catalog_.rollout_of(service);
    return std::string(to_string(rollout_state(service, known, nodes_of(service))));
  };
  const std::string before = state();
  catalog_.document_changed(docs_, key);
  const std::string after = state();
  if (before == after || after.empty()) return;
  const ServiceDoc& service = *catalog_.services().at(name);
  note("service", "update", service.id, name, "service " + name + ": " + after, now,
       {{"updatestate.new", after}, {"updatestate.old", before}});
}

std::set<NodeId> Node::nodes_of(const ServiceDoc& service) const {
  return seen_nodes_of(service, catalog_, work_);
}

/// Of a global service: all that may have a copy, those too that are away and have not left.
std::set<NodeId> Node::all_nodes_of(const ServiceDoc& service) const {
  std::set<NodeId> nodes = nodes_of(service);
  if (service.spec.mode != ServiceMode::kGlobal) return nodes;
  PlacementView view;
  view.nodes = work_.nodes();
  for (NodeView& node : view.nodes) {
    if (node.liveness != Liveness::kDead) continue;
    node.liveness = Liveness::kAlive;
    node.ready = true;
  }
  Eligibility eligibility(view);
  const Candidates& candidates = eligibility.of(service.spec);
  for (size_t i = 0; i < view.nodes.size(); ++i)
    if (candidates.bar[i] == Bar::kNone) nodes.insert(view.nodes[i].id);
  return nodes;
}

/// A document that follows from others: as if it had come from elsewhere. Until it is on disk it
/// can be worked out again.
void Node::take_own(Document document, Now now) {
  DocEffects effects;
  docs_.merge(std::move(document), now, effects);
  apply(effects, now);
}

void Node::note_rollouts(Now now) {
  if (!synced_ || std::exchange(noted_, reconciler_.changes()) == reconciler_.changes()) return;
  std::vector<std::shared_ptr<const ServiceDoc>> rolling;
  for (const auto& [name, service] : catalog_.services()) {
    const RolloutDoc* known = catalog_.rollout_of(*service);
    if (known != nullptr && known->ended) continue;
    if (rolls(*service) || is_job(service->spec)) rolling.push_back(service);
  }
  if (rolling.empty()) return;
  std::map<std::string, std::vector<RolloutNote>> notes;
  for (RolloutNote& note : reconciler_.rollout_notes())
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
void Node::note_rollout(const ServiceDoc& service, std::span<const RolloutNote> notes, Now now) {
  const RolloutDoc* known = catalog_.rollout_of(service);
  RolloutDoc before;
  before.id = service.rollout;
  if (known != nullptr) before = *known;
  RolloutDoc after = before;
  const std::set<NodeId> nodes = nodes_of(service);
  const auto came_late = [&] {
    // Who came late as well runs what was started since, and has yet to begin.
    const auto counts = [&](const TaskIndex::Entry& copy) {
      const TaskRecord& task = *copy.record;
      const Member* member = swim_.find(task.node);
      if (task.node == self() || work_.hidden(task.node) || member == nullptr) return false;
      return copy.epoch >= member->epoch &&
             (task.generation == service.generation || task.since <= before.last);
    };
    const auto others = kith::nodes_of(service, *catalog_.tasks_by_slot(), counts);
    return 2 * others.size() >= all_nodes_of(service).size() &&
           over_before(service, before, others, started_wall_);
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
void Node::note_run(const ServiceDoc& job, Now now) {
  std::vector<const TaskRecord*> unnoted;
  const auto look_at = [&](const NodeId& node) {
    const auto tasks = catalog_.tasks().find(node);
    if (tasks == catalog_.tasks().end()) return;
    for (const auto& [id, entry] : tasks->second) {
      const TaskRecord& task = *entry.record;
      if (task.state == TaskState::kComplete && task.generation == job.generation &&
          task.service_id == job.id && task.slot.service == job.name && wants(job, task.slot) &&
          !(job.run && job.run->stable.contains(task.slot)))
        unnoted.push_back(&task);
    }
  };
  look_at(self());
  std::ranges::for_each(work_.lost(), look_at);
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
void Node::roll_back(const ServiceDoc& service, Now now) {
  const RolloutDoc* known = catalog_.rollout_of(service);
  if (service.rolled_back || service.spec.update.on_failure != FailureAction::kRollback ||
      !too_many_failed(service, known, all_nodes_of(service)))
    return;
  const Document* failed = docs_.find(service_key(service.name));
  auto back = failed == nullptr ? std::nullopt : rollback_of(*failed);
  if (!back) return;
  if (defective(Defect::kRollbackByWriter)) {
    back->version.author = self();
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
