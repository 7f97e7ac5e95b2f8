#include "copier/receive/shortage.h"

#include <algorithm>
#include <cassert>

#include "copier/kept.h"
#include "state/in_place.h"

namespace kith::copier {

std::string room_advice(const CopyHost& host, const StorageItem& item) {
  return std::ranges::count(host.ledger.state().kept, item, &KeptCopy::item) == 0
             ? ". Free some space"
             : ". Free some space. `kith volume prune --dry-run` lists the kept data and its sizes";
}

std::optional<size_t> copy_in_the_way(const CopyHost& host, const Items& items, const Bases& bases,
                                      const std::vector<int64_t>& changed) {
  const auto own_disk = open_root(host.places.folder());
  if (bases.net_growth.size() != items.size() || changed.size() != items.size() || !own_disk ||
      usable_bytes(own_disk->get()) == 0)
    return std::nullopt;
  std::optional<size_t> out;
  int64_t most = 1 << 20;  // a smaller round would have fitted
  int64_t needed = 0;
  for (size_t i = 0; i < items.size(); ++i) {
    if (bases.rewinds[i] || kept_in_completion(host.ledger, items[i])) return std::nullopt;
    needed += 2 * changed[i];  // in the journal, and in their files
    const int64_t weight = changed[i] + std::max<int64_t>(0, -bases.net_growth[i]);
    if (host.ledger.find(items[i]).value_or(Copy{}).whole() && !bases.apart[i] && weight > most)
      out = i, most = weight;
  }
  // The host's own programs use a copy in place.
  if (!out || is_definition(items[*out]) || host.ledger.find(items[*out])->at_own_path)
    return std::nullopt;
  // Otherwise the disk was full only for a moment, or lacks something else, such as inodes.
  const auto roots = open_copies(host, {items[*out]});
  return roots && needed > bulk_bytes(roots->front().fd.get()) ? out : std::nullopt;
}

Status give_up_copy(CopyHost& host, const StorageItem& item, const std::string& owed) {
  return host.ledger.change([&](LedgerState& state) -> Status {
    const auto at = state.copies.find(item);
    if (at == state.copies.end() || at->second.role != CopyRole::kStandby) return gone(item);
    assert(!at->second.at_own_path);
    at->second.round = 0;
    at->second.needed_room = true;
    for (KeptCopy& kept : state.kept)
      if (kept.id == owed && kept.form == KeptCopy::Form::kDifferences) kept.partial = true;
    return {};
  });
}

}  // namespace kith::copier
