#include "copier/points/tree_fill.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>

#include "copier/restore/linked_trees.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/metadata.h"

namespace kith::copier {
namespace {

constexpr size_t kBytesInARequest = 16 << 20;
/// For the difference between two hosts' clocks.
constexpr int64_t kClocksAgreeSeconds = 60;
constexpr const char* kInOrder = "SELECT path, entry FROM names ORDER BY path";

}  // namespace

TreeFill::TreeFill(PointClient& point, StorageItem item, const Root* present, int into, Place place)
    : point_(point),
      item_(std::move(item)),
      present_(present),
      into_(into),
      place_(std::move(place)),
      db_({}, "CREATE TABLE names(path PRIMARY KEY, entry) WITHOUT ROWID") {}

Status TreeFill::list(const std::string& below) {
  const auto put = [&](const std::string& path, const Entry& entry) {
    Database::Query(db_, "REPLACE INTO names VALUES (?, ?)", path, encode(entry)).step();
  };
  // The first name of a file may be left out, and another not.
  Database left_out({}, "CREATE TABLE files(path PRIMARY KEY, entry) WITHOUT ROWID");
  OpCallback names([&](const Op& op) -> Status {
    if (!op.has_entry()) return fail(ErrorCode::kInvalid, "damaged copy data: a list");
    const auto stand_in = [&](const std::string& path, const Entry& entry) {
      Database::Query(left_out, "REPLACE INTO files VALUES (?, ?)", path, encode(entry)).step();
    };
    if (!place_(op.path))
      return op.entry.kind == Entry::Kind::kFile ? stand_in(op.path, op.entry) : void(), Status{};
    if (op.entry.kind != Entry::Kind::kHardLink || place_(op.entry.target))
      return put(op.path, op.entry), Status{};
    Result<Entry> entry = fail(ErrorCode::kInvalid, "damaged copy data: a hard link");
    if (Database::Query row(left_out, "SELECT entry FROM files WHERE path = ?", op.entry.target);
        row.step())
      entry = decode_entry(row.bytes(0));
    if (!entry) return fail(entry.error());
    put(op.path, *entry);
    if (entry->kind == Entry::Kind::kFile)
      stand_in(op.entry.target, {.kind = Entry::Kind::kHardLink, .target = op.path});
    return {};
  });
  return point_.ask(item_, below, names);
}

Status TreeFill::each(const char* sql, const Each& visit) {
  for (Database::Query row(db_, sql); row.step();) {
    const auto entry = decode_entry(row.bytes(1));
    if (Status done = entry ? visit(row.text(0), *entry) : fail(entry.error()); !done) return done;
  }
  return db_.fault().empty() ? Status{} : fail(db_.fault());
}

Fd TreeFill::open_present(const std::string& path) const {
  if (present_ == nullptr) return Fd();
  return open_file_beneath(present_->fd.get(), present_->only.empty() ? path : present_->only);
}

Status TreeFill::compare(const std::string& path, const Entry& entry, int base, bool cloned,
                         const Take& take) {
  for (uint64_t offset = 0; offset < entry.size; offset += kMaxPointPiece) {
    const auto length =
        static_cast<size_t>(std::min<uint64_t>(kMaxPointPiece, entry.size - offset));
    Piece& piece =
        pieces_.emplace_back(Piece{path, entry, offset, Bytes(length),
                                   std::vector<bool>((length + kBlock - 1) / kBlock), cloned});
    // Whatever it reads, only the blocks with the point's hashes are used.
    if (base >= 0 && !read_at(base, piece.content, offset) && cloned)
      return errno_fault("read", "/" + path);
    Hashes hashes;
    for (size_t at = 0; at < length; at += kBlock)
      hashes.push_back(hash_of(ByteView(piece.content).subspan(at, std::min(kBlock, length - at)),
                               static_cast<uint64_t>(point_.time())));
    Status done = point_.put({Op::Kind::kHashes, 0, path, {}, offset, length, packed(hashes)});
    gathered_ += length;
    if (done && (gathered_ >= kBytesInARequest || pieces_.size() == kMaxPointPieces))
      done = flush(take);
    if (!done) return done;
  }
  return {};
}

Status TreeFill::flush(const Take& take) {
  if (pieces_.empty()) return {};
  std::vector<Piece> pieces = std::exchange(pieces_, {});
  gathered_ = 0;
  OpCallback blocks([&](const Op& op) -> Status {
    const size_t index = std::strtoull(op.path.c_str(), nullptr, 10);
    const uint64_t length = op.kind == Op::Kind::kData ? op.bytes.size() : op.length;
    if (index >= pieces.size() || op.offset + length > pieces[index].content.size())
      return fail(ErrorCode::kInvalid, "damaged copy data: a block outside its file");
    Piece& piece = pieces[index];
    if (!op.writes_blocks()) return lost_.insert(piece.path), Status{};
    const auto place = std::span(piece.content).subspan(op.offset, length);
    op.kind == Op::Kind::kData ? void(std::ranges::copy(op.bytes, place.begin()))
                               : void(std::ranges::fill(place, 0));
    piece.differs.at(op.offset / kBlock) = true;
    return {};
  });
  Status done = point_.ask(item_, {}, blocks);
  for (const Piece& piece : pieces)
    if (done && !lost_.contains(piece.path)) done = take(piece);
  return done;
}

Status TreeFill::each_equal(const Each& visit) {
  std::set<ino_t> linked;
  std::string differing;
  const Take take = [&](const Piece& piece) {
    if (std::ranges::count(piece.differs, true) != 0) differing = piece.path;
    const bool ends = piece.offset + piece.content.size() == piece.entry.size;
    return ends && differing != piece.path ? visit(piece.path, piece.entry) : Status{};
  };
  Status done = each(kInOrder, [&](const std::string& path, const Entry& entry) {
    const Fd file = entry.kind == Entry::Kind::kFile && entry.size != 0 ? open_present(path) : Fd();
    struct stat info {};
    // Two files of the point must not become one.
    if (!file || fstat(file.get(), &info) != 0 ||
        read_entry({file.get()}, info).value_or(Entry{}) != entry ||
        (info.st_nlink > 1 && !linked.insert(info.st_ino).second))
      return Status{};
    // A program can set the modification time back, and not this one.
    return info.st_ctim.tv_sec < point_.time() / 1000 - kClocksAgreeSeconds
               ? visit(path, entry)
               : compare(path, entry, file.get(), false, take);
  });
  if (done) done = flush(take);
  lost_.clear();
  return done;
}

std::pair<int64_t, int64_t> TreeFill::needs() {
  std::pair<int64_t, int64_t> out;
  (void)each(kInOrder, [&](const std::string& path, const Entry& entry) {
    struct stat info {};
    if (stat_beneath(into_, *place_(path), info)) return Status{};
    const bool is_there = fstat(open_present(path).get(), &info) == 0;
    const int64_t holes = is_there ? info.st_size - data_bytes(info) : 0;
    out.first += std::max<int64_t>(0, static_cast<int64_t>(entry.size) - holes);
    ++out.second;
    return Status{};
  });
  return out;
}

Status TreeFill::write(Applier& applier, const Piece& piece) const {
  Status done;
  if (piece.offset == 0) done = applier.put({Op::Kind::kPut, 0, *place_(piece.path), piece.entry});
  const ByteView content = piece.content;
  const auto block = [&](size_t index) {
    return content.subspan(index * kBlock, std::min(kBlock, content.size() - index * kBlock));
  };
  const auto is_wanted = [&](size_t index) {
    return piece.cloned ? piece.differs[index] : std::ranges::any_of(block(index), std::identity());
  };
  for (size_t index = 0; index < piece.differs.size() && done; ++index) {
    const size_t first = index;
    while (index < piece.differs.size() && is_wanted(index)) ++index;
    if (index == first) continue;
    const size_t end = std::min(index * kBlock, content.size());
    done = applier.put({.kind = Op::Kind::kData,
                        .offset = piece.offset + first * kBlock,
                        .bytes = content.subspan(first * kBlock, end - first * kBlock)});
  }
  return done;
}

Status TreeFill::add_file(const std::string& path, const Entry& entry, const Take& take) {
  Fd base = open_present(path);
  bool cloned = false;
  if (base && entry.size >= kChunk) {
    const auto [above, name] = split_path(*place_(path));
    const auto folder = make_beneath(into_, above);
    if (!folder) return fail(folder.error());
    Fd own(openat(folder->get(), name.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    cloned = own && ioctl(own.get(), FICLONE, base.get()) == 0;
    if (cloned) base = std::move(own);
  }
  return compare(path, entry, base.get(), cloned, take);
}

Status TreeFill::fill() {
  using enum Entry::Kind;
  Applier files({into_});
  Applier others({into_});
  const Take take = [&](const Piece& piece) { return write(files, piece); };
  Status done = each(kInOrder, [&](const std::string& path, const Entry& entry) -> Status {
    if (entry.kind == kFolder || entry.kind == kHardLink) return {};
    const std::string place = *place_(path);
    if (struct stat info{};
        entry.kind == kFile && entry.size != 0 && !stat_beneath(into_, place, info))
      return add_file(path, entry, take);
    return others.put({Op::Kind::kPut, 0, place, entry});
  });
  if (done) done = flush(take);
  for (Applier* applier : {&files, &others})
    if (const auto closed = applier->close_file(); done && !closed) done = fail(closed.error());
  for (const std::string& path : lost_)
    if (done) done = remove_beneath(into_, *place_(path));
  if (!done) return done;
  done = each(kInOrder, [&](const std::string& path, Entry entry) {
    if (entry.kind != kHardLink) return Status{};
    if (lost_.contains(entry.target)) return lost_.insert(path), Status{};
    entry.target = *place_(entry.target);
    return others.put({Op::Kind::kPut, 0, *place_(path), entry});
  });
  if (!done) return done;
  done = each("SELECT path, entry FROM names ORDER BY path DESC", [&](const std::string& path,
                                                                      const Entry& entry) {
    return entry.kind == kFolder ? others.put({Op::Kind::kPut, 0, *place_(path), entry}) : Status{};
  });
  return done ? others.sync() : done;
}

}  // namespace kith::copier
