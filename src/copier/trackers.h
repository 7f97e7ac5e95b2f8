#pragma once

#include <array>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <set>

#include "copier/tree/scrubber.h"

namespace kith::copier {

/// What the copier knows of one copy's files.
struct Tracker {
  Tracker(uint64_t seed, const std::string& path, Notifier& notifier, RangeSupport& ranges);

  Manifest manifest;
  Changes changes;
  Scrubber scrubber;
  /// Not all files have been read since a power cut, which may have lost the timestamp of a write.
  bool after_crash = false;
  // Of a standby:
  bool damaged = false;                ///< since the last `kith volume verify`
  Instant next_walk = Instant::min();  ///< while it has no watches
  int disputes = 0;  ///< of one in place: the rounds in a row that have met changes of this host
  /// Why the last rewind has failed. It is tried again with more room than this, or at that time.
  struct Shortage {
    Error error;
    int64_t room;
    Instant until;
  };
  std::optional<Shortage> shortage;
};
using TrackerHold = std::shared_ptr<Tracker>;

/// Keeps the manifests in the copier's folder, and lends each to one thread at a time. A primary
/// has one for each host that it sends to. They outlive links and roles, so neither a reconnect nor
/// a failover reads the data again.
class Trackers {
 public:
  Trackers(std::string folder, size_t most_watches, bool ranges)
      : folder_(std::move(folder)),
        notifier_(most_watches),
        ranges_(ranges, folder_ + "/ranges-off") {}

  /// For sending to `peer`, which is one of `peers`. With neither: for the copy's only user.
  /// Manifests that were kept for other hosts are reused or deleted.
  [[nodiscard]] TrackerHold acquire(const StorageItem& item, const Copy& copy,
                                    const NodeId& peer = {}, const std::set<NodeId>& peers = {});
  /// Any that is free, which stays its host's.
  [[nodiscard]] TrackerHold borrow(const StorageItem& item, const Copy& copy);
  void remove(const StorageItem& item);
  [[nodiscard]] RangeSupport& ranges() { return ranges_; }
  [[nodiscard]] Notifier& notifier() { return notifier_; }
  /// Frees the memory and the watches of those that were last used before then.
  void close_unused(Instant before);

 private:
  /// Two standbys, the target of a move, and a link that is ending.
  static constexpr size_t kSlots = 4;
  struct Slot {
    std::string path;
    std::unique_ptr<Tracker> tracker;
    std::string peer;
    bool lent = false;
    Instant used;
  };
  struct Shelf {
    std::mutex mutex;
    std::condition_variable returned;
    std::array<Slot, kSlots> slots;
  };

  [[nodiscard]] Shelf& shelf_of(const StorageItem& item);
  void open(Slot& slot, const Copy& copy);
  void open_stored(Shelf& shelf, const Copy& copy);
  [[nodiscard]] TrackerHold lend(Shelf& shelf, Slot* slot, const Copy& copy);

  std::string folder_;
  Notifier notifier_;
  RangeSupport ranges_;
  std::mutex mutex_;
  std::map<StorageItem, Shelf> shelves_;
};

}  // namespace kith::copier
