#include "copier/tree/manifest.h"

#include <endian.h>

#include <cstring>
#include <limits>

#include "copier/tree/files.h"

namespace kith::copier {
namespace {

constexpr const char* kManifestFormat = "1";
constexpr const char* kSchema = R"(
  CREATE TABLE IF NOT EXISTS entries(folder, name, entry, inode, size, ctime_s, ctime_ns, trust, pending, origin, target,
                                     PRIMARY KEY(folder, name)) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS inodes ON entries(inode);
  CREATE INDEX IF NOT EXISTS links ON entries(target) WHERE target IS NOT NULL;
  CREATE INDEX IF NOT EXISTS pendings ON entries(pending) WHERE pending != 0;
  CREATE INDEX IF NOT EXISTS trusts ON entries(trust) WHERE trust != 0;
  CREATE TABLE IF NOT EXISTS hashes(path, chunk, hashes, PRIMARY KEY(path, chunk));
  CREATE TABLE IF NOT EXISTS flaws(path PRIMARY KEY, text) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS notes(key PRIMARY KEY, value) WITHOUT ROWID;
  CREATE TEMP TABLE lists(list, inode, path, PRIMARY KEY(list, inode, path)) WITHOUT ROWID)";

/// Before the path that a moved file is to get. No real path begins with a slash.
constexpr std::string_view kInTransit = "//";

std::string path_in(const Database::Query& row) {
  return join_path(row.text(0), row.text(1));
}

Manifest::Known known_in(const Database::Query& row) {
  return {decode_entry(row.bytes(2)).value_or(Entry{}),
          {static_cast<uint64_t>(row.number(3)), row.number(4), row.number(5), row.number(6)},
          static_cast<Trust>(row.number(7)),
          row.number(8) != 0,
          row.text(9)};
}

std::optional<Manifest::Row> first_row(Database::Query row) {
  if (!row.step()) return std::nullopt;
  return Manifest::Row{path_in(row), known_in(row)};
}

std::vector<Manifest::Row> all_rows(Database::Query row) {
  std::vector<Manifest::Row> out;
  while (row.step()) out.push_back({path_in(row), known_in(row)});
  return out;
}

std::vector<std::string> all_paths(Database::Query row) {
  std::vector<std::string> out;
  while (row.step()) out.push_back(path_in(row));
  return out;
}

}  // namespace

Bytes packed(const Hashes& hashes) {
  Bytes out(hashes.size() * sizeof(Hash128));
  for (size_t i = 0; i < hashes.size(); ++i) {
    const Hash128 little{htole64(hashes[i].high), htole64(hashes[i].low)};
    std::memcpy(out.data() + i * sizeof little, &little, sizeof little);
  }
  return out;
}

Hashes unpacked(ByteView bytes) {
  Hashes out(bytes.size() / sizeof(Hash128));
  for (size_t i = 0; i < out.size(); ++i) {
    std::memcpy(&out[i], bytes.data() + i * sizeof(Hash128), sizeof(Hash128));
    out[i] = {le64toh(out[i].high), le64toh(out[i].low)};
  }
  return out;
}

Manifest::Manifest(uint64_t seed, const std::string& path) : seed_(seed) {
  db_.emplace(path, kSchema);
  if (load() || path.empty()) return;
  db_.reset();
  Database::remove(path);
  // The second is for a damaged file on a read-only disk.
  for (const std::string& fresh : {path, std::string()})
    if (db_.emplace(fresh, kSchema); load()) return;
}

bool Manifest::load() {
  const std::string kind = std::string(kManifestFormat) + " " + std::to_string(seed_);
  const Hashes stored = unpacked(as_bytes(note("digest")));
  committed_ = sums_ = add_up();
  if ((!empty() && note("format") != kind) ||
      digest() != (stored.empty() ? Hash128{} : stored.front()))
    return false;
  had_links_ =
      Query(*db_, "SELECT 1 FROM entries INDEXED BY links WHERE target IS NOT NULL").step();
  set_note("format", kind);
  commit();
  return health().has_value();
}

Status Manifest::health() const {
  return db_->fault().empty() ? Status{} : fail("cannot keep the list of files: " + db_->fault());
}

