#pragma once

#include <cstdint>

namespace kith::copier {

/// Decides, from what each look of one capture finds, when another pass is better than a freeze.
class PassPlan {
 public:
  enum class Pause : uint8_t { kNone, kShort, kUsual, kLongest };
  struct Look {
    int64_t bytes = 0;           ///< that a pass would read
    int64_t in_short_pause = 0;  ///< what can be read in one
    int64_t in_usual_pause = 0;
    bool overdue = false;
    bool sink_is_slow = false;
  };

  /// The longest pause that is worth it now. The first look comes before any pass.
  [[nodiscard]] Pause after(const Look& look);
  /// The next pass must not wait for the sink, so that little is written meanwhile.
  [[nodiscard]] bool holds_ops() const { return holding_ > 0; }

 private:
  int passes_ = -1;
  int64_t left_ = 0;
  int holding_ = 0;  ///< passes
  int bursts_ = 0;
  int burst_ends_ = 0;  ///< with this pass
};

}  // namespace kith::copier
