#pragma once

#include <deque>

#include "copier/ranges/extent_map.h"
#include "copier/ranges/write_trace.h"
#include "copier/tree/manifest.h"

namespace kith::copier {

/// Knows which blocks of one large file may differ from its hashes in the manifest.
///
/// A pass calls `collect`, flushes the file unless its writers are frozen, calls `plan`, reads, and
/// calls `was_read`. A write to a dirty page causes no event, so only a flush ends a block's doubt.
class TracedFile {
 public:
  /// How long a write's data and its event are expected to lie apart, at most.
  static constexpr Duration kLongestWrite = std::chrono::seconds(10);

  TracedFile(WriteTrace& trace, uint64_t inode) : follow_(trace, inode) {}

  /// Takes the kernel's events. True: a write may have ended under the stamp that was read.
  bool collect(Instant now);
  /// About what `plan` would give, in bytes; none for the whole file.
  [[nodiscard]] std::optional<int64_t> estimate(const Manifest::Known& known,
                                                const struct stat& info) const;
  [[nodiscard]] BlockSet plan(int fd, const std::optional<Manifest::Known>& known,
                              const struct stat& info);
  void was_read(int fd, const Entry& entry, const FileStamp& stamp, const BlockSet& changed,
                bool flushed);

  /// Not all of it was compared since a change that was read by ranges.
  [[nodiscard]] bool unaudited() const { return unaudited_ != 0; }
  [[nodiscard]] bool too_fragmented() const { return !extents_.known(); }
  [[nodiscard]] Instant changed_at() const { return changed_at_; }
  /// Compares its next chunk with the manifest. True: the next pass must look at it.
  [[nodiscard]] bool audit(int fd, Manifest& manifest, const Manifest::Row& row, Instant now);
  [[nodiscard]] bool audit_is_at_end() const {
    return std::cmp_greater_equal(audit_at_ * kChunk, stamp_.size);
  }
  /// The audit has found a difference, and no event has explained it in time.
  [[nodiscard]] bool missed(Instant now) const {
    return !unexplained_.empty() && now >= unexplained_.front().until;
  }

 private:
  struct Until {
    Instant until;
    BlockSet blocks;
  };

  [[nodiscard]] bool describes(const Manifest::Known& known) const;
  [[nodiscard]] bool lacks_events(const struct stat& info) const;
  void note(const BlockSet& changed);
  void repeat(const BlockSet& blocks, Instant until);

  WriteTrace::Follow follow_;
  ExtentMap extents_;
  BlockSet dirty_{true};
  BlockSet moved_;                        ///< by the extent map of the last `plan`
  std::map<Instant, BlockSet> repeated_;  ///< they stay dirty until a pass after that time
  Instant collected_at_;
  // Of the last reading:
  Hash128 content_;
  FileStamp stamp_;
  FileStamp stamp_after_;
  bool by_ranges_ = false;
  Instant changed_at_;

  uint64_t audit_at_ = 0;  ///< a chunk
  uint64_t unaudited_ = 0;
  std::deque<Until> unexplained_;
};

}  // namespace kith::copier
