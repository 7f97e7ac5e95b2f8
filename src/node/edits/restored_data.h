#pragma once

// A backup holds no volumes. HomeHistory::had_data keeps its services from starting without them:
// src/node/storage/README.md.

#include <string>
#include <vector>

#include "node/store/catalog.h"
#include "node/store/work.h"
#include "state/backup.h"

namespace kith {

/// Writes into each service of the backup which of its volumes and folders have data.
void note_data(BackupSnapshot& backup, const Catalog& catalog, const Work& work);

/// Makes a service from a backup wait for the data that this cluster has not used yet. Returns
/// those items, for people.
[[nodiscard]] std::vector<std::string> await_data(ServiceDoc& doc, const Catalog& catalog,
                                                  const Work& work);

/// Drops what the service does not wait for any more.
void forget_arrived_data(ServiceDoc& doc, const Catalog& catalog, const Work& work);

}  // namespace kith
