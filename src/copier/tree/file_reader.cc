#include "copier/tree/file_reader.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>

#include "copier/tree/block_hashes.h"
#include "copier/tree/root.h"
#include "copier/tree/scratch.h"
#include "io/in_parallel.h"

namespace kith::copier {
namespace {

constexpr uint64_t kReadAhead = 2 * kChunk;
/// The processors compare this many chunks before the sink hears of it.
constexpr uint64_t kChunksAtOnce = 128;
constexpr uint64_t kWorthThreads = 16 * kChunk;
constexpr size_t kMostReaders = 8;  // more only wait for memory

/// A bit for each block of a whole chunk whose hash is not the old one, or that cannot be read.
uint64_t differing_blocks(int fd, uint64_t chunk, const Hashes& old, uint64_t seed) {
  const Scratch<uint8_t> scratch(kMaxOpData);
  const std::span buffer = scratch.span();
  (void)posix_fadvise(fd, static_cast<off_t>(chunk * kChunk + kReadAhead), kChunk,
                      POSIX_FADV_WILLNEED);
  uint64_t bits = 0;
  for (size_t block = 0; block < kBlocksPerChunk; ++block) {
    const size_t at = block * kBlock % kMaxOpData;
    if (at == 0 && read_at(fd, buffer, chunk * kChunk + block * kBlock).value_or(0) != kMaxOpData)
      return UINT64_MAX;
    if (hash_of(ByteView(buffer).subspan(at, kBlock), seed) != old.at(block))
      bits |= uint64_t{1} << block;
  }
  return bits;
}

/// Of a file that nothing writes to, by all processors. It has all blocks from the last whole chunk
/// of both sizes on.
Result<BlockSet> find_differences(const FileToSend& file, Manifest& manifest, OpSink& sink) {
  const uint64_t size = file.put.entry.size;
  const uint64_t common = std::min(size, file.before->size) / kChunk;
  const uint64_t seed = manifest.seed();
  BlockHashes stored(manifest, file.put.path, file.before, size);
  Holes holes(file.fd);
  BlockSet found;
  for (uint64_t first = 0; first < common; first += kChunksAtOnce) {
    std::vector<std::pair<uint64_t, Hashes>> batch;
    for (uint64_t chunk = first; chunk < std::min(common, first + kChunksAtOnce); ++chunk)
      if (Hashes old = stored.old(chunk); !file.skips_holes || !holes.cover(chunk * kChunk, kChunk))
        batch.emplace_back(chunk, std::move(old));
      else if (old != stored.zeros(kChunk))
        found.add(chunk * kChunk, kChunk);
    std::vector<uint64_t> bits(batch.size());
    in_parallel(
        batch.size(),
        [&](size_t i) {
          bits[i] = differing_blocks(file.fd, batch[i].first, batch[i].second, seed);
        },
        frozen_readers());
    for (size_t i = 0; i < batch.size(); ++i)
      if (bits[i] != 0) found.add({.chunks = {{batch[i].first, bits[i]}}});
    if (Status told = sink.progress(static_cast<int64_t>(batch.size() * kChunk)); !told)
      return fail(told.error());
  }
  if (size > common * kChunk) found.add(common * kChunk, size - common * kChunk);
  return found;
}

class FileReader {
 public:
  FileReader(FileToSend& file, Manifest& manifest, OpSink& sink)
      : file_(file),
        sink_(sink),
        seed_(manifest.seed()),
        size_(file.put.entry.size),
        stored_(manifest, file.put.path, file.before, size_),
        holes_(file.fd) {}

  Result<Hash128> run() {
    // The kernel's own readahead makes large folios, and a store to one writes all of it to disk.
    if (size_ > kBlock) (void)posix_fadvise(file_.fd, 0, 0, POSIX_FADV_RANDOM);
    BlockSet& blocks = file_.blocks;
    if (!blocks.all && file_.before->size != size_) {
      const uint64_t last_kept = std::min(size_, file_.before->size) - 1;
      blocks.add(last_kept, size_ - last_kept);
    }
    if (!blocks.all && stored_.skip_unchanged() == 0) blocks = {true};
    for (const auto& [chunk, bits] : blocks.chunks)
      if (Status sent = chunk < chunks_in(size_) ? update_chunk(chunk, bits) : Status{}; !sent)
        return fail(sent.error());
    for (uint64_t chunk = 0; blocks.all && chunk < chunks_in(size_); ++chunk)
      if (Status sent = update_chunk(chunk, UINT64_MAX); !sent) return fail(sent.error());
    Entry now = file_.put.entry;
    now.content = stored_.finish();
    if (!file_.announced && (file_.before == nullptr || *file_.before != now))
      if (Status sent = sink_.put(file_.put); !sent) return fail(sent.error());
    return now.content;
  }

 private:
  Status send(const Op& blocks) {
    if (!std::exchange(file_.announced, true)) {
      if (Status told = file_.differs ? file_.differs() : Status{}; !told) return told;
      if (Status sent = sink_.put(file_.put); !sent) return sent;
    }
    return sink_.put(blocks);
  }

  Status send_zeros(uint64_t offset, size_t length) {
    if (file_.before == nullptr || offset >= file_.before->size) return {};
    return send(
        {.kind = Op::Kind::kZero, .item = file_.put.item, .offset = offset, .length = length});
  }

  Status update_chunk(uint64_t chunk, uint64_t bits) {
    old_ = stored_.old(chunk);
    if (old_.size() < kBlocksPerChunk) bits |= UINT64_MAX << old_.size();
    Status sent = send_chunk(chunk * kChunk, chunk_length(size_, chunk), bits);
    if (!sent) return sent;
    stored_.store(chunk, hashes_, old_);
    uint64_t differing = 0;
    for (size_t i = 0; i < hashes_.size(); ++i)
      if (i >= old_.size() || hashes_[i] != old_[i]) differing |= uint64_t{1} << i;
    if (differing != 0) file_.changed.add({.chunks = {{chunk, differing}}});
    return {};
  }