Manifest::Sums Manifest::add_up() {
  Sums out;
  for (Query row(*db_, "SELECT folder, name, entry FROM entries"); row.step();)
    if (const ByteView entry = row.bytes(2); !entry.empty())  // its kind comes first
      out.of(static_cast<Entry::Kind>(entry[0])) += hash_entry(path_in(row), as_text(entry));
  return out;
}

bool Manifest::consistent() {
  return add_up().digest == digest() && health();
}

void Manifest::commit(Write write) {
  if (committed_.digest != digest()) set_note("digest", std::string(as_text(packed({digest()}))));
  db_->commit(write);
  committed_ = sums_;
}

void Manifest::roll_back() {
  db_->roll_back();
  sums_ = committed_;
}

void Manifest::begin_try() {
  db_->begin_try();
  before_try_ = sums_;
}

void Manifest::end_try(bool undo) {
  db_->end_try(undo);
  if (undo) sums_ = before_try_;
}

void Manifest::clear() {
  for (const char* sql : {"DELETE FROM entries", "DELETE FROM hashes", "DELETE FROM flaws"})
    Query(*db_, sql).step();
  sums_ = {};
  commit();
}

std::string Manifest::note(const std::string& key) {
  Query row(*db_, "SELECT value FROM notes WHERE key = ?", key);
  return row.step() ? row.text(0) : "";
}

void Manifest::set_note(const std::string& key, const std::string& value) {
  if (note(key) != value) Query(*db_, "REPLACE INTO notes VALUES(?, ?)", key, value).step();
}

Hash128 Manifest::hash_entry(const std::string& path, std::string_view encoded) const {
  return hash_of(as_bytes((path + '\0').append(encoded)), seed_);
}

std::optional<Manifest::Known> Manifest::find(const std::string& path) {
  const auto [folder, name] = split_path(path);
  Query row(*db_, "SELECT * FROM entries WHERE folder = ? AND name = ?", folder, name);
  return row.step() ? std::optional(known_in(row)) : std::nullopt;
}

void Manifest::put(const std::string& path, const Known& now, const std::optional<Known>& before) {
  const auto [folder, name] = split_path(path);
  const std::string encoded = encode(now.entry);
  const bool link = now.is(Entry::Kind::kHardLink);
  had_links_ = had_links_ || link;
  if (before) sums_.of(before->entry.kind) -= hash_entry(path, encode(before->entry));
  if (before && before->entry != now.entry) set_flaw(path, {});
  sums_.of(now.entry.kind) += hash_entry(path, encoded);
  Query(*db_, "REPLACE INTO entries VALUES(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, nullif(?, x''))", folder,
        name, encoded, now.stamp.inode, now.stamp.size, now.stamp.ctime_s, now.stamp.ctime_ns,
        now.trust, now.pending ? (link ? 1 : 2) : 0, now.origin,
        link ? now.entry.target : std::string())
      .step();
}

Status Manifest::each_below(const std::string& path, const Visit& visit) {
  const auto known = find(path);
  if (!known) return {};
  if (known->is(Entry::Kind::kFolder))
    for (std::string name; !(name = next_name(path, name)).empty();)
      if (Status done = each_below(join_path(path, name), visit); !done) return done;
  return visit(path, *known);
}

Status Manifest::each(const Visit& visit) {
  for (Query row(*db_, "SELECT * FROM entries ORDER BY folder, name"); row.step();)
    if (Status done = visit(path_in(row), known_in(row)); !done) return done;
  return health();
}

Status Manifest::erase(const std::string& path, const Visit& erased) {
  return each_below(path, [&](const std::string& inner, const Known& known) {
    Status told = erased ? erased(inner, known) : Status{};
    if (told) erase_one(inner, known);
    return told;
  });
}

void Manifest::erase_one(const std::string& path, const Known& known) {
  if (known.entry.size > kBlock) erase_hashes(path, 0);
  set_flaw(path, {});
  sums_.of(known.entry.kind) -= hash_entry(path, encode(known.entry));
  const auto [folder, name] = split_path(path);
  Query(*db_, "DELETE FROM entries WHERE folder = ? AND name = ?", folder, name).step();
}

