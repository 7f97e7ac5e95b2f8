#pragma once

#include <string>

#include "copier/tree/changes.h"
#include "state/copier_io.h"

namespace kith::copier {

/// Finds the file that makes one round slow.
class LagCause {
 public:
  /// Before each pass. `single`: the item is that file itself.
  void note(const StorageItem& item, bool single, const Changes::Moved& moved, bool link_is_slow);
  /// For CopyLink::slowed. Empty unless a large file accounts for a lag far beyond the interval.
  [[nodiscard]] std::string text(Duration lag, Duration interval, Duration pause) const;
  /// That file; empty if none was noted.
  [[nodiscard]] const std::string& file() const { return file_; }

 private:
  int64_t bytes_ = 0;
  std::string file_;
  bool link_is_slow_ = false;
};

}  // namespace kith::copier
