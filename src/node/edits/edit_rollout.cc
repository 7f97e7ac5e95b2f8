// What edits of services make of rollouts.

#include "node/edits/edit_rollout.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "engine/rollout.h"

namespace kith {
namespace {

/// Grows, and differs for different templates: two halves of a cluster that both change a service
/// must not give one number to two things, or the copies of the loser would pass for the winner's.
Generation next_generation(Generation before, const std::string& task_template) {
  constexpr unsigned kHashBits = 32;
  const uint64_t hash = stable_hash(task_template) >> (64 - kHashBits);
  return (((before >> kHashBits) + 1) << kHashBits) | hash;
}

}  // namespace

void note_policy_change(Failover before, const RolloutId& edit, ServiceDoc& doc) {
  if ((before == Failover::kMajority) == (doc.spec.failover == Failover::kMajority)) return;
  const uint64_t hash = hash_combine(hash_combine(stable_hash(doc.id), edit.author.short_id()),
                                     edit.stamp.value + edit.step);
  doc.policy_change = (hash >> 16) + 1;
}

RolloutId fresh_rollout(const std::string& service, const DocStore& docs, const NodeId& self,
                        WallTime now) {
  return {docs.next_stamp(service_key(service), now), self, 0};
}

Rolling::Rolling(const ServiceDoc& service, const Catalog& catalog, const DocStore& docs,
                 const Work& work, const NodeId& self, WallTime now)
    : known(catalog.rollout_of(service)),
      nodes(seen_nodes_of(service, catalog, work)),
      fresh(fresh_rollout(service.name, docs, self, now)) {}

bool Rolling::over(const ServiceDoc& service) const {
  return rollout_over(service, known, nodes);
}

void Rolling::go_on(ServiceDoc& doc, Drafted& out) const {
  doc.rollout = fresh;
  if (known == nullptr) return;
  RolloutDoc record = *known;
  record.id = fresh;
  record.stable = {};
  out.record = to_document(doc.name, record);
}

Status Rolling::settle(const ServiceDoc& old, bool rollback, ServiceDoc& doc, Drafted& out) const {
  const auto before = task_template_of(old.spec_json);
  const auto after = task_template_of(doc.spec_json);
  if (!before) return fail(before.error());
  if (!after) return fail(after.error());
  if (is_job(doc.spec)) {  // runs again, whatever was changed, as Swarm's do
    doc.previous_json = old.spec_json;
    doc.previous_generation = old.generation;
    doc.generation = next_generation(old.generation, *after);
    doc.rollout = fresh;
    return {};
  }
  note_policy_change(old.spec.failover, fresh, doc);
  const bool ended = over(old);
  const bool same = *before == *after;
  if (rollback || ended || old.rolled_back) {
    doc.previous_json = old.spec_json;
    doc.previous_generation = old.generation;
  }
  // With the failure action `continue`, no number of failures is too many.
  const bool all_failed =
      known != nullptr && known->stable.size() == 0 && known->failed.size() != 0;
  if (rollback &&
      (all_failed || too_many_failed(old, known, nodes))) {  // as after an automatic one
    doc.previous_json.clear();
    doc.previous_generation = 0;
  }
  if (!same) {
    const auto earlier = task_template_of(old.previous_json);
    const bool known_one = !old.previous_json.empty() && earlier && *earlier == *after;
    doc.generation = known_one ? old.previous_generation : next_generation(old.generation, *after);
  }
  const bool continues = same && !rollback && !too_many_failed(old, known, nodes);
  if (continues && ended)
    doc.rollout = {};
  else if (continues)
    go_on(doc, out);
  else
    doc.rollout = fresh;
  doc.rolled_back = rollback || (continues && !ended && old.rolled_back);
  if ((old.spec.mode == ServiceMode::kReplicated && old.spec.replicas == 0) ||
      is_scheduled(doc.spec)) {  // nothing to replace
    doc.rollout = {};
    doc.rolled_back = false;
  }
  return {};
}

std::optional<Document> rollback_of(const Document& failed) {
  auto doc = service_from_json(failed.body);
  if (!doc || doc->previous_json.empty()) return std::nullopt;
  auto spec = parse_service_spec(doc->previous_json);
  if (!spec) return std::nullopt;
  const auto step = static_cast<uint8_t>(failed.step() + 1);
  doc->spec_json = std::exchange(doc->previous_json, {});
  const Failover policy = std::exchange(doc->spec, std::move(*spec)).failover;
  apply_shared_writer(*doc);
  doc->generation = std::exchange(doc->previous_generation, 0);
  doc->rollout = {failed.version.stamp, failed.version.author, step};
  doc->rolled_back = true;
  note_policy_change(policy, doc->rollout, *doc);
  Document back;
  back.key = failed.key;
  back.ancestors.push_back({failed.version.stamp, failed.version.content_hash});
  const size_t rest = std::min(failed.ancestors.size(), kMaxAncestors - 1);
  back.ancestors.insert(back.ancestors.end(), failed.ancestors.begin(),
                        failed.ancestors.begin() + static_cast<std::ptrdiff_t>(rest));
  back.body = with_required_features(failed.key, to_json(*doc), failed.body);
  back.version = {failed.version.stamp, failed.version.author, DocVersion::hash_of_step(step)};
  back.version.content_hash = content_hash_of(back);
  return back;
}

}  // namespace kith
