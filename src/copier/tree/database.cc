#include "copier/tree/database.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cassert>
#include <cerrno>

#include "copier/tree/files.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr int64_t kHeapLimit = 16 << 20;  ///< for the caches of all databases together
constexpr int kReadWrite = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
constexpr const char* kSettings =
    "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA cache_size = -4096;"
    "PRAGMA wal_autocheckpoint = 256; PRAGMA journal_size_limit = 1100000; PRAGMA cell_size_check "
    "= ON";

bool takes_writes(const std::string& path) {
  if (path.empty() && sqlite3_temp_directory == nullptr) return true;
  const std::string folder = path.empty() ? sqlite3_temp_directory : parent_of(path);
  const Fd file(open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  if (!file) return errno == EOPNOTSUPP;
  // Enough for the log of a large round.
  constexpr int64_t kSome = 64 << 20;
  struct statvfs disk {};
  return fstatvfs(file.get(), &disk) == 0 &&
         std::cmp_greater(uint64_t{disk.f_bavail} * disk.f_frsize,
                          std::min(kSome, disk_bytes(file.get()) / 50));
}

bool run_sql(sqlite3* db, const char* sql) {
  return sqlite3_exec(db, sql, nullptr, nullptr, nullptr) == SQLITE_OK;
}

/// An exclusive log needs no mapped file, which would kill the process when its disk fails.
bool open_alone(const std::string& path, int flags, sqlite3*& db) {
  return sqlite3_open_v2(path.c_str(), &db, flags | SQLITE_OPEN_NOMUTEX, "unix-none") ==
             SQLITE_OK &&
         run_sql(db, "PRAGMA locking_mode = EXCLUSIVE");
}

bool copy_pages(sqlite3* from, sqlite3* to) {
  sqlite3_backup* backup = sqlite3_backup_init(to, "main", from, "main");
  const bool whole = backup != nullptr && sqlite3_backup_step(backup, -1) == SQLITE_DONE;
  return sqlite3_backup_finish(backup) == SQLITE_OK && whole;
}

}  // namespace

void Database::spill_to(const std::string& folder) {
  // Each item has a database, and most are idle. So none reserves pages or slots in advance.
  sqlite3_config(SQLITE_CONFIG_PAGECACHE, nullptr, 0, 0);
  sqlite3_config(SQLITE_CONFIG_LOOKASIDE, 0, 0);
  sqlite3_temp_directory = sqlite3_mprintf("%s", folder.c_str());
  sqlite3_soft_heap_limit64(kHeapLimit);
}

void Database::remove(const std::string& path) {
  for (const char* ending : {"", "-wal", "-journal"}) unlink((path + ending).c_str());
}

Database::Database(std::string path, const char* schema, Holds holds)
    : path_(std::move(path)), in_memory_(holds == Holds::kCache && !takes_writes(path_)) {
  const bool opened = open_alone(in_memory_ ? ":memory:" : path_, kReadWrite, db_);
  if (opened && in_memory_ && !path_.empty()) {
    sqlite3* stored = nullptr;
    if (open_alone(path_, SQLITE_OPEN_READONLY, stored)) (void)copy_pages(stored, db_);
    sqlite3_close(stored);
  }
  if (!opened || !run_sql(db_, kSettings) ||
      (holds == Holds::kOriginals && !run_sql(db_, "PRAGMA synchronous = FULL")) ||
      !run_sql(db_, "BEGIN") || !run_sql(db_, schema)) {
    fault_ = sqlite3_errmsg(db_);
    corrupt_ = holds == Holds::kOriginals &&
               (sqlite3_errcode(db_) == SQLITE_CORRUPT || sqlite3_errcode(db_) == SQLITE_NOTADB);
  }
  commit();
}

Database::~Database() {
  for (const auto& [sql, statement] : statements_) sqlite3_finalize(statement);
  sqlite3_close(db_);
}

bool Database::can_return_to_disk() const {
  return in_memory_ && takes_writes(path_);
}

void Database::begin() {
  Query(*this, "BEGIN").step();
  Query(*this, "SAVEPOINT committed").step();
  write_at_ = read_now().mono + kGatherFor;
  written_changes_ = db_ == nullptr ? 0 : sqlite3_total_changes64(db_);
}

void Database::commit(Write write) {
  constexpr int64_t kManyRows = 20'000;
  assert(!trying_);
  if (write == Write::kLater && fault_.empty() && read_now().mono < write_at_ &&
      sqlite3_total_changes64(db_) < written_changes_ + kManyRows) {
    Query(*this, "RELEASE committed").step();
    Query(*this, "SAVEPOINT committed").step();
    return;
  }
  Query(*this, "COMMIT").step();
  begin();
}

void Database::roll_back() {
  Query(*this, "ROLLBACK TO committed").step();
}

void Database::begin_try() {
  assert(!trying_);
  trying_ = true;
  Query(*this, "SAVEPOINT tried").step();
}

void Database::end_try(bool undo) {
  assert(trying_);
  trying_ = false;
  if (undo) Query(*this, "ROLLBACK TO tried").step();
  Query(*this, "RELEASE tried").step();
}

void Database::copy_to(const std::string& path) {
  Query(*this, "COMMIT").step();
  remove(path);
  sqlite3* other = nullptr;
  const bool copied =
      fault_.empty() && open_alone(path, kReadWrite, other) && copy_pages(db_, other);
  sqlite3_close(other);
  if (!copied) remove(path);
  begin();
}

sqlite3_stmt* Database::prepared(const char* sql) {
  if (!fault_.empty()) return nullptr;
  sqlite3_stmt*& known = statements_[sql];
  if (known == nullptr && sqlite3_prepare_v2(db_, sql, -1, &known, nullptr) != SQLITE_OK)
    fault_ = sqlite3_errmsg(db_);
  return known;
}

Database::Query::~Query() {
  sqlite3_reset(statement_);
}

bool Database::Query::step() {
  if (statement_ == nullptr) return false;
  const int result = sqlite3_step(statement_);
  if (result != SQLITE_ROW && result != SQLITE_DONE) owner_.fault_ = sqlite3_errmsg(owner_.db_);
  owner_.corrupt_ =
      owner_.corrupt_ || result == SQLITE_CORRUPT || result == SQLITE_CONSTRAINT ||
      (result == SQLITE_IOERR && sqlite3_extended_errcode(owner_.db_) == SQLITE_IOERR_READ);
  return result == SQLITE_ROW;
}

int64_t Database::Query::number(int column) const {
  return sqlite3_column_int64(statement_, column);
}

ByteView Database::Query::bytes(int column) const {
  const auto* data = static_cast<const uint8_t*>(sqlite3_column_blob(statement_, column));
  return {data, static_cast<size_t>(sqlite3_column_bytes(statement_, column))};
}

void Database::Query::bind(ByteView value) {
  sqlite3_bind_blob(statement_, ++bound_,
                    value.empty() ? "" : static_cast<const void*>(value.data()),
                    static_cast<int>(value.size()), SQLITE_TRANSIENT);
}

void Database::Query::bind_number(int64_t value) {
  sqlite3_bind_int64(statement_, ++bound_, value);
}

}  // namespace kith::copier
