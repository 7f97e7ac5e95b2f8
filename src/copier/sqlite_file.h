#pragma once

// SQLite's files and locks, as far as a copy needs them: https://sqlite.org/fileformat2.html

#include <string>

#include "base/result.h"

namespace kith::copier {

[[nodiscard]] bool is_sqlite(const std::string& path);
/// Such a database has its latest commits in PATH-wal.
[[nodiscard]] bool is_sqlite_with_wal(int database);
[[nodiscard]] bool is_sqlite_with_wal(const std::string& path);

/// SQLite changes a database only under this lock, so it is whole only between two of them.
[[nodiscard]] bool has_exclusive_lock(int database);
/// Also a transaction that has yet to change the database holds this.
[[nodiscard]] bool has_reserved_lock(int database);
/// Whether a rollback journal has pages that the database may have lost.
[[nodiscard]] bool is_live_journal(int journal);

/// Undoes the transaction of a process that has died, and empties the journal, as SQLite does when
/// it next opens the database. Both are open for writing. kUnavailable: the database is in use.
[[nodiscard]] Status roll_back_sqlite(int database, int journal);

}  // namespace kith::copier
