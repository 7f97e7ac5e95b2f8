// Node: backups of the documents, and putting them back.

#include "agent/node.h"
#include "agent/restore.h"

namespace kith {

Backup Node::backup() const {
  Backup out;
  out.cluster = setup_.cluster;
  out.node = setup_.name;
  for (const Document* document : docs_.list(""))
    if (belongs_in_backup(document->key))
      out.entries.push_back({document->key, document->version.stamp, document->body});
  return out;
}

Result<std::string> Node::look_at_restore(const Backup& backup, bool force, Now now) {
  Drafting host = drafting();
  if (host.voters == 0 && host.no_voters.empty()) host.voters = 1;  // they would be made first
  const auto steps = plan_restore(backup, force, catalog_, docs_, work_, host, now.wall, rng_);
  if (!steps) return fail(steps.error());
  return text_of(*steps);
}

/// In one transaction, or not at all.
void Node::edit_all(uint64_t edit, const RestoreDocuments& restore, Now now) {
  const auto steps = plan_restore(*restore.backup, restore.force, catalog_, docs_, work_,
                                  drafting(), now.wall, rng_);
  if (!steps) return answer(edit, fail(steps.error()));
  if (const std::string conflicts = conflicts_in(*steps); !conflicts.empty())
    return answer(edit, fail(ErrorCode::kConflict, conflicts));
  EditInFlight flight{next_persist_, edit, {}, text_of(*steps), {}};
  DocStore scratch = docs_;  // whole: there must be room for all of them together
  DocEffects effects;
  for (const RestoreStep& step : *steps) {
    if (step.what != RestoreStep::What::kCreate && step.what != RestoreStep::What::kUpdate)
      continue;
    if (auto put = scratch.put(step.key, step.body, now, self(), effects); !put)
      return answer(edit, fail(put.error()));
    flight.documents.push_back(*scratch.find_any(step.key));
  }
  if (flight.documents.empty()) return answer(edit, flight.result);
  ++next_persist_;
  out_.persists.push_back({flight.persist, std::move(effects.batch)});
  editing_ = std::move(flight);
}

}  // namespace kith