Status Manifest::make_folder(const std::string& path, const Visit& erased) {
  if (const auto known = find(path); known && known->is(Entry::Kind::kFolder)) return {};
  if (!path.empty()) {
    const std::string above = split_path(path).first;
    if (Status made = make_folder(above, erased); !made) return made;
    set_pending(above);
  }
  if (Status gone = erase(path, erased); !gone) return gone;
  put(path, {.entry = {}, .pending = true}, std::nullopt);
  return health();
}

std::string Manifest::next_name(const std::string& folder, const std::string& after) {
  Query row(*db_, "SELECT name FROM entries WHERE folder = ? AND name > ? ORDER BY name LIMIT 1",
            folder, after);
  return row.step() ? row.text(0) : "";
}

int64_t Manifest::count_names(const std::string& folder) {
  Query row(*db_, "SELECT count(*) FROM entries WHERE folder = ? AND name > x''", folder);
  return row.step() ? row.number(0) : 0;
}

std::optional<Manifest::Row> Manifest::next(const std::optional<std::string>& after) {
  if (!after) return first_row({*db_, "SELECT * FROM entries ORDER BY folder, name LIMIT 1"});
  const auto [folder, name] = split_path(*after);
  auto row =
      first_row({*db_, "SELECT * FROM entries WHERE folder = ? AND name > ? ORDER BY name LIMIT 1",
                 folder, name});
  return row ? row
             : first_row({*db_,
                          "SELECT * FROM entries WHERE folder > ? ORDER BY folder, name LIMIT 1",
                          folder});
}

std::optional<Manifest::Row> Manifest::next_with(Trust trust,
                                                 const std::optional<std::string>& after) {
  const auto [folder, name] = split_path(after.value_or(""));
  // No name holds a zero byte, so this is the first that can follow.
  return first_row({*db_,
                    "SELECT * FROM entries INDEXED BY trusts WHERE trust != 0 AND trust = ? AND "
                    "(folder, name) >= (?, ?) ORDER BY folder, name LIMIT 1",
                    trust, folder, after ? name + '\0' : name});
}

std::vector<Manifest::Row> Manifest::with_inode(uint64_t inode, int most) {
  if (inode == 0) return {};
  return all_rows(
      {*db_, "SELECT * FROM entries INDEXED BY inodes WHERE inode = ? LIMIT ?", inode, most});
}

std::optional<Manifest::Row> Manifest::file_with_inode(uint64_t inode) {
  for (const Row& any : with_inode(inode, 2)) {
    const std::string& path =
        any.known.is(Entry::Kind::kHardLink) ? any.known.entry.target : any.path;
    if (const auto known = find(path);
        known && known->is(Entry::Kind::kFile) && known->stamp.inode == inode)
      return Row{path, *known};
  }
  return std::nullopt;
}

std::vector<std::string> Manifest::links_to(const std::string& path) {
  if (!had_links_) return {};
  return all_paths(
      {*db_, "SELECT folder, name FROM entries INDEXED BY links WHERE target = ?", path});
}

std::vector<std::string> Manifest::unstamped(size_t most) {
  return all_paths(
      {*db_,
       "SELECT folder, name FROM entries INDEXED BY trusts WHERE trust != 0 AND trust >= ? LIMIT ?",
       Trust::kUnread, most});
}

std::vector<Manifest::Row> Manifest::newest(size_t most) {
  return all_rows({*db_, "SELECT * FROM entries WHERE trust < ? ORDER BY ctime_s DESC LIMIT ?",
                   Trust::kUnread, most});
}

void Manifest::set_trust(const std::string& path, Trust trust) {
  const auto [folder, name] = split_path(path);
  Query(*db_, "UPDATE entries SET trust = ?3 WHERE folder = ?1 AND name = ?2 AND trust != ?3",
        folder, name, trust)
      .step();
}

void Manifest::replace_trust(Trust from, Trust to) {
  Query(*db_, "UPDATE entries SET trust = ? WHERE trust = ?", to, from).step();
}

