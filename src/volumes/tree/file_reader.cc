#include "volumes/tree/file_reader.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "volumes/tree/files.h"

namespace kith::volumes {
namespace {

class FileReader {
 public:
  FileReader(int fd, const Op& put, const Entry* before, Manifest& manifest, OpSink& sink)
      : fd_(fd),
        put_(put),
        before_(before),
        manifest_(manifest),
        sink_(sink),
        seed_(manifest.seed(put.item)) {}

  Result<Hash128> run() {
    const uint64_t size = put_.entry.size;
    const uint64_t chunks = (size + kChunk - 1) / kChunk;
    Hash128 content;
    for (uint64_t chunk = 0; chunk < chunks; ++chunk) {
      const std::vector<Hash128> old = old_hashes(chunk);
      const auto hashes = send_chunk(chunk * kChunk, old);
      if (!hashes) return fail(hashes.error());
      content += size <= kBlock ? hashes->front() : hash_of(packed(*hashes), seed_ + chunk);
      if (size > kBlock && (*hashes != old || before_->size <= kBlock))
        manifest_.put_hashes(put_.item, put_.path, chunk, *hashes);
    }
    if (before_ != nullptr && before_->size > std::max<uint64_t>(size, kBlock))
      manifest_.erase_hashes(put_.item, put_.path, size > kBlock ? chunks : 0);
    Entry now = put_.entry;
    now.content = content;
    if (before_ == nullptr || *before_ != now)
      if (Status sent = announce(); !sent) return fail(sent.error());
    return content;
  }

 private:
  [[nodiscard]] std::vector<Hash128> old_hashes(uint64_t chunk) const {
    if (before_ == nullptr || chunk * kChunk >= before_->size) return {};
    if (before_->size <= kBlock) return {before_->content};
    return manifest_.hashes(put_.item, put_.path, chunk);
  }

  Status announce() { return std::exchange(announced_, true) ? Status{} : sink_.put(put_); }

  /// Whether nothing is allocated in the block. Blocks are asked for in order.
  bool hole(uint64_t offset, size_t length) {
    if (offset >= data_end_) {
      const off_t data = lseek(fd_, static_cast<off_t>(offset), SEEK_DATA);
      const bool none = data < 0 && errno == ENXIO;
      const off_t end = data < 0 ? -1 : lseek(fd_, data, SEEK_HOLE);
      data_begin_ = none ? kMaxFileSize : data < 0 ? offset : static_cast<uint64_t>(data);
      data_end_ = end < 0 ? kMaxFileSize : static_cast<uint64_t>(end);
    }
    return offset + length <= data_begin_;
  }

  Result<std::vector<Hash128>> send_chunk(uint64_t start, const std::vector<Hash128>& old) {
    // Small pieces stay in the processor's cache between the read and the hash.
    thread_local Bytes buffer(kMaxOpData);
    const uint64_t end = std::min<uint64_t>(start + kChunk, put_.entry.size);
    std::vector<Hash128> hashes;
    for (uint64_t at = start; at < end; at += kMaxOpData) {
      const std::span piece(buffer.data(),
                            static_cast<size_t>(std::min<uint64_t>(kMaxOpData, end - at)));
      const auto got = read_at(fd_, piece, at);
      if (!got) return fail(got.error());
      // A file that has shrunk has a new stamp, and is read again.
      std::ranges::fill(piece.subspan(*got), 0);
      if (Status sent = send_piece(at, piece, old, hashes); !sent) return fail(sent.error());
    }
    if (Status goes_on = sink_.progress(static_cast<int64_t>(end - start)); !goes_on)
      return fail(goes_on.error());
    return hashes;
  }

  Status send_piece(uint64_t start, ByteView piece, const std::vector<Hash128>& old,
                    std::vector<Hash128>& hashes) {
    size_t run = 0;  // where the blocks begin that are yet to be sent
    const auto send_until = [&](size_t end, size_t next) -> Status {
      const size_t from = std::exchange(run, next);
      if (from >= end) return {};
      if (Status sent = announce(); !sent) return sent;
      return sink_.put({.kind = Op::Kind::kData,
                        .item = put_.item,
                        .offset = start + from,
                        .bytes = piece.subspan(from, end - from)});
    };
    for (size_t at = 0; at < piece.size(); at += kBlock) {
      const ByteView block = piece.subspan(at, std::min(kBlock, piece.size() - at));
      const size_t index = hashes.size();
      hashes.push_back(hash_of(block, seed_));
      const bool had = before_ != nullptr && start + at < before_->size;
      const bool same = index < old.size() && old[index] == hashes.back();
      // The bytes decide what is sent: a hole may have been filled, or made, since they were read.
      const bool empty = !same && zeros(block) && hole(start + at, block.size());
      if (!same && !empty) continue;
      if (Status sent = send_until(at, at + kBlock); !sent) return sent;
      if (same || !had) continue;
      if (Status sent = announce(); !sent) return sent;
      if (Status sent = sink_.put({.kind = Op::Kind::kZero,
                                   .item = put_.item,
                                   .offset = start + at,
                                   .length = block.size()});
          !sent)
        return sent;
    }
    return send_until(piece.size(), 0);
  }

  static bool zeros(ByteView block) {
    return block[0] == 0 && std::equal(block.begin() + 1, block.end(), block.begin());
  }

  int fd_;
  const Op& put_;
  const Entry* before_;
  Manifest& manifest_;
  OpSink& sink_;
  uint64_t seed_;
  bool announced_ = false;
  uint64_t data_begin_ = 0;
  uint64_t data_end_ = 0;
};

}  // namespace

Result<Hash128> send_file(int fd, const Op& put, const Entry* before, Manifest& manifest,
                          OpSink& sink) {
  return FileReader(fd, put, before, manifest, sink).run();
}

}  // namespace kith::volumes
