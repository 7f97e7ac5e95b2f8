#pragma once

#include "copier/ranges/block_set.h"
#include "copier/tree/manifest.h"

namespace kith::copier {

/// Where a file has no data. Ranges are asked for in rising order.
class Holes {
 public:
  explicit Holes(int fd) : fd_(fd) {}
  [[nodiscard]] bool cover(uint64_t offset, size_t length);
  /// Whether the data that the last call has found reaches beyond that offset.
  [[nodiscard]] bool data_reaches(uint64_t offset) const { return offset < data_end_; }

 private:
  int fd_;
  uint64_t data_begin_ = 0;
  uint64_t data_end_ = 0;
};

/// Whether it has holes, and its file system is known to report them correctly.
[[nodiscard]] bool may_skip_holes(int fd, const struct stat& info);

struct FileToSend {
  int fd = -1;
  bool skips_holes = false;
  /// It goes first if anything is sent or the metadata has changed.
  Op put;
  const Entry* before = nullptr;  ///< null for a new file
  BlockSet blocks = {true};       ///< that may differ from `before`, apart from those of a new size
  bool frozen = false;            ///< its writers wait, so all processors may read
  /// Called before `put` if a block differs.
  std::function<Status()> differs = {};
  BlockSet changed = {};    ///< result: the blocks with a new hash
  bool announced = false;   ///< result: `put` was sent
  bool unreadable = false;  ///< result: the error is the disk's
};

/// Reads a file, sends the blocks whose hashes differ from the manifest's, and stores the new
/// hashes. Returns the file's Entry::content.
[[nodiscard]] Result<Hash128> send_file(FileToSend& file, Manifest& manifest, OpSink& sink);

/// Entry::content of a whole file, by the seed of a manifest that it may write to. Zero: the file
/// cannot be read.
[[nodiscard]] Hash128 content_of(int file, Manifest& scratch);

/// How many threads compare a large file that is frozen.
[[nodiscard]] size_t frozen_readers();

}  // namespace kith::copier
