#include "node/edits/edit_shared_writer.h"

#include "engine/plan.h"
#include "failover/policy.h"
#include "node/edits/edit_rollout.h"

namespace kith {

Result<Drafted> draft_shared_writer(const WriteSharedWriter& edit, const Catalog& catalog,
                                    const DocStore& docs, const Drafting& host, WallTime now) {
  const std::string key = service_key(edit.service);
  const auto at = catalog.services().find(edit.service);
  if (at == catalog.services().end() || index_of(docs, key) != edit.expected_index)
    return fail(ErrorCode::kConflict, "service " + edit.service + " has changed meanwhile");
  const ServiceDoc& old = *at->second;
  ServiceDoc doc = old;
  forget_shared_writer(doc);
  doc.shared_writer = edit.writer;
  apply_shared_writer(doc);
  note_policy_change(old.spec.failover, fresh_rollout(doc.name, docs, host.self, now), doc);
  if (needs_lease(doc) && !needs_lease(old)) {
    if (host.voters == 0) return fail(ErrorCode::kInvalid, host.no_voters);
    doc.voters = host.voters;
  }
  // A slot that is pinned again gets its home where it runs.
  if (is_pinned(doc.spec) != is_pinned(old.spec)) {
    doc.homes.clear();
    doc.storage.tentative.clear();
  }
  return Drafted{key, false, to_json(doc), {}, true};
}

}  // namespace kith
