#include "copier/send/lag_cause.h"

#include "base/escape.h"
#include "base/size_text.h"

namespace kith::copier {

void LagCause::note(const StorageItem& item, bool single, const Changes::Moved& moved,
                    bool link_is_slow) {
  link_is_slow_ = link_is_slow_ || link_is_slow;
  if (moved.largest.first <= bytes_) return;
  bytes_ = moved.largest.first;
  file_ = single ? item.name : escape_controls(moved.largest.second) + " in " + item.text();
}

std::string LagCause::text(Duration lag, Duration interval, Duration pause) const {
  constexpr Duration kTolerated = std::chrono::seconds(7);
  const int64_t large = link_is_slow_ ? 1 << 20 : 64 << 20;
  if (bytes_ < large || lag < 3 * interval + kTolerated) return {};
  return file_ +
         (link_is_slow_ ? " changes faster than the link or the standby's disk takes it"
                        : " keeps changing, and a round reads " + size_text(bytes_) + " of it") +
         (pause < std::chrono::seconds(1) ? ""
                                          : ", with its service paused for " + span_text(pause)) +
         ". If that lasts, you can exclude a cache or a download, but never a part of a database";
}

}  // namespace kith::copier
