#pragma once

#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "copier/places.h"

namespace kith::copier {

/// Makes a promotion's checks ahead of time. It holds no item, writes nothing, and looks only at
/// what the kernel keeps cached. Safe for any thread.
class Rehearsal {
 public:
  /// A pass counts for this long, since it costs requests to Docker. A failure is never reused.
  static constexpr Duration kPassLasts = std::chrono::seconds(14);

  Rehearsal(const Ledger& ledger, const Places& places, const Engine& engine)
      : ledger_(ledger), places_(places), engine_(engine.with_timeout(std::chrono::seconds(2))) {}

  /// Fails if a whole standby copy among `items` could not be promoted. The error is never lasting.
  [[nodiscard]] Status run(const std::vector<StorageItem>& items, Instant now);
  /// The same for the copies as they are now, whatever an earlier run has found.
  [[nodiscard]] Status confirm(const std::vector<StorageItem>& items, Instant now);
  /// What a promotion would set aside, as of the last runs.
  [[nodiscard]] std::vector<IgnoredData> ignored() const;

 private:
  struct Finding {
    IgnoredData data;
    int64_t stamp = 0;    ///< the ctime of its top
    Hash128 digest = {};  ///< of the copy
    Instant at = {};
    bool settled = false;  ///< it was the same twice
  };

  [[nodiscard]] bool stands_by(const StorageItem& item, const std::optional<Copy>& copy) const;
  [[nodiscard]] Status check(const StorageItem& item, const Copy& copy, Instant now);
  [[nodiscard]] Result<std::vector<Engine::Container>> running(Instant now);
  /// False if it had nothing to measure.
  bool look_for_data(const StorageItem& item, const Copy& copy, Instant now);

  const Ledger& ledger_;
  const Places& places_;
  const Engine engine_;
  mutable std::mutex mutex_;               ///< of the two maps; never held during I/O
  std::map<StorageItem, int64_t> passed_;  ///< in which period of kPassLasts
  std::map<StorageItem, Finding> findings_;
  std::mutex listing_;
  Result<std::vector<Engine::Container>> running_;
  Instant listed_until_ = Instant::min();
};

}  // namespace kith::copier
