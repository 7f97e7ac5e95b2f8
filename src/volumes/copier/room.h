#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <string>

#include "base/result.h"

namespace kith::volumes {

/// Adds up what a job will write to each file system.
class Room {
 public:
  /// Either number may be negative.
  [[nodiscard]] Status add(const std::string& folder, int64_t bytes, int64_t names);
  /// kTooLarge, with the figures, unless all fits and leaves the services a tenth of each disk, or
  /// 2 GiB. `subject`: `the checkpoint`.
  [[nodiscard]] Status check(const std::string& subject) const;

 private:
  struct Need {
    std::string folder;
    int64_t bytes = 0;
    int64_t names = 0;
  };
  std::map<dev_t, Need> needs_;
};

}  // namespace kith::volumes
