#include "state/copy_standing.h"

#include <algorithm>

#include "state/in_place.h"

namespace kith {
namespace {

constexpr Duration kLagOfABacklog = std::chrono::seconds(10);

/// A project's definition is no copy of its data.
bool has_none_whole(const CopiesDoc& standby, const std::vector<StorageItem>& items) {
  const std::vector<StorageItem> data = user_items(items);
  return std::ranges::none_of(data.empty() ? items : data, [&](const StorageItem& item) {
    const PublishedCopy* record = standby.find(item);
    return record != nullptr && record->copy.whole();
  });
}

}  // namespace

std::optional<Duration> dated_lag(std::optional<Duration> lag, WallTime now) {
  return lag && now.ms > 0 && *lag / std::chrono::milliseconds(1) >= now.ms ? std::nullopt : lag;
}

bool is_sum_of_parts(const std::vector<CopyLink>& links, size_t index) {
  return !links[index].part && index + 1 < links.size() && links[index + 1].part;
}

const char* CopyStanding::room_warning() const {
  return backlog.cause == Backlog::Cause::kWantsRoom    ? kCopyWantsRoom
         : backlog.cause == Backlog::Cause::kNeededRoom ? kCopyIncomplete
                                                        : nullptr;
}

CopyStanding CopyWitness::standing(const std::vector<StorageItem>& items) const {
  CopyStanding out;
  bool sends = false;
  for (size_t i = 0; facts != nullptr && i < facts->links.size(); ++i) {
    const CopyLink& link = facts->links[i];
    if (!link.sends || link.peer != standby || is_sum_of_parts(facts->links, i) ||
        std::ranges::find_first_of(link.items, items) == link.items.end())
      continue;
    sends = true;
    out.backlog += link.backlog;
    if (link.current_at != Instant::min())
      out.lag = std::max(out.lag, std::optional(now.mono - link.current_at));
  }
  // Until the first round after its start, a standby knows only when idle data last changed.
  const auto is_vouched_for = [&](const StorageItem& item) {
    const PublishedCopy* source = of_primary == nullptr ? nullptr : of_primary->find(item);
    return source != nullptr && source->standbys.contains(self) &&
           source->standbys.at(self) == StandbyState::kCurrent &&
           std::ranges::none_of(facts->links, [&](const CopyLink& link) {
             return link.current_at != Instant::min() && std::ranges::count(link.items, item) != 0;
           });
  };
  if (facts != nullptr && standby == self)
    for (const StorageItem& item : items)
      if (!is_vouched_for(item)) out.lag = std::max(out.lag, own_copy_lag(*facts, item, now));
  if (!sends && of_primary != nullptr)
    for (const PublishedBacklog& one : of_primary->backlogs) {
      if (one.standby != standby || std::ranges::count(items, one.item) == 0) continue;
      out.backlog += one.backlog;
      if (standby == self || one.current_at == WallTime{}) continue;
      const Duration lag = std::chrono::milliseconds(
          std::clamp<int64_t>(now.wall.ms - one.current_at.ms, 0, int64_t{1} << 42));
      out.lag = std::max(out.lag, std::optional(lag));
    }
  for (const StorageItem& item : items) {
    const PublishedCopy* theirs = of_standby == nullptr ? nullptr : of_standby->find(item);
    if (theirs == nullptr) continue;
    if (theirs->wants_room) out.backlog += {Backlog::Cause::kWantsRoom};
    if (theirs->copy.needed_room && !theirs->copy.whole())
      out.backlog += {Backlog::Cause::kNeededRoom};
  }
  out.no_copy = of_standby != nullptr && has_none_whole(*of_standby, items);
  out.lag = out.no_copy ? std::nullopt : dated_lag(out.lag, now.wall);
  return out;
}

std::vector<PublishedBacklog> lasting_backlogs(const CopierFacts& facts, Now now) {
  std::vector<PublishedBacklog> out;
  for (size_t i = 0; i < facts.links.size() && out.size() < kMaxBacklogs; ++i) {
    const CopyLink& link = facts.links[i];
    if (!link.sends || !link.backlog || link.items.empty() || is_sum_of_parts(facts.links, i))
      continue;
    const bool measured = link.current_at != Instant::min();
    // Each start of a copier has connections that fail at first.
    if (measured ? now.mono - link.current_at < kLagOfABacklog
                 : link.backlog.cause == Backlog::Cause::kFault)
      continue;
    PublishedBacklog& one = out.emplace_back(PublishedBacklog{link.items.front(), link.peer});
    one.backlog = link.backlog;
    if (measured)
      one.current_at = {now.wall.ms - (now.mono - link.current_at) / std::chrono::milliseconds(1)};
  }
  return out;
}

}  // namespace kith
