#include "state/copies.h"

#include <algorithm>

#include "state/copies_json.h"
#include "state/copy_standing.h"

namespace kith {

const PublishedCopy* CopiesDoc::find(const StorageItem& item) const {
  const auto at = copies.find(item);
  return at == copies.end() ? nullptr : &at->second;
}

std::string copies_key(const NodeId& node) {
  return std::string(kCopiesPrefix) + node.hex();
}

std::string to_json(const CopiesDoc& doc) {
  return json_text(doc);
}

Result<CopiesDoc> copies_from_json(std::string_view json) {
  auto doc = from_json_text<CopiesDoc>(json, "record of copies");
  if (doc && doc->node.none()) return fail(ErrorCode::kInvalid, "record of copies: no node");
  return doc;
}

std::optional<Duration> own_copy_lag(const CopierFacts& facts, const StorageItem& item, Now now) {
  const auto copy = facts.copies.find(item);
  if (copy == facts.copies.end() || copy->second.role == CopyRole::kPrimary ||
      !copy->second.whole())
    return std::nullopt;
  Instant current_at = Instant::min();
  for (const CopyLink& link : facts.links)  // a part comes after its whole link
    if (!link.sends && std::ranges::count(link.items, item) != 0) current_at = link.current_at;
  if (current_at != Instant::min()) return now.mono - current_at;
  if (copy->second.taken == WallTime{} && copy->second.role == CopyRole::kClosed)
    return std::nullopt;
  return std::chrono::milliseconds(
      std::clamp<int64_t>(now.wall.ms - copy->second.taken.ms, 0, int64_t{1} << 42));
}

std::vector<CopyLag> copy_lags(const CopierFacts& facts, const NodeId& self, Now now) {
  std::map<std::pair<StorageItem, NodeId>, Duration> lags;
  for (const auto& [item, copy] : facts.copies)
    if (const auto lag = dated_lag(own_copy_lag(facts, item, now), now.wall))
      lags[{item, self}] = *lag;
  for (const CopyLink& link : facts.links)
    for (const StorageItem& item : link.items)
      if (link.sends && link.current_at != Instant::min())
        lags[{item, link.peer}] = now.mono - link.current_at;
      else if (link.sends)
        lags.erase({item, link.peer});
  std::vector<CopyLag> out;
  for (const auto& [key, lag] : lags) out.push_back({key.first, key.second, lag});
  return out;
}

std::string transfer_key(const SlotKey& slot) {
  return std::string(kTransferPrefix) + slot.text();
}

std::string to_json(const TransferDoc& doc) {
  return json_text(doc);
}

Result<TransferDoc> transfer_from_json(std::string_view json) {
  auto doc = from_json_text<TransferDoc>(json, "record of a move");
  if (doc && (doc->to.none() || doc->items.empty() || !std::ranges::is_sorted(doc->items)))
    return fail(ErrorCode::kInvalid, "record of a move: no target, or no ordered items");
  return doc;
}

}  // namespace kith