  /// `bits`: the blocks to read.
  Status send_chunk(uint64_t start, size_t length, uint64_t bits) {
    if (bits == UINT64_MAX && file_.skips_holes && holes_.cover(start, length)) {
      hashes_ = stored_.zeros(length);
      return hashes_ == old_ ? sink_.progress(0) : send_zeros(start, length);
    }
    // Small pieces stay in the processor's cache between the read and the hash.
    const Scratch<uint8_t> scratch(kMaxOpData);
    const std::span buffer = scratch.span();
    hashes_.clear();
    int64_t read = 0;
    for (size_t at = 0; at < length; at = hashes_.size() * kBlock) {
      const size_t wanted = static_cast<size_t>(std::countr_one(bits >> hashes_.size())) * kBlock;
      if (wanted == 0) {
        hashes_.push_back(old_[hashes_.size()]);
        continue;
      }
      const std::span piece(buffer.data(), std::min({kMaxOpData, wanted, length - at}));
      read += std::ssize(piece);
      const bool hole =
          bits == UINT64_MAX && file_.skips_holes && holes_.cover(start + at, piece.size());
      // Reserved space counts as data once it is in the page cache.
      if (const uint64_t ahead = start + at + kReadAhead;
          file_.blocks.all && ahead < size_ &&
          (!file_.skips_holes || (!hole && holes_.data_reaches(ahead))))
        (void)posix_fadvise(file_.fd, static_cast<off_t>(ahead), kMaxOpData, POSIX_FADV_WILLNEED);
      const auto got = hole ? Result<size_t>(0U) : read_at(file_.fd, piece, start + at);
      file_.unreadable = !got && disk_failed();
      if (!got)
        return file_.unreadable ? fail(got.error()) : at_path(file_.put.path, fail(got.error()));
      // A file that has shrunk has a new stamp, and is read again.
      std::ranges::fill(piece.subspan(*got), 0);
      if (Status sent = send_piece(start + at, piece); !sent) return sent;
    }
    return sink_.progress(read);
  }

  /// Sends each run of differing blocks as one op.
  Status send_piece(uint64_t start, ByteView piece) {
    enum class Run : uint8_t { kSame, kData, kZeros };
    Run run = Run::kSame;
    size_t begun = 0;
    const auto end_run = [&](size_t end) -> Status {
      const size_t from = std::exchange(begun, end);
      if (run == Run::kSame) return {};
      if (run == Run::kZeros) return send_zeros(start + from, end - from);
      return send({.kind = Op::Kind::kData,
                   .item = file_.put.item,
                   .offset = start + from,
                   .bytes = piece.subspan(from, end - from)});
    };
    for (size_t at = 0; at < piece.size(); at += kBlock) {
      const ByteView block = piece.subspan(at, std::min(kBlock, piece.size() - at));
      const size_t index = hashes_.size();
      hashes_.push_back(hash_of(block, seed_));
      const Run kind = index < old_.size() && old_[index] == hashes_.back() ? Run::kSame
                       : zeros(block)                                       ? Run::kZeros
                                                                            : Run::kData;
      if (kind == run) continue;
      if (Status sent = end_run(at); !sent) return sent;
      run = kind;
    }
    return end_run(piece.size());
  }

  static bool zeros(ByteView block) {
    return block[0] == 0 && std::equal(block.begin() + 1, block.end(), block.begin());
  }

  FileToSend& file_;
  OpSink& sink_;
  uint64_t seed_;
  uint64_t size_;
  BlockHashes stored_;
  Holes holes_;
  Hashes old_;  ///< of the present chunk
  Hashes hashes_;
};

}  // namespace

bool Holes::cover(uint64_t offset, size_t length) {
  if (offset >= data_end_) {
    const off_t data = lseek(fd_, static_cast<off_t>(offset), SEEK_DATA);
    const bool none = data < 0 && errno == ENXIO;
    const off_t end = data < 0 ? -1 : lseek(fd_, data, SEEK_HOLE);
    data_begin_ = none ? kMaxFileSize : data < 0 ? offset : static_cast<uint64_t>(data);
    data_end_ = end < 0 ? kMaxFileSize : static_cast<uint64_t>(end);
  }
  return offset + length <= data_begin_;
}

Hash128 content_of(int file, Manifest& scratch) {
  struct stat info {};
  if (fstat(file, &info) != 0) return {};
  FileToSend read{
      file, may_skip_holes(file, info), {.entry = {.size = static_cast<uint64_t>(info.st_size)}}};
  OpCallback unheard;
  return send_file(read, scratch, unheard).value_or(Hash128{});
}

size_t frozen_readers() {
  return std::clamp<size_t>(std::thread::hardware_concurrency(), 1, kMostReaders);
}

bool may_skip_holes(int fd, const struct stat& info) {
  return info.st_size - data_bytes(info) >= static_cast<int64_t>(kMaxOpData) &&
         file_system_of(fd) == FileSystem::kTested;
}

Result<Hash128> send_file(FileToSend& file, Manifest& manifest, OpSink& sink) {
  if (file.frozen && file.blocks.all && file.before != nullptr &&
      std::min(file.put.entry.size, file.before->size) >= kWorthThreads) {
    (void)posix_fadvise(file.fd, 0, 0, POSIX_FADV_RANDOM);
    auto differences = find_differences(file, manifest, sink);
    if (!differences) return fail(differences.error());
    file.blocks = std::move(*differences);
  }
  return FileReader(file, manifest, sink).run();
}

}  // namespace kith::copier
