#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/result.h"

namespace kith::copier {

/// Adds up what a job will write to each file system.
class Room {
 public:
  /// Either number may be negative.
  [[nodiscard]] Status add(const std::string& folder, int64_t bytes, int64_t names);
  /// kTooLarge, with the figures, unless all fits and leaves the services a tenth of each disk, or
  /// 2 GiB. `subject`: `the checkpoint`.
  [[nodiscard]] Status check(const std::string& subject) const;
  /// What can be spared after the needs on the disk of a folder that was added. All folders of a
  /// disk get the same counter, which lasts as long as this.
  [[nodiscard]] Result<int64_t*> spare(const std::string& folder);

 private:
  struct Need {
    std::string folder;
    int64_t bytes = 0;
    int64_t names = 0;
    std::optional<int64_t> spare = {};
  };
  std::map<dev_t, Need> needs_;
};

}  // namespace kith::copier
