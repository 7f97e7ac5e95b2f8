#pragma once

#include <optional>
#include <string>

#include "copier/tree/manifest.h"
#include "copier/tree/root.h"

namespace kith::copier {

class Changes;

/// Between rounds, compares the files with the manifest that were read right after a change. Those
/// that are equal become Trust::kConfirmed, and the others are left to the next pass.
class SecondReadings {
 public:
  /// Of the files that have not changed since `settled`, in seconds. If it is busy, it goes on.
  void begin(int64_t settled);
  [[nodiscard]] bool busy() const { return busy_; }
  /// Reads for a few milliseconds. The manifest must have no uncommitted changes.
  void step(Changes& changes, const Root& root);

 private:
  /// Compares the file's next chunk. False: it has more.
  [[nodiscard]] bool read_on(Changes& changes, Finder& finder, const Manifest::Row& row);

  bool busy_ = false;
  int64_t settled_ = 0;
  std::optional<std::string> done_;  ///< the last name that is finished
  FileStamp reading_;
  uint64_t chunk_ = 0;  ///< of `reading_`
};

}  // namespace kith::copier