void Manifest::forget_stamps() {
  Query(*db_, "UPDATE entries SET inode = 0, trust = iif(trust IN (?, ?, ?), ?3, ?)",
        Trust::kConfirmed, Trust::kDoubted, Trust::kRelocated, Trust::kUnread)
      .step();
}

void Manifest::set_all_origins() {
  Query(*db_, "UPDATE entries SET origin = ?1 WHERE origin != ?1", std::string(kSamePath)).step();
}

void Manifest::rename(const std::string& from, const std::string& to, const Known& known) {
  Query(*db_, "UPDATE OR REPLACE hashes SET path = ? WHERE path = ?", to, from).step();
  Query(*db_, "UPDATE OR REPLACE flaws SET path = ? WHERE path = ?", to, from).step();
  erase_one(from, known);
  put(to, known, std::nullopt);
}

bool Manifest::move_out(const std::string& from, const std::string& to) {
  auto known = find(from);
  if (!known || !known->is(Entry::Kind::kFile)) return false;
  const std::string moved = std::string(kInTransit) + to;
  for (std::string at = moved; at.size() > kInTransit.size(); at = split_path(at).first)
    if (find(at)) return false;
  if (Query(*db_, "SELECT 1 FROM entries WHERE folder = ? OR (folder > ? AND folder < ?) LIMIT 1",
            moved, moved + "/", moved + "0")
          .step())
    return false;
  if (known->origin == kSamePath) known->origin = from;
  rename(from, moved, *known);
  set_pending(split_path(from).first);
  return true;
}

Status Manifest::place_moved(const Visit& erased, const Visit& placed) {
  while (const auto row = first_row(
             {*db_, "SELECT * FROM entries WHERE folder >= x'2f' AND folder < x'30' LIMIT 1"})) {
    const std::string to = row->path.substr(kInTransit.size());
    const std::string above = split_path(to).first;
    if (Status made = make_folder(above, erased); !made) return made;
    if (Status gone = erase(to, erased); !gone) return gone;
    rename(row->path, to, row->known);
    set_pending(above);
    if (Status told = placed(to, row->known); !told) return told;
  }
  return health();
}

Hashes Manifest::hashes(const std::string& path, uint64_t chunk) {
  Query row(*db_, "SELECT hashes FROM hashes WHERE path = ? AND chunk = ?", path, chunk);
  return row.step() ? unpacked(row.bytes(0)) : Hashes{};
}

uint64_t Manifest::next_chunk(const std::string& path, uint64_t chunk) {
  Query row(*db_, "SELECT chunk FROM hashes WHERE path = ? AND chunk >= ? ORDER BY chunk LIMIT 1",
            path, chunk);
  return row.step() ? static_cast<uint64_t>(row.number(0)) : std::numeric_limits<uint64_t>::max();
}

void Manifest::put_hashes(const std::string& path, uint64_t chunk, const Hashes& hashes) {
  if (hashes.empty())
    Query(*db_, "DELETE FROM hashes WHERE path = ? AND chunk = ?", path, chunk).step();
  else
    Query(*db_, "INSERT INTO hashes VALUES(?, ?, ?3) ON CONFLICT DO UPDATE SET hashes = ?3", path,
          chunk, ByteView(packed(hashes)))
        .step();
}

void Manifest::erase_hashes(const std::string& path, uint64_t from_chunk) {
  Query(*db_, "DELETE FROM hashes WHERE path = ? AND chunk >= ?", path, from_chunk).step();
}

void Manifest::set_pending(const std::string& path) {
  const auto [folder, name] = split_path(path);
  Query(*db_, "UPDATE entries SET pending = 2 WHERE folder = ? AND name = ? AND pending = 0",
        folder, name)
      .step();
}

void Manifest::set_links_pending(const std::string& target) {
  if (!links_to(target).empty())
    Query(*db_, "UPDATE entries INDEXED BY links SET pending = 1 WHERE target = ?", target).step();
}

