#include "node/storage/restore_watch.h"

#include <algorithm>

namespace kith {

bool RestoreWatch::filling(const StorageItem& item, const StorageFacts& found, Instant now) {
  const auto at = items_.find(item);
  if (at == items_.end()) return false;
  Seen& seen = at->second;
  if (found.presence == Presence::kMissing) seen = {};
  if (seen.over || found.presence != Presence::kData) return false;
  // A measurement that ran out of time differs every time, and so says nothing.
  const bool measured = found.bytes >= 0 && !found.partial;
  if (seen.since == kNever ||
      (measured && (found.bytes != seen.bytes || found.modified != seen.modified)))
    seen = {found.bytes, found.modified, now};
  seen.over = now - seen.since >= kQuiet;
  return !seen.over;
}

bool RestoreWatch::needs_sizes() const {
  return std::ranges::any_of(
      items_, [](const auto& one) { return !one.second.over && one.second.since != kNever; });
}

}  // namespace kith
