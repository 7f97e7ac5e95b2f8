#include "copier/ranges/traced_file.h"

#include <fcntl.h>

#include <algorithm>

#include "copier/tree/block_hashes.h"

namespace kith::copier {

void TracedFile::note(const BlockSet& changed) {
  dirty_.add(changed);
  for (Until& one : unexplained_) one.blocks.remove(changed);
  std::erase_if(unexplained_, [](const Until& one) { return one.blocks.empty(); });
}

void TracedFile::repeat(const BlockSet& blocks, Instant until) {
  // Without passes, the times that are over would pile up.
  while (!repeated_.empty() && repeated_.begin()->first <= collected_at_)
    repeated_.erase(repeated_.begin());
  if (!blocks.empty()) repeated_[until].add(blocks);
}

bool TracedFile::collect(Instant now) {
  constexpr Duration kLongestDirtying = std::chrono::milliseconds(200);
  WriteTrace::Writes writes = follow_.take();
  collected_at_ = now;
  repeat(writes.dirtying, now + kLongestDirtying);
  repeat(writes.under_way, now + kLongestWrite);
  writes.done.add(writes.under_way);
  note(writes.done);
  note(writes.begun);
  // Later events are direct reads, or of another file system, unless the stamp moves too.
  return by_ranges_ && !writes.done.empty() && now < changed_at_ + kLongestWrite;
}

bool TracedFile::describes(const Manifest::Known& known) const {
  return known.trust <= Trust::kUnread && known.stamp == stamp_ && known.entry.content == content_;
}

bool TracedFile::lacks_events(const struct stat& info) const {
  // A rename, or a new owner, moves only the ctime.
  const bool written =
      info.st_mtim.tv_sec == info.st_ctim.tv_sec && info.st_mtim.tv_nsec == info.st_ctim.tv_nsec;
  return written && dirty_.empty() && info.st_size == stamp_.size && stamp_of(info) != stamp_after_;
}

std::optional<int64_t> TracedFile::estimate(const Manifest::Known& known,
                                            const struct stat& info) const {
  if (dirty_.all || !describes(known) || lacks_events(info) || !extents_.known()) return {};
  return std::max(dirty_.bytes(), info.st_size - stamp_.size) + extents_.cost();
}

BlockSet TracedFile::plan(int fd, const std::optional<Manifest::Known>& known,
                          const struct stat& info) {
  note(moved_ = extents_.update(fd, static_cast<uint64_t>(info.st_size)));
  if (!known || !describes(*known) || lacks_events(info)) dirty_ = {true};
  return dirty_;
}

void TracedFile::was_read(int fd, const Entry& entry, const FileStamp& stamp,
                          const BlockSet& changed, bool flushed) {
  struct stat after {};
  stamp_after_ = fstat(fd, &after) == 0 ? stamp_of(after) : stamp;
  by_ranges_ = !dirty_.all;
  if (stamp != stamp_) changed_at_ = collected_at_, unaudited_ = chunks_in(entry.size);
  if (!by_ranges_) unaudited_ = 0;
  stamp_ = stamp;
  content_ = entry.content;
  if (!flushed) return;
  dirty_ = {};
  // Extents may have moved during the reading, and can move back before the next map. What was
  // new in such a reading counts only once a second one agrees.
  if (stamp_after_ != stamp) {
    dirty_ = changed;
    if (!moved_.all) dirty_.add(moved_);
  }
  for (const auto& [until, blocks] : repeated_) dirty_.add(blocks);
}

bool TracedFile::audit(int fd, Manifest& manifest, const Manifest::Row& row, Instant now) {
  const Entry& entry = row.known.entry;
  struct stat info {};
  if (!describes(row.known) || fstat(fd, &info) != 0 || info.st_ino != stamp_.inode)
    return unaudited_ = 0, dirty_ = {true}, true;
  const uint64_t chunk = audit_at_ < chunks_in(entry.size) ? audit_at_ : 0;
  audit_at_ = chunk + 1;
  --unaudited_;
  Bytes bytes(chunk_length(entry.size, chunk));
  (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
  // The pass reports a disk's error, and deals with a file that has shrunk.
  if (read_at(fd, bytes, chunk * kChunk).value_or(0) != bytes.size())
    return dirty_.add(chunk * kChunk, kChunk), true;
  const Hashes stored = BlockHashes(manifest, row.path, &entry, entry.size).old(chunk);
  BlockSet differing;
  for (size_t at = 0, block = 0; at < bytes.size() && block < stored.size(); at += kBlock, ++block)
    if (hash_of(ByteView(bytes).subspan(at, std::min(kBlock, bytes.size() - at)),
                manifest.seed()) != stored[block])
      differing.add(chunk * kChunk + at, 1);
  differing.remove(dirty_);
  if (differing.empty() || !manifest.health()) return false;
  // The repair does not wait for the verdict.
  dirty_.add(differing);
  unexplained_.push_back({now + kLongestWrite, std::move(differing)});
  collect(now);
  if (!unexplained_.empty()) note(extents_.update(fd, entry.size));
  return true;
}

}  // namespace kith::copier
