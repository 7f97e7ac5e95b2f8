#pragma once

#include "copier/ranges/range_support.h"
#include "copier/ranges/traced_file.h"
#include "copier/tree/root.h"

namespace kith::copier {

/// The traced files of one tree, and their audit: docs/design/volumes.md.
class ChangedRanges {
 public:
  static constexpr int64_t kLargeFile = 4 << 20;  ///< smaller ones are read whole
  static constexpr size_t kMaxFiles = 2000;       ///< those that changed last

  /// Both must outlive this. Without `support`, all files are read whole.
  ChangedRanges(Manifest& manifest, RangeSupport* support)
      : manifest_(manifest), support_(support) {}

  /// Null if it is not traced. Valid until the next call of another function.
  [[nodiscard]] TracedFile* find(uint64_t inode);
  /// Begins to trace a large file, if that is possible.
  void trace(const Root& root, int fd, const struct stat& info);
  /// Marks the files as unread that were written without moving their stamps.
  void collect(Instant now);
  /// Ends all tracing, and marks the files as unread that the audit has not finished.
  void forget();

  /// Compares one chunk. False: none needs that. The manifest must have no uncommitted changes.
  bool audit(const Root& root, Instant now);
  [[nodiscard]] bool unaudited() const;
  /// What the audit has found, as a sentence; empty if nothing. It stays until `dismiss_miss`.
  [[nodiscard]] std::string miss();
  void dismiss_miss();

  [[nodiscard]] bool in_use() const { return !files_.empty(); }
  /// Why the last large file that changed was read whole; empty if there is no lasting reason.
  [[nodiscard]] std::string obstacle() const;

 private:
  void mark_unread(uint64_t inode);

  Manifest& manifest_;
  RangeSupport* support_;
  std::map<uint64_t, TracedFile> files_;  ///< by inode
  uint64_t audited_ = 0;                  ///< the audit goes on from this inode
  std::string missed_;                    ///< a path; a rollback of the manifest must not lose it
  std::string obstacle_;
  Instant tidy_at_;
};

}  // namespace kith::copier
