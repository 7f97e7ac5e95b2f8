#pragma once

#include <algorithm>
#include <cstdint>

namespace kith {

/// The progress of a first copy, from reports that cover only the projects which are being copied
/// just now. A project leaves them when its copy has ended, and one that reconnects begins at zero.
class CopyMeter {
 public:
  void note(int64_t read_bytes, int64_t total_bytes) {
    ended_ += std::max<int64_t>(0, under_way_ - total_bytes);
    under_way_ = total_bytes;
    done_ = std::max(done_, ended_ + read_bytes);
  }
  /// Neither ever falls.
  [[nodiscard]] int64_t done() const { return done_; }
  [[nodiscard]] int64_t total() const { return ended_ + under_way_; }

 private:
  int64_t ended_ = 0;
  int64_t under_way_ = 0;
  int64_t done_ = 0;
};

}  // namespace kith
