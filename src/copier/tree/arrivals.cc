#include "copier/tree/arrivals.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <limits>

#include "copier/tree/file_moves.h"
#include "copier/tree/op_file.h"
#include "copier/tree/root.h"

namespace kith::copier {
namespace {

constexpr const char* kArrivedFolder = "arrived";
/// The page cache can hold what the disk has failed to take. So a larger file is hashed from the
/// disk, and a smaller one is written again.
constexpr int64_t kRewrittenArrival = 256 << 10;

/// A file with another name may belong to a copy.
Fd open_arrival(int folder, const std::string& name, int flags = 0) {
  Fd file(openat(folder, name.c_str(), O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC | flags, 0600));
  struct stat info {};
  if (!file || fstat(file.get(), &info) != 0 || !S_ISREG(info.st_mode) || info.st_nlink != 1)
    return Fd();
  return file;
}

std::vector<std::string> beside_arrivals(const std::string& stage) {
  std::vector<std::string> out;
  if (const Fd top = open_folder(AT_FDCWD, stage))
    (void)each_name(top.get(), [&](const char* name) {
      if (std::string_view(name) != kArrivedFolder) out.emplace_back(name);
      return Status{};
    });
  return out;
}

Status gather_batches(const std::string& stage) {
  std::vector<std::string> batches = beside_arrivals(stage);
  std::erase_if(batches, [](const std::string& name) {
    return name.find_first_not_of("0123456789") != std::string::npos;
  });
  std::ranges::sort(batches, {},
                    [](const std::string& name) { return std::pair(name.size(), name); });
  for (const std::string& batch : batches) {
    const auto into = private_folder(stage, kArrivedFolder);
    if (!into) return fail(into.error());
    if (Status moved = move_files(join_path(stage, batch), into->get()); !moved) return moved;
  }
  return {};
}

/// Up to its first damage, or until a disk has no more room.
void salvage_draft(const std::vector<std::string>& stages, const std::string& draft) {
  const Fd journal(open(draft.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat info {};
  if (!journal || fstat(journal.get(), &info) != 0) return;
  Op put;
  Fd file;
  OpCallback each([&](const Op& op) -> Status {
    if (!op.writes_blocks()) return put = op, file = Fd(), Status{};
    if (op.kind != Op::Kind::kData || !put.has_entry() || put.item >= stages.size() ||
        stages[put.item].empty() || op.offset + op.bytes.size() > put.entry.size)
      return {};
    if (!file) {
      const auto [above, name] = split_path(put.path);
      const auto folder = private_folder(stages[put.item], join_path(kArrivedFolder, above));
      if (!folder || !(file = open_arrival(folder->get(), name, O_CREAT))) return {};
    }
    return bulk_bytes(file.get()) > 0 ? write_at(file.get(), op.bytes, op.offset)
                                      : fail("there is no room");
  });
  (void)read_ops(journal.get(), 0, static_cast<uint64_t>(info.st_size), each);
}

Hashes hashes_of_blocks(ByteView bytes, uint64_t seed) {
  Hashes out;
  for (size_t at = 0; at < bytes.size(); at += kBlock)
    out.push_back(hash_of(bytes.subspan(at, std::min(kBlock, bytes.size() - at)), seed));
  return out;
}

std::string arrival_key(const Op& op) {
  return static_cast<char>(op.item) + op.path;
}

}  // namespace

Status gather_arrivals(const std::vector<std::string>& stages, const std::string& draft) {
  for (const std::string& stage : stages)
    if (Status gathered = stage.empty() ? Status{} : gather_batches(stage); !gathered)
      return gathered;
  salvage_draft(stages, draft);
  for (const std::string& stage : stages) {
    const Fd top = stage.empty() ? Fd() : open_folder(AT_FDCWD, stage);
    if (!top) continue;
    for (const std::string& name : beside_arrivals(stage))
      if (Status removed = remove_tree(top.get(), name); !removed) return removed;
    // No old batch may come back, because the next journal uses the same numbers.
    if (syncfs(top.get()) != 0) return errno_fault("sync", stage);
  }
  return {};
}

Result<int64_t> describe_arrivals(const std::string& stage, uint8_t item, uint64_t seed,
                                  OpSink& sink) {
  const Root all{Arrival::open_all(stage)};
  int64_t bytes = 0;
  if (!all.fd) return bytes;
  Bytes buffer(kChunk);
  const Status walked = Finder(all).walk([&](const std::string& path, const Name& name) -> Status {
    const Fd file = S_ISREG(name.info.st_mode) ? open_arrival(name.parent, name.name) : Fd();
    if (!file) return {};
    bytes += data_bytes(name.info);
    if (name.info.st_size > kRewrittenArrival)
      (void)posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
    for (off_t at = 0; (at = lseek(file.get(), at, SEEK_DATA)) >= 0;) {
      const uint64_t chunk = static_cast<uint64_t>(at) / kChunk;
      const auto got = read_at(file.get(), buffer, chunk * kChunk);
      if (!got) return fail(got.error());
      const Bytes hashes = packed(hashes_of_blocks(ByteView(buffer).first(*got), seed));
      if (Status sent = sink.put({.kind = Op::Kind::kHashes,
                                  .item = item,
                                  .path = path,
                                  .offset = chunk,
                                  .bytes = hashes});
          !sent)
        return sent;
      at = static_cast<off_t>((chunk + 1) * kChunk);
    }
    return sink.progress(0);
  });
  return walked ? Result<int64_t>(bytes) : fail(walked.error());
}

Fd Arrival::open_all(const std::string& stage) {
  const Fd top = open_folder(AT_FDCWD, stage);
  return top ? open_folder(top.get(), kArrivedFolder) : Fd();
}

std::optional<Arrival> Arrival::find(int all, const Op& put) {
  const auto [above, name] = split_path(put.path);
  Arrival out;
  if (!(out.folder_ = open_beneath(all, above)) ||
      !(out.file_ = open_arrival(out.folder_.get(), name)))
    return std::nullopt;
  out.path_ = put.path;
  out.size_ = put.entry.size;
  out.rewritten_ = lseek(out.file_.get(), 0, SEEK_END) <= kRewrittenArrival;
  return out;
}

Result<Op> Arrival::recall(const Op& hashes, uint64_t seed) {
  if (hashes.length > kMaxOpData)
    return fail(ErrorCode::kInvalid, "damaged copy data: a block outside its file");
  // A file that has grown since ends with zeros.
  buffer_.assign(static_cast<size_t>(hashes.length), 0);
  if (const auto got = read_at(file_.get(), buffer_, hashes.offset); !got) return fail(got.error());
  if (hashes_of_blocks(buffer_, seed) != unpacked(hashes.bytes))
    return fail(
        at_path(path_, fail("what had arrived of it has changed there, so it is sent again"))
            .error());
  return Op{
      .kind = Op::Kind::kData, .item = hashes.item, .offset = hashes.offset, .bytes = buffer_};
}

Status Arrival::adopt(int root, Fd base) {
  base_ = std::move(base);
  adopted_ = true;
  return move_file(folder_.get(), split_path(path_).second, root, path_);
}

Status Arrival::advance(const Op* blocks) {
  if (!adopted_) return {};
  const uint64_t until = blocks != nullptr ? blocks->offset : size_;
  const uint64_t from = done_;
  done_ = std::max(done_, blocks == nullptr                 ? size_
                          : blocks->kind == Op::Kind::kData ? until + blocks->bytes.size()
                                                            : until + blocks->length);
  if (from >= until) return {};
  Status reset = write_zeros(file_.get(), from, until - from);
  if (reset && base_) reset = copy_range(base_.get(), file_.get(), from, until - from);
  return at_path(path_, reset);
}

Status ArrivedBlocks::learn(const Op& op) {
  if (op.kind != Op::Kind::kHashes || op.bytes.size() > kBlocksPerChunk * sizeof(Hash128))
    return fail(ErrorCode::kInvalid, "damaged list of files");
  list_.put_hashes(arrival_key(op), op.offset, unpacked(op.bytes));
  return {};
}

Status ArrivedBlocks::send(const Op& op, uint64_t seed, OpSink& sink) {
  if (!op.writes_blocks()) {
    if (!file_.empty()) list_.erase_hashes(std::exchange(file_, {}), 0);
    if (op.has_entry() && op.entry.kind == Entry::Kind::kFile &&
        list_.next_chunk(arrival_key(op), 0) != std::numeric_limits<uint64_t>::max())
      file_ = arrival_key(op);
  }
  const Hashes theirs = file_.empty() || op.kind != Op::Kind::kData
                            ? Hashes{}
                            : list_.hashes(file_, op.offset / kChunk);
  if (theirs.empty()) return sink.put(op);
  const Hashes own = hashes_of_blocks(op.bytes, seed);
  const auto first = static_cast<size_t>(op.offset % kChunk / kBlock);
  const auto has = [&](size_t i) {
    return first + i < theirs.size() && theirs[first + i] == own[i];
  };
  for (size_t begin = 0, end = 0; begin < own.size(); begin = end) {
    Hashes run;
    while (end < own.size() && has(end) == has(begin)) run.push_back(own[end++]);
    const Bytes hashes = packed(run);
    Op part = op;
    part.offset += begin * kBlock;
    part.bytes = op.bytes.first(std::min(end * kBlock, op.bytes.size())).subspan(begin * kBlock);
    if (has(begin))
      part.kind = Op::Kind::kHashes, part.length = std::exchange(part.bytes, hashes).size();
    if (Status sent = sink.put(part); !sent) return sent;
  }
  return {};
}

}  // namespace kith::copier