Status Manifest::send_pending(uint8_t item, OpSink& sink) {
  // A folder's path sorts before those inside it, and the top folder before all.
  constexpr const char* kPending =
      "SELECT * FROM entries INDEXED BY pendings WHERE pending != 0 AND pending = ? ORDER BY "
      "folder DESC, name DESC";
  const auto send = [&](const Query& row) {
    return sink.put({Op::Kind::kPut, item, path_in(row), known_in(row).entry});
  };
  bool any = false;
  for (Query row(*db_, kPending, 1); row.step();) {
    if (!std::exchange(any, true))
      if (Status sent = sink.put({Op::Kind::kBarrier, item}); !sent) return sent;
    if (Status sent = send(row); !sent) return sent;
    set_pending(row.text(0));
  }
  for (Query row(*db_, kPending, 2); row.step(); any = true)
    if (Status sent = send(row); !sent) return sent;
  if (any)
    Query(*db_, "UPDATE entries INDEXED BY pendings SET pending = 0 WHERE pending != 0").step();
  return health();
}

void Manifest::set_flaw(const std::string& path, const std::string& text) {
  if (text.empty())
    Query(*db_, "DELETE FROM flaws WHERE path = ?", path).step();
  else
    Query(*db_, "REPLACE INTO flaws VALUES(?, ?)", path, text).step();
}

std::string Manifest::flaw() {
  Query row(*db_, "SELECT path, text FROM flaws LIMIT 1");
  return row.step() ? at_path(row.text(0), fail(row.text(1))).error().message : "";
}

void Manifest::add_to(List list, uint64_t inode, const std::string& path) {
  Query(*db_, "REPLACE INTO lists VALUES(?, ?, ?)", list, inode, path).step();
}

Status Manifest::take(List list, const std::function<Status(uint64_t, const std::string&)>& each) {
  Status done;
  bool any = false;
  for (Query row(*db_, "SELECT inode, path FROM lists WHERE list = ? ORDER BY inode, path", list);
       done && row.step(); any = true)
    if (each) done = each(static_cast<uint64_t>(row.number(0)), row.text(1));
  if (any) Query(*db_, "DELETE FROM lists WHERE list = ?", list).step();
  return done;
}

Status Manifest::describe(uint8_t item, OpSink& sink, bool with_hashes) {
  for (Query row(*db_, "SELECT * FROM entries ORDER BY folder, name"); row.step();) {
    const Op op{Op::Kind::kPut, item, path_in(row), known_in(row).entry};
    if (Status sent = sink.put(op); !sent) return sent;
    if (op.entry.size <= kBlock || !with_hashes) continue;
    for (Query chunk(*db_, "SELECT chunk, hashes FROM hashes WHERE path = ?", op.path);
         chunk.step();)
      if (Status sent = sink.put({.kind = Op::Kind::kHashes,
                                  .item = item,
                                  .offset = static_cast<uint64_t>(chunk.number(0)),
                                  .bytes = chunk.bytes(1)});
          !sent)
        return sent;
  }
  return health();
}

Status Learner::put(const Op& op) {
  if (op.kind == Op::Kind::kHashes && last_) {
    if (differs_) manifest_.put_hashes(*last_, op.offset, unpacked(op.bytes));
    return manifest_.health();
  }
  const auto key = split_path(op.path);
  if (op.kind != Op::Kind::kPut || (last_ && key <= split_path(*last_)))
    return fail(ErrorCode::kInvalid, "damaged list of files");
  auto own = manifest_.next(last_);
  for (; own && split_path(own->path) < key; own = manifest_.next(last_))
    manifest_.erase_one(own->path, own->known);
  last_ = op.path;
  const bool known = own && own->path == op.path;
  differs_ = !known || own->known.entry != op.entry;
  if (!differs_) return manifest_.health();
  if (known) manifest_.erase_one(own->path, own->known);
  const bool changing =
      known && (own->known.trust == Trust::kUnread || own->known.trust == Trust::kMapped);
  manifest_.put(op.path, {op.entry, {}, changing ? Trust::kUnread : Trust::kLearned}, std::nullopt);
  return manifest_.health();
}

Status Learner::finish() {
  while (const auto own = manifest_.next(last_)) manifest_.erase_one(own->path, own->known);
  return manifest_.health();
}

}  // namespace kith::copier
