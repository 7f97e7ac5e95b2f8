#include "node/edits/edit_import.h"

#include <algorithm>

#include "base/json.h"
#include "base/json_path.h"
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
  if (doc.spec_json.find(kImportField) == std::string::npos) return {};
  Json spec = Json::parse(doc.spec_json, nullptr, false);
  if (!spec.contains(kImportField)) return {};
  const Json import = spec[kImportField];
  spec.erase(kImportField);
  doc.spec_json = dump(spec);
  if (field(import, {"Completed"}) == true && is_job(doc.spec))
    out.record = to_document(doc.name, completed_run(doc, catalog));
  uint32_t slot = 0;
  for (const Json& id : field(import, {"Homes"})) {
    if (++slot > doc.spec.replicas || id == "") continue;
    const auto home = std::ranges::find_if(
        catalog.roster(), [&](const auto& one) { return one.first.docker_id() == text_of(&id); });
    if (home == catalog.roster().end())
      return fail(ErrorCode::kInvalid,
                  std::string(kImportField) + ".Homes: " + dump(id) + " is not the ID of a node");
    // The files that it only reads are the ones on that host, too.
    if (slot == 1) doc.storage.origin = home->first;
    if (doc.spec.failover != Failover::kPinned || doc.spec.mode != ServiceMode::kReplicated)
      continue;
    doc.homes[slot] = home->first;
    doc.storage.moves[slot] = 1;
  }
  return {};
}

}  // namespace kith
