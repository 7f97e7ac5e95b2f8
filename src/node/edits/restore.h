#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "base/rng.h"
#include "node/edits/edit.h"
#include "node/store/catalog.h"
#include "node/store/work.h"
#include "state/backup.h"

namespace kith {

/// What restoring a backup does to one document.
struct RestoreStep {
  enum class What : uint8_t { kCreate, kUpdate, kSame, kSkip, kConflict };
  What what = What::kSame;
  std::string key;   ///< of the document to write, which a roster's entry of a new node is not
  std::string name;  ///< for people: `service web`, `node h1`
  std::string body;  ///< to write: create, update
  std::string note;  ///< skip, conflict: why; create: what it waits for
};

/// The names of a backup's nodes.
[[nodiscard]] std::map<NodeId, std::string> node_names(const Backup& backup);

/// What a restore does with one entry, against what is known now. A document that was edited after
/// the backup is a conflict, or with `force` an update back. Nodes are known by their `names`: of
/// those that are here, labels and availability come back, and pinned slots live there. kInvalid: a
/// document that this version cannot read, unless the request skips those.
[[nodiscard]] Result<RestoreStep> plan_restore(const Backup::Entry& entry,
                                               const RestoreDocuments& request,
                                               const std::map<NodeId, std::string>& names,
                                               const Catalog& catalog, const DocStore& docs,
                                               const Work& work, const Drafting& host, WallTime now,
                                               Rng& rng);

/// All conflicts, a line each; empty if there are none.
[[nodiscard]] std::string conflicts_in(const std::vector<RestoreStep>& steps);
/// For people, a line each: `+ service web`.
[[nodiscard]] std::string text_of(const std::vector<RestoreStep>& steps);

/// True of every kind of document, unknown ones too, except those that the agents derive
/// themselves.
[[nodiscard]] bool belongs_in_backup(std::string_view key);

}  // namespace kith
