#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "engine/host.h"
#include "node/context.h"

namespace kith {

/// Finds out whether the single replicas on this host have written to their anonymous volumes. It
/// looks at a slot's volumes until they have been.
class WriteWatch {
 public:
  /// Between looks. Large volumes are looked at less often once their task has run for a while.
  static constexpr Duration kInterval = std::chrono::seconds(5);

  explicit WriteWatch(Context& ctx) : ctx_(ctx) {}

  /// At each reconcile pass.
  void follow_tasks();
  /// No answer to an earlier probe will come.
  void engine_changed() { asked_.reset(); }
  [[nodiscard]] Instant next_deadline() const;
  void look(uint64_t probe);
  /// False: it answers another's probe.
  bool take_answer(const StorageFound& found);

  /// StorageDoc::anonymous_written of a `started_key`.
  [[nodiscard]] std::optional<bool> written(const std::string& key) const;

 private:
  struct Watched {
    std::vector<StorageItem> volumes;
    WallTime started;  ///< its task
  };
  struct Asked {
    uint64_t probe = 0;
    Instant at;
    std::map<std::string, Watched> slots;
  };

  Context& ctx_;
  std::map<std::string, bool> written_;  ///< `true` also from other hosts, since volumes move
  std::map<std::string, Watched> watched_;
  std::optional<Asked> asked_;
  Instant next_look_ = Instant::min();
  Instant newest_since_;  ///< the latest of `watched_` was added
};

}  // namespace kith
