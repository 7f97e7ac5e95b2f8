#include "copier/tree/scrubber.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>

#include "copier/tree/block_hashes.h"
#include "copier/tree/file_reader.h"

namespace kith::copier {
namespace {

constexpr const char* kScrubbedNote = "scrubbed";
/// Empty: no scrub is under way. Otherwise a slash, and the last name that is finished.
constexpr const char* kPositionNote = "scrubbing";
constexpr Duration kSaveEvery = std::chrono::minutes(1);
constexpr int64_t kStampCost = 2 * 1024;
constexpr int64_t kSeekCost = 64 * 1024;

/// From the disk itself where that works: the page cache would hide damage, and lose what the
/// services need. Empty after an error.
Hashes hashes_on_disk(int fd, uint64_t offset, size_t length, uint64_t seed) {
  struct alignas(kBlock) Buffer {
    uint8_t bytes[kChunk];
  };
  const auto buffer = std::make_unique_for_overwrite<Buffer>();
  // Btrfs answers some direct reads from the cache. It may hold a file in pieces of this size.
  constexpr off_t kLargestPage = 2 << 20;
  if (struct statfs disk{};
      fstatfs(fd, &disk) == 0 && static_cast<uint32_t>(disk.f_type) == BTRFS_SUPER_MAGIC)
    (void)posix_fadvise(fd, static_cast<off_t>(offset) / kLargestPage * kLargestPage, kLargestPage,
                        POSIX_FADV_DONTNEED);
  const int flags = fcntl(fd, F_GETFL);
  (void)fcntl(fd, F_SETFL, flags | O_DIRECT);
  const ssize_t direct =
      pread(fd, buffer->bytes, (length + kBlock - 1) / kBlock * kBlock, static_cast<off_t>(offset));
  const bool failed = direct < 0 && errno != EINVAL;
  (void)fcntl(fd, F_SETFL, flags);
  const std::span data(buffer->bytes, length);
  Hashes out;
  if (failed || (std::cmp_less(direct, length) && read_at(fd, data, offset).value_or(0) != length))
    return out;
  for (size_t at = 0; at < length; at += kBlock)
    out.push_back(hash_of(data.subspan(at, std::min(kBlock, length - at)), seed));
  return out;
}

}  // namespace

Scrubber::Scrubber(Changes& changes, Now now)
    : changes_(changes),
      manifest_(changes.manifest()),
      scrubbed_{std::strtoll(manifest_.note(kScrubbedNote).c_str(), nullptr, 10)},
      swept_at_(now.mono),
      swept_(manifest_.digest()),
      saved_at_(now.mono) {
  if (const std::string position = manifest_.note(kPositionNote); !position.empty()) {
    phase_ = Phase::kScrub;
    done_ = position.substr(1);
  }
  if (scrubbed_ != WallTime{}) return;
  scrubbed_ = now.wall;
  save(now);
}

void Scrubber::begin_scrub() {
  phase_ = Phase::kScrub;
  done_.reset();
  reading_.clear();
  manifest_.set_note(kPositionNote, "/");
  manifest_.commit();
}

bool Scrubber::busy(Now now, Duration interval) {
  // The clock may also have been far ahead.
  const std::chrono::milliseconds since(std::abs(now.wall.ms - scrubbed_.ms));
  if (phase_ == Phase::kScrub && interval == Duration{}) phase_ = Phase::kSweep;
  if (phase_ != Phase::kScrub && interval != Duration{} &&
      since >= std::chrono::ceil<std::chrono::milliseconds>(interval))
    begin_scrub();
  if (phase_ == Phase::kIdle && now.mono >= swept_at_ + kSweepEvery &&
      (swept_ != manifest_.digest() || (changes_.linked_outside() && !changes_.at_rest()))) {
    changes_.forget_links();
    phase_ = Phase::kSweep;
    swept_ = manifest_.digest();
  }
  return phase_ != Phase::kIdle;
}

void Scrubber::save(Now now) {
  manifest_.set_note(kScrubbedNote, std::to_string(scrubbed_.ms));
  manifest_.set_note(kPositionNote, phase_ == Phase::kScrub ? "/" + done_.value_or("") : "");
  manifest_.commit();
  saved_at_ = now.mono;
}

bool Scrubber::read_chunk(const Manifest::Row& row, const Name& name, Step& step) {
  const Entry& entry = row.known.entry;
  if (std::exchange(reading_, row.path) != row.path) chunk_ = 0;
  const size_t length = chunk_length(entry.size, chunk_);
  if (length == 0) return true;
  BlockHashes stored(manifest_, row.path, &entry, entry.size);
  const Fd fd = open_file(name.parent, name.name);
  const bool hole =
      fd && may_skip_holes(fd.get(), name.info) && Holes(fd.get()).cover(chunk_ * kChunk, length);
  if (!hole) step.cost += std::max(kSeekCost, static_cast<int64_t>(length));
  if ((hole ? stored.zeros(length)
            : hashes_on_disk(fd.get(), chunk_ * kChunk, length, manifest_.seed())) ==
      stored.old(chunk_))
    return ++chunk_ >= chunks_in(entry.size);
  if (struct stat now{}; !fd || (fstat(fd.get(), &now) == 0 && row.known.matches(now))) {
    (void)posix_fadvise(fd.get(), 0, 0, POSIX_FADV_DONTNEED);  // the pass must see the disk too
    if (row.known.trust != Trust::kRecent) manifest_.set_trust(row.path, Trust::kDoubted);
    manifest_.commit();
  }
  return true;
}

Result<Scrubber::Step> Scrubber::step(const Root& root, Now now) {
  Step step;
  Finder finder(root);
  while (phase_ != Phase::kIdle && std::cmp_less(step.cost, kChunk)) {
    const auto row = manifest_.next(done_);
    if (Status healthy = manifest_.health(); !healthy) return fail(healthy.error());
    if (!row) {
      step.verified = std::exchange(phase_, Phase::kIdle) == Phase::kScrub;
      if (step.verified) scrubbed_ = now.wall;
      done_.reset();
      swept_at_ = now.mono;
      break;
    }
    step.cost += kStampCost;
    const auto name = finder.find(row->path);
    if (name && *name) changes_.note_links(row->known, (*name)->info);
    if (!name || !*name || !row->known.matches((*name)->info))
      changes_.suspect(row->path);
    else if (phase_ == Phase::kScrub && row->known.is(Entry::Kind::kFile) &&
             !read_chunk(*row, **name, step))
      continue;
    done_ = row->path;
  }
  if (phase_ == Phase::kIdle || now.mono >= saved_at_ + kSaveEvery) save(now);
  return step;
}

}  // namespace kith::copier
