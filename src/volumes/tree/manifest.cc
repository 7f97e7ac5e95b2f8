#include "volumes/tree/manifest.h"

#include <endian.h>
#include <fcntl.h>
#include <sqlite3.h>

#include <cerrno>
#include <cstring>

#include "volumes/tree/files.h"

namespace kith::volumes {
namespace {

constexpr const char* kSchema = R"(
  PRAGMA cache_size = -4096; PRAGMA synchronous = OFF;
  CREATE TABLE entries(item, folder, name, entry, stamp, target, pending, PRIMARY KEY(item, folder, name)) WITHOUT ROWID;
  CREATE INDEX links ON entries(item, target) WHERE target IS NOT NULL;
  CREATE INDEX pendings ON entries(pending) WHERE pending != 0;
  CREATE TABLE hashes(item, path, chunk, hashes, PRIMARY KEY(item, path, chunk));
  CREATE TABLE names(inode, path, PRIMARY KEY(inode, path)) WITHOUT ROWID;
  BEGIN)";
constexpr int64_t kHeapLimit = 16 << 20;  ///< for the caches of all manifests together

/// False on a failed or full disk, whose last writes must still be sent.
bool can_spill() {
  constexpr off_t kSome = 1 << 20;
  if (sqlite3_temp_directory == nullptr) return true;
  const Fd file(open(sqlite3_temp_directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  const bool works = file && fallocate(file.get(), 0, 0, kSome) == 0;
  return works || errno == EOPNOTSUPP;
}

template <class T>
ByteView bytes_of(const T& value) {
  return {reinterpret_cast<const uint8_t*>(&value), sizeof value};
}

std::vector<Hash128> unpacked(ByteView bytes) {
  std::vector<Hash128> out(bytes.size() / sizeof(Hash128));
  for (size_t i = 0; i < out.size(); ++i) {
    std::memcpy(&out[i], bytes.data() + i * sizeof(Hash128), sizeof(Hash128));
    out[i] = {le64toh(out[i].high), le64toh(out[i].low)};
  }
  return out;
}

}  // namespace

Bytes packed(const std::vector<Hash128>& hashes) {
  Bytes out(hashes.size() * sizeof(Hash128));
  for (size_t i = 0; i < hashes.size(); ++i) {
    const Hash128 little{htole64(hashes[i].high), htole64(hashes[i].low)};
    std::memcpy(out.data() + i * sizeof little, &little, sizeof little);
  }
  return out;
}

/// One run of a statement, which is prepared on first use. Names are bytes, so all text is bound as
/// blobs.
class Manifest::Query {
 public:
  template <class... Values>
  Query(Manifest& owner, const char* sql, const Values&... values) : owner_(owner) {
    if (!owner.fault_.empty()) return;
    sqlite3_stmt*& known = owner.statements_[sql];
    if (known == nullptr && sqlite3_prepare_v2(owner.db_, sql, -1, &known, nullptr) != SQLITE_OK)
      note_fault();
    statement_ = known;
    if (statement_ != nullptr) (bind(values), ...);
  }
  ~Query() { sqlite3_reset(statement_); }
  Query(const Query&) = delete;
  Query& operator=(const Query&) = delete;

  /// Whether there is another row.
  bool step() {
    if (statement_ == nullptr) return false;
    const int result = sqlite3_step(statement_);
    if (result != SQLITE_ROW && result != SQLITE_DONE) note_fault();
    return result == SQLITE_ROW;
  }
  [[nodiscard]] int64_t number(int column) const {
    return sqlite3_column_int64(statement_, column);
  }
  [[nodiscard]] ByteView bytes(int column) const {
    const auto* data = static_cast<const uint8_t*>(sqlite3_column_blob(statement_, column));
    return {data, static_cast<size_t>(sqlite3_column_bytes(statement_, column))};
  }
  [[nodiscard]] std::string text(int column) const { return std::string(as_text(bytes(column))); }
  /// Of a row that begins with item, folder, name and entry.
  [[nodiscard]] Op as_op() const {
    return {Op::Kind::kPut, static_cast<uint8_t>(number(0)), join_path(text(1), text(2)),
            decode_entry(bytes(3)).value_or(Entry{})};
  }

 private:
  void note_fault() { owner_.fault_ = sqlite3_errmsg(owner_.db_); }
  void bind(std::integral auto value) {
    sqlite3_bind_int64(statement_, ++bound_, static_cast<int64_t>(value));
  }
  void bind(ByteView value) {
    sqlite3_bind_blob(statement_, ++bound_,
                      value.empty() ? "" : static_cast<const void*>(value.data()),
                      static_cast<int>(value.size()), SQLITE_TRANSIENT);
  }
  void bind(const std::string& value) { bind(as_bytes(value)); }

  Manifest& owner_;
  sqlite3_stmt* statement_ = nullptr;
  int bound_ = 0;
};

void Manifest::spill_to(const std::string& folder) {
  sqlite3_temp_directory = sqlite3_mprintf("%s", folder.c_str());
  sqlite3_soft_heap_limit64(kHeapLimit);
}

Manifest::Manifest(std::vector<uint64_t> seeds)
    : seeds_(std::move(seeds)), digests_(seeds_.size()), committed_(digests_) {
  if (sqlite3_open_v2(can_spill() ? "" : ":memory:", &db_,
                      SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX,
                      nullptr) != SQLITE_OK ||
      sqlite3_exec(db_, kSchema, nullptr, nullptr, nullptr) != SQLITE_OK)
    fault_ = sqlite3_errmsg(db_);
  commit();
}

Manifest::~Manifest() {
  for (const auto& [sql, statement] : statements_) sqlite3_finalize(statement);
  sqlite3_close(db_);
}

Status Manifest::health() const {
  return fault_.empty() ? Status{} : fail("cannot keep the list of files: " + fault_);
}

void Manifest::commit() {
  Query(*this, "COMMIT").step();
  Query(*this, "BEGIN").step();
  committed_ = digests_;
}

void Manifest::roll_back() {
  Query(*this, "ROLLBACK").step();
  Query(*this, "BEGIN").step();
  digests_ = committed_;
}

Hash128 Manifest::hash_entry(uint8_t item, const std::string& path,
                             std::string_view encoded) const {
  return hash_of(as_bytes((path + '\0').append(encoded)), seeds_[item]);
}

std::optional<Manifest::Known> Manifest::find(uint8_t item, const std::string& path) {
  const auto [folder, name] = split_path(path);
  Query row(*this,
            "SELECT entry, stamp, pending FROM entries WHERE item = ? AND folder = ? AND name = ?",
            item, folder, name);
  if (!row.step()) return std::nullopt;
  Known known{decode_entry(row.bytes(0)).value_or(Entry{}), {}, row.number(2) != 0};
  std::memcpy(&known.stamp, row.bytes(1).data(), sizeof known.stamp);
  return known;
}

void Manifest::put(uint8_t item, const std::string& path, const Known& now,
                   const std::optional<Known>& before) {
  const auto [folder, name] = split_path(path);
  const std::string encoded = encode(now.entry);
  const bool link = now.entry.kind == Entry::Kind::kHardLink;
  if (before) digests_[item] -= hash_entry(item, path, encode(before->entry));
  digests_[item] += hash_entry(item, path, encoded);
  Query(*this, "REPLACE INTO entries VALUES(?, ?, ?, ?, ?, nullif(?, x''), ?)", item, folder, name,
        encoded, bytes_of(now.stamp), link ? now.entry.target : std::string(),
        now.pending ? (link ? 1 : 2) : 0)
      .step();
}

void Manifest::erase(uint8_t item, const std::string& path) {
  const auto before = find(item, path);
  if (!before) return;
  if (before->entry.kind == Entry::Kind::kFolder)
    for (std::string name; !(name = next_name(item, path, name)).empty();)
      erase(item, join_path(path, name));
  if (before->entry.size > kBlock) erase_hashes(item, path, 0);
  digests_[item] -= hash_entry(item, path, encode(before->entry));
  const auto [folder, name] = split_path(path);
  Query(*this, "DELETE FROM entries WHERE item = ? AND folder = ? AND name = ?", item, folder, name)
      .step();
}

std::string Manifest::next_name(uint8_t item, const std::string& folder, const std::string& after) {
  Query row(
      *this,
      "SELECT name FROM entries WHERE item = ? AND folder = ? AND name > ? ORDER BY name LIMIT 1",
      item, folder, after);
  return row.step() ? row.text(0) : "";
}

std::vector<Hash128> Manifest::hashes(uint8_t item, const std::string& path, uint64_t chunk) {
  Query row(*this, "SELECT hashes FROM hashes WHERE item = ? AND path = ? AND chunk = ?", item,
            path, chunk);
  return row.step() ? unpacked(row.bytes(0)) : std::vector<Hash128>{};
}

void Manifest::put_hashes(uint8_t item, const std::string& path, uint64_t chunk,
                          const std::vector<Hash128>& hashes) {
  Query(*this, "INSERT INTO hashes VALUES(?, ?, ?, ?4) ON CONFLICT DO UPDATE SET hashes = ?4", item,
        path, chunk, ByteView(packed(hashes)))
      .step();
}

void Manifest::erase_hashes(uint8_t item, const std::string& path, uint64_t from_chunk) {
  Query(*this, "DELETE FROM hashes WHERE item = ? AND path = ? AND chunk >= ?", item, path,
        from_chunk)
      .step();
}

void Manifest::set_pending(uint8_t item, const std::string& path) {
  const auto [folder, name] = split_path(path);
  Query(*this,
        "UPDATE entries SET pending = 2 WHERE item = ? AND folder = ? AND name = ? AND pending = 0",
        item, folder, name)
      .step();
}

void Manifest::set_links_pending(uint8_t item, const std::string& target) {
  Query(*this, "UPDATE entries INDEXED BY links SET pending = 1 WHERE item = ? AND target = ?",
        item, target)
      .step();
}

Status Manifest::send_pending(OpSink& sink) {
  // A folder's path sorts before those inside it, and the top folder before all.
  constexpr const char* kPending =
      "SELECT item, folder, name, entry FROM entries INDEXED BY pendings WHERE pending != 0 AND "
      "pending = ? ORDER BY item DESC, folder DESC, name DESC";
  bool any = false;
  for (Query row(*this, kPending, 1); row.step();) {
    const Op link = row.as_op();
    if (!std::exchange(any, true))
      if (Status sent = sink.put({Op::Kind::kBarrier}); !sent) return sent;
    if (Status sent = sink.put(link); !sent) return sent;
    set_pending(link.item, row.text(1));
  }
  for (Query row(*this, kPending, 2); row.step(); any = true)
    if (Status sent = sink.put(row.as_op()); !sent) return sent;
  if (any)
    Query(*this, "UPDATE entries INDEXED BY pendings SET pending = 0 WHERE pending != 0").step();
  return health();
}

void Manifest::note_name(uint64_t inode, const std::string& path) {
  Query(*this, "REPLACE INTO names VALUES(?, ?)", inode, path).step();
}

Status Manifest::take_names(const std::function<Status(uint64_t, const std::string&)>& each) {
  Status done;
  bool any = false;
  for (Query row(*this, "SELECT inode, path FROM names ORDER BY inode, path"); done && row.step();
       any = true)
    done = each(static_cast<uint64_t>(row.number(0)), row.text(1));
  if (any) Query(*this, "DELETE FROM names").step();
  return done;
}

Status Manifest::describe(OpSink& sink) {
  for (Query row(*this, "SELECT item, folder, name, entry FROM entries"); row.step();) {
    const Op op = row.as_op();
    if (Status sent = sink.put(op); !sent) return sent;
    if (op.entry.size <= kBlock) continue;
    for (Query chunk(*this, "SELECT chunk, hashes FROM hashes WHERE item = ? AND path = ?", op.item,
                     op.path);
         chunk.step();)
      if (Status sent = sink.put({.kind = Op::Kind::kHashes,
                                  .item = op.item,
                                  .offset = static_cast<uint64_t>(chunk.number(0)),
                                  .bytes = chunk.bytes(1)});
          !sent)
        return sent;
  }
  return health();
}

Status Manifest::learn(const Op& op) {
  if (op.item >= trees() || (op.kind != Op::Kind::kPut && op.kind != Op::Kind::kHashes))
    return fail(ErrorCode::kInvalid, "damaged list of files");
  if (op.kind == Op::Kind::kHashes) {
    put_hashes(learning_.first, learning_.second, op.offset, unpacked(op.bytes));
  } else {
    put(op.item, op.path, {op.entry}, find(op.item, op.path));
    learning_ = {op.item, op.path};
  }
  return health();
}

}  // namespace kith::volumes
