#include "copier/checkpoint/busy_files.h"

#include <algorithm>

namespace kith::copier {
namespace {

/// An open file that was written this recently is in use, and within kOpenFileRests it may be.
constexpr std::chrono::milliseconds kOpenFileInUse = std::chrono::minutes(1);
constexpr std::chrono::milliseconds kOpenFileRests = std::chrono::days(1);
/// For this long after a spoiled upload, young files are copied too: those of a queue or a cache.
constexpr std::chrono::milliseconds kWaryFor = std::chrono::days(30);
constexpr std::chrono::milliseconds kYoungFile = std::chrono::hours(1);
constexpr int64_t kLeastMargin = 32 << 20;
constexpr int64_t kMarginShare = 50;  ///< a fiftieth of the tree

int64_t changed_ms(const FileStamp& file) {
  constexpr int64_t kFarFuture = int64_t{1} << 40;
  return std::clamp<int64_t>(file.ctime_s, 0, kFarFuture) * 1000 + file.ctime_ns / 1'000'000;
}

}  // namespace

bool BusyFiles::must_copy(const FileStamp& file, int64_t bytes) const {
  return bytes <= kSmallFile ||
         (facts_.open.contains(file.inode) &&
          std::abs(facts_.begun.ms - changed_ms(file)) < kOpenFileInUse.count());
}

void BusyFiles::allow(int64_t& spare, int64_t tree_bytes) {
  spare_ = &spare;
  margin_ = std::max(kLeastMargin, tree_bytes / kMarginShare);
}

bool BusyFiles::copies(const FileStamp& file, int64_t bytes, const std::optional<FileStamp>& copied,
                       WallTime now) {
  if (bytes <= kSmallFile || chosen_.contains(file.inode)) return true;
  // A time in the future stems from before a step of the clock.
  const auto changed_since = [&](int64_t ms) {
    return changed_ms(file) >= ms && changed_ms(file) <= now.ms;
  };
  const int64_t begun = facts_.begun.ms;
  const bool repeats = facts_.copying != Copying::kBusy;
  const bool likely = facts_.copying >= Copying::kAllThatFit || changed_since(begun) ||
                      (copied && (repeats || *copied != file)) ||
                      (repeats && changed_since(facts_.previous.ms)) ||
                      ((facts_.open.contains(file.inode) || facts_.copying == Copying::kRecent) &&
                       changed_since(begun - kOpenFileRests.count()));
  // A second attempt needs its room for the files that have changed.
  const bool young = !repeats && begun - facts_.spoiled.ms < kWaryFor.count() &&
                     changed_since(begun - kYoungFile.count()) && bytes <= margin_;
  if (!must_copy(file, bytes)) {
    if ((!likely && !young) || spare_ == nullptr || bytes > *spare_) return false;
    *spare_ -= bytes;
    if (!likely) margin_ -= bytes;
  }
  chosen_.insert(file.inode);
  return true;
}

}  // namespace kith::copier
