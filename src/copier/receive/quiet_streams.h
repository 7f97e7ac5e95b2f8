#pragma once

#include <map>
#include <mutex>
#include <vector>

#include "base/instant.h"
#include "state/lineage.h"

namespace kith::copier {

class Links;

/// A standby's connections for which a quiet frame on another one can speak, so that their threads
/// need not wake. Safe for any thread.
class QuietStreams {
 public:
  explicit QuietStreams(Links& links) : links_(links) {}

  /// Gives its Message::stream. `items` must outlive the call of `close`.
  [[nodiscard]] uint32_t open(const NodeId& peer, const std::vector<StorageItem>& items);
  void close(uint32_t stream);
  /// Those of `streams` that are the peer's have all that was written before `at`.
  void stay_current(const std::vector<uint32_t>& streams, const std::vector<StorageItem>& set,
                    const NodeId& peer, Now at);
  /// The last such time; Instant::min() if there was none.
  [[nodiscard]] Now current(uint32_t stream) const;

 private:
  struct Stream {
    NodeId peer;
    const std::vector<StorageItem>* items;
    Now current = {Instant::min(), {}};
  };

  Links& links_;
  mutable std::mutex mutex_;
  std::map<uint32_t, Stream> streams_;
};

}  // namespace kith::copier
