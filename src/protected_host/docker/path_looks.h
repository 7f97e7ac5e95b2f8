#pragma once

#include <memory>

#include "protected_host/sight.h"

namespace kith::protected_host {

/// Looks at paths on another thread, so that a share which hangs holds up only its own project.
class PathLooks {
 public:
  static constexpr Duration kPatience = std::chrono::seconds(2);

  PathLooks();
  /// Waits `kPatience` for each. A path whose look has yet to end, and all below it, is silent at
  /// once.
  void answer(const std::set<PathQuestion>& questions, std::map<PathQuestion, PathFacts>& out);
  /// Has something to read once a folder has changed since its last look for kEntries. Negative
  /// until the first such look. From any thread.
  [[nodiscard]] int entry_events() const;

 private:
  struct Shared;
  std::shared_ptr<Shared> shared_;  ///< with threads that may never end
};

}  // namespace kith::protected_host
