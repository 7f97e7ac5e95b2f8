#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <set>

#include "base/instant.h"
#include "copier/tree/manifest.h"
#include "state/data_jobs.h"

namespace kith::copier {

/// Decides which files of one tree a checkpoint copies, because they may change during the upload.
/// A wrong guess costs another upload, and never a wrong snapshot. It does no I/O.
class BusyFiles {
 public:
  /// Up to this size, a copy takes no more room than a reference.
  static constexpr int64_t kSmallFile = 4096;

  struct Facts {
    Copying copying = Copying::kBusy;
    WallTime begun = {};           ///< this checkpoint
    WallTime previous = {};        ///< when the one before it began
    WallTime spoiled = {};         ///< when a change last spoiled an upload
    std::set<uint64_t> open = {};  ///< the inodes that containers have open for writing
  };
  explicit BusyFiles(Facts facts) : facts_(std::move(facts)) {}

  /// There is no checkpoint without room for these.
  [[nodiscard]] bool must_copy(const FileStamp& file, int64_t bytes) const;
  /// `spare`: the room beyond those, which the trees of one disk share. It must outlive this.
  void allow(int64_t& spare, int64_t tree_bytes);
  /// `copied`: the stamp under which the checkpoint has a copy at that path. Once it has said yes
  /// to a file, it stays with that.
  [[nodiscard]] bool copies(const FileStamp& file, int64_t bytes,
                            const std::optional<FileStamp>& copied, WallTime now);

 private:
  Facts facts_;
  int64_t* spare_ = nullptr;
  int64_t margin_ = 0;  ///< what is left for files that are only young
  std::set<uint64_t> chosen_;
};

}  // namespace kith::copier
