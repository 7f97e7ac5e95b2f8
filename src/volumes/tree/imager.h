#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <string>
#include <vector>

#include "base/instant.h"
#include "volumes/tree/manifest.h"

namespace kith::volumes {

/// Compares trees with a manifest, sends what differs as ops, and updates the manifest. Other
/// processes may write to the trees meanwhile: docs/design/volumes.md says why a `pass`, followed
/// by a `look` that finds nothing, has sent one instant.
class Imager {
 public:
  /// What `look` finds.
  struct Moved {
    bool any = false;
    int64_t bytes = 0;      ///< the sizes of the files that a pass would read
    int64_t allocated = 0;  ///< the same without their holes
  };

  struct Pass {
    /// The writers are frozen. Files are read without being settled, and read again next time. It
    /// fails with kUnavailable if something else has written meanwhile.
    bool frozen = false;
    /// It gives up, with kUnavailable, before it reads more. The manifest stays right.
    int64_t budget = std::numeric_limits<int64_t>::max();
    /// Picks files that are read although their stamps have not moved.
    std::function<bool(const std::string& path)> recheck = {};
    /// Files with a ctime from here on were read so soon that a store may have been missed.
    WallTime unconfirmed_from{std::numeric_limits<int64_t>::max()};
    /// Those of them with a ctime before this are read again.
    WallTime confirm_before{std::numeric_limits<int64_t>::min()};
  };

  /// `roots`: open folders, by item; -1 leaves one out. They and `manifest` must outlive this.
  Imager(Manifest& manifest, std::vector<int> roots)
      : manifest_(manifest), roots_(std::move(roots)) {}

  /// Reads no file and changes nothing.
  [[nodiscard]] Result<Moved> look() { return look({}); }
  /// Also counts the files that `how` would confirm.
  [[nodiscard]] Result<Moved> look(const Pass& how);
  [[nodiscard]] Status pass(OpSink& sink, const Pass& how);
  /// Confirmed files whose content had changed under an unchanged stamp, as rechecks have found.
  [[nodiscard]] uint64_t silent_changes() const { return silent_changes_; }

 private:
  class Walk;

  Manifest& manifest_;
  std::vector<int> roots_;
  uint64_t silent_changes_ = 0;
  std::pair<int64_t, int64_t> begun_;  ///< the time of day when the pass began
  bool raced_ = false;
};

/// Adds the trees to the manifest without sending anything. `sink` only hears of the progress.
[[nodiscard]] Status scan(Manifest& manifest, std::vector<int> roots, OpSink& sink);

}  // namespace kith::volumes
