#include "node/edits/edit_import.h"

#include <algorithm>

#include "base/json.h"
#include "engine/host.h"
#include "state/daily_labels.h"
#include "state/job.h"
#include "state/lifecycle.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

RolloutDoc completed_run(const ServiceDoc& job, const Catalog& catalog) {
  RolloutDoc run;
  run.id = job.rollout;
  run.last = job.created;
  if (is_global(job.spec))
    for (const auto& [node, entry] : catalog.roster()) run.stable.add({job.name, 0, node});
  else
    for (uint32_t index = 0; index < job.spec.replicas; ++index)
      run.stable.add({job.name, index, {}});
  return run;
}

}  // namespace

Status take_import(ServiceDoc& doc, const Catalog& catalog, Drafted& out) {
  if (is_job(doc.spec) && doc.spec.labels.contains(kEndedLabel))
    out.record = to_document(doc.name, completed_run(doc, catalog));
  if (doc.spec_json.find(kHomesField) == std::string::npos) return {};
  Json spec = Json::parse(doc.spec_json, nullptr, false);
  const Json homes = spec[kHomesField];
  const Json anonymous = spec[kAnonymousField];
  spec.erase(kHomesField);
  spec.erase(kAnonymousField);
  doc.spec_json = dump(spec);
  uint32_t slot = 0;
  for (const Json& id : homes) {
    if (++slot > doc.spec.replicas || id == "") continue;
    const auto home = std::ranges::find_if(
        catalog.roster(), [&](const auto& one) { return one.first.docker_id() == text_of(&id); });
    if (home == catalog.roster().end())
      return fail(ErrorCode::kInvalid,
                  std::string(kHomesField) + ": " + dump(id) + " is not the ID of a node");
    // The files that it only reads are the ones on that host, too.
    if (slot == 1) doc.storage.origin = home->first;
    if (doc.spec.mode != ServiceMode::kReplicated) continue;
    doc.homes[slot] = home->first;
    if (doc.spec.failover == Failover::kPinned) doc.storage.moves[slot] = 1;
    if (!anonymous.is_array() || slot > anonymous.size()) continue;
    for (const auto& volume : anonymous[slot - 1].items()) {
      const std::string name = text_of(&volume.value());
      if (name.empty() || !volume.key().starts_with('/') ||
          volume.key().size() >= kMaxAnonymousPath ||
          doc.storage.anonymous[slot].size() == kMaxAnonymousNames)
        return fail(ErrorCode::kInvalid,
                    std::string(kAnonymousField) + ": " + volume.key() + ": a slot has at most " +
                        std::to_string(kMaxAnonymousNames) + ", each with a name and a path of " +
                        "less than " + std::to_string(kMaxAnonymousPath) + " bytes");
      doc.storage.anonymous[slot][volume.key()] = {name};
    }
  }
  return {};
}

std::string with_kept_end(std::string spec_json, const ServiceDoc& old) {
  const ServiceSpec& before = old.spec;
  const bool global = is_global(before);
  const bool stopped = global ? std::ranges::count(before.constraints, kStoppedConstraint) != 0
                              : before.replicas == 0;
  if (!stopped || !before.labels.contains(kEndedLabel) || !before.labels.contains(kStoppedLabel))
    return spec_json;
  // Only a file lacks the label. `kith start` and `docker service scale` post it back.
  const auto posted = parse_service_spec(spec_json);
  if (!posted) return spec_json;
  Json spec = Json::parse(spec_json, nullptr, false);
  if (task_template_of(spec_json).value_or("") != task_template_of(old.spec_json).value_or("")) {
    mark_started(spec);
    return dump(spec);
  }
  if (posted->labels.contains(kEndedLabel) ||
      (!global && std::to_string(posted->replicas) != before.labels.at(kStoppedLabel)))
    return spec_json;
  for (const char* label : {kEndedLabel, kStoppedLabel})
    spec["Labels"][label] = before.labels.at(label);
  if (global)
    spec["TaskTemplate"]["Placement"]["Constraints"].push_back(kStoppedConstraint);
  else
    spec["Mode"]["Replicated"]["Replicas"] = 0;
  return dump(spec);
}

std::string without_outdated_ends(std::string spec_json, const ServiceDoc& old) {
  const bool holds = old.spec.labels.contains(kSwarmEndedLabel) &&
                     iteration_of(std::max(old.generation, old.previous_generation)) == 0;
  if (holds || spec_json.find(kSwarmEndedLabel) == std::string::npos) return spec_json;
  Json spec = Json::parse(spec_json, nullptr, false);
  if (spec["Labels"].is_object()) spec["Labels"].erase(kSwarmEndedLabel);
  return dump(spec);
}

}  // namespace kith
