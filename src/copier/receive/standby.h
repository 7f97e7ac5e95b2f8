#pragma once

// What a standby does with its copies, apart from talking to the primary. The caller holds the
// items.

#include <string>

#include "copier/copy_host.h"
#include "copier/messages.h"
#include "copier/tree/applier.h"

namespace kith::copier {

[[nodiscard]] std::string journal_path(const CopyHost& host, const Items& items);
/// Until `root` is closed. Held while a journal is applied, so that an export sees no half of it.
[[nodiscard]] Status lock_standby(int root);
/// Makes the item, and all that were captured with it, unfinished copies.
[[nodiscard]] Status abandon_round(CopyHost& host, const StorageItem& item,
                                   Ledger::Write write = Ledger::Write::kRequired);

/// Settles the log, and applies every committed journal that concerns one of the items. A copy
/// whose journal is damaged becomes unfinished.
[[nodiscard]] Status apply_journals(CopyHost& host, const Items& items);
/// The same, and then removes what has arrived of an uncommitted round.
[[nodiscard]] Status finish_journals(CopyHost& host, const Items& items);
/// Of the set that begins with `first`. False: there was none, or it could not be applied.
[[nodiscard]] Result<bool> apply_journal(CopyHost& host, const StorageItem& first,
                                         const Applier::Refused& refused);
/// With the drafts of their journals. Only while they have no committed journal.
[[nodiscard]] Status remove_stages(const CopyHost& host, const Items& items);
/// Notes that the copies are now the capture of `commit`.
[[nodiscard]] Status record_round(CopyHost& host, const Message& commit,
                                  Ledger::Write write = Ledger::Write::kRequired);

/// Applies and records a round of the log, and syncs nothing.
[[nodiscard]] Status apply_logged(CopyHost& host, RoundLog::Record& record,
                                  const Applier::Refused& refused);
/// Makes the logged rounds of the item's set durable in its copies and in the ledger.
[[nodiscard]] Status settle_log(CopyHost& host, const StorageItem& item);
/// At the copier's start: records the logged rounds, which the next `settle_log` applies again. A
/// copy whose rounds are missing becomes unfinished.
void recover_log(CopyHost& host);

/// Brings the manifest of a copy that no container uses up to date, reading only the files whose
/// stamps have moved. Says whether they are the capture that `copy` names. `repairs`: the primary
/// is there, so a file that the disk cannot read is removed.
[[nodiscard]] Result<bool> rescan(Tracker& tracker, const Root& root, const Copy& copy,
                                  OpSink& progress, bool repairs = false);

}  // namespace kith::copier
