#include "copier/tree/second_readings.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "copier/tree/block_hashes.h"
#include "copier/tree/changes.h"
#include "copier/tree/scratch.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// A round that becomes due waits for the end of a step.
constexpr Duration kLongestStep = std::chrono::milliseconds(20);

bool is_hole(int fd, uint64_t offset, size_t length) {
  const off_t data = lseek(fd, static_cast<off_t>(offset), SEEK_DATA);
  return data < 0 ? errno == ENXIO : std::cmp_greater_equal(data, offset + length);
}

/// Through the page cache, which has the stores. Empty after an error.
Hashes hashes_in_cache(int fd, uint64_t offset, size_t length, uint64_t seed) {
  const Scratch<uint8_t> scratch(kMaxOpData);
  const std::span buffer = scratch.span();
  if (length > kBlock) (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
  Hashes out;
  for (size_t done = 0; done < length; done += buffer.size()) {
    const auto piece = buffer.first(std::min(buffer.size(), length - done));
    if (read_at(fd, piece, offset + done).value_or(0) != piece.size()) return {};
    for (size_t at = 0; at < piece.size(); at += kBlock)
      out.push_back(hash_of(piece.subspan(at, std::min(kBlock, piece.size() - at)), seed));
  }
  return out;
}

}  // namespace

void SecondReadings::begin(int64_t settled) {
  settled_ = settled;
  if (!std::exchange(busy_, true)) done_.reset(), reading_ = {};
}

void SecondReadings::step(Changes& changes, const Root& root) {
  Manifest& manifest = changes.manifest();
  Finder finder(root);
  for (const Instant until = read_now().mono + kLongestStep; busy_ && read_now().mono < until;) {
    const auto row = manifest.next_with(Trust::kRecent, done_);
    busy_ = row.has_value();
    if (row && (row->known.stamp.ctime_s >= settled_ || read_on(changes, finder, *row)))
      done_ = row->path, reading_ = {};
  }
  manifest.commit(Manifest::Write::kLater);
}

bool SecondReadings::read_on(Changes& changes, Finder& finder, const Manifest::Row& row) {
  Manifest& manifest = changes.manifest();
  const Manifest::Known& known = row.known;
  if (changes.is_open(known.stamp.inode) || changes.ranges().find(known.stamp.inode) != nullptr)
    return manifest.set_trust(row.path, Trust::kUnread), true;
  const auto name = finder.find(row.path).value_or(std::nullopt);
  if (!name || !known.matches(name->info)) return changes.suspect(row.path), true;
  if (std::exchange(reading_, known.stamp) != known.stamp) chunk_ = 0;
  const Fd fd = open_file(name->parent, name->name);
  const bool tested = changes.file_system() == FileSystem::kTested;
  // A late store has left its page dirty, and further stores to it would move no stamp.
  bool same = fd && (chunk_ != 0 || !tested || flush_pages(fd.get()));
  if (const size_t length = chunk_length(known.entry.size, chunk_); same && length != 0) {
    BlockHashes stored(manifest, row.path, &known.entry, known.entry.size);
    same = (tested && length > kBlock && is_hole(fd.get(), chunk_ * kChunk, length)
                ? stored.zeros(length)
                : hashes_in_cache(fd.get(), chunk_ * kChunk, length, manifest.seed())) ==
           stored.old(chunk_);
  }
  if (struct stat now{}; fd ? fstat(fd.get(), &now) == 0 && !known.matches(now) : vanished())
    return changes.suspect(row.path), true;
  if (same && ++chunk_ < chunks_in(known.entry.size)) return false;
  manifest.set_trust(row.path, same ? Trust::kConfirmed : Trust::kDoubted);
  return true;
}

}  // namespace kith::copier
