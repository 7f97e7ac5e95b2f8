#include "copier/ranges/extent_map.h"

#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <utility>

namespace kith::copier {

bool ExtentMap::read(int fd, uint64_t size, BlockSet& unplaced) {
  constexpr uint32_t kBatch = 512;
  constexpr uint32_t kUnplaced = FIEMAP_EXTENT_UNKNOWN | FIEMAP_EXTENT_NOT_ALIGNED;
  constexpr uint64_t kNowhere = 1;  // real shifts are aligned
  std::vector<uint64_t> buffer((sizeof(fiemap) + kBatch * sizeof(fiemap_extent)) / 8);
  auto* const map = reinterpret_cast<fiemap*>(buffer.data());
  for (uint64_t at = 0; extents_.size() <= kMaxExtents;) {
    if (at >= size) return true;
    map->fm_start = at;
    map->fm_length = size - at;
    map->fm_extent_count = kBatch;
    if (ioctl(fd, FS_IOC_FIEMAP, map) != 0) return false;
    for (const fiemap_extent& one : std::span(&map->fm_extents[0], map->fm_mapped_extents)) {
      const bool placed = (one.fe_flags & kUnplaced) == 0;
      // The file may change between two extents.
      const Extent extent{std::max<uint64_t>(at, one.fe_logical),
                          std::min<uint64_t>(size, one.fe_logical + one.fe_length),
                          placed ? one.fe_physical - one.fe_logical : kNowhere};
      if (extent.end <= extent.begin) continue;
      at = extent.end;
      // An unwritten extent has only zeros and dirty pages, which have their events.
      if ((one.fe_flags & FIEMAP_EXTENT_UNWRITTEN) != 0) continue;
      if (!placed) unplaced.add(extent.begin, extent.end - extent.begin);
      extents_.push_back(extent);
    }
    if (map->fm_mapped_extents < kBatch) return true;
    if (at == map->fm_start) break;
  }
  return false;
}

BlockSet ExtentMap::update(int fd, uint64_t size) {
  BlockSet changed;
  const std::vector<Extent> before = std::exchange(extents_, {});
  extents_.reserve(before.size() + before.size() / 16);
  const bool was_known = std::exchange(known_, read(fd, size, changed));
  if (!known_) extents_ = std::vector<Extent>();
  if (!known_ || !was_known) return {true};
  // What a list has at an offset, which may be a hole.
  const auto part_at = [](std::span<const Extent>& rest, uint64_t at) {
    constexpr uint64_t kHole = 2;
    while (!rest.empty() && rest.front().end <= at) rest = rest.subspan(1);
    if (!rest.empty() && rest.front().begin <= at) return rest.front();
    return Extent{at, rest.empty() ? UINT64_MAX : rest.front().begin, kHole};
  };
  std::span<const Extent> old_rest = before;
  std::span<const Extent> new_rest = extents_;
  for (uint64_t at = 0; at != UINT64_MAX;) {
    const Extent old = part_at(old_rest, at);
    const Extent now = part_at(new_rest, at);
    const uint64_t end = std::min(old.end, now.end);
    if (old.shift != now.shift) changed.add(at, end - at);
    at = end;
  }
  return changed;
}

}  // namespace kith::copier
