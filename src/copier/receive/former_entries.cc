#include "copier/receive/former_entries.h"

#include "copier/kept.h"
#include "copier/parent_rests.h"
#include "copier/receive/standby.h"

namespace kith::copier {

void drop_former_entries(CopyHost& host, const StorageItem& rest) {
  const std::set<std::string> former = host.ledger.ask([&](const LedgerState& state) {
    const auto record = state.rests.find(rest);
    const auto copy = state.copies.find(rest);
    if (record == state.rests.end() || !record->second.ordered || copy == state.copies.end() ||
        !copy->second.whole())
      return std::set<std::string>{};
    std::set<std::string> out = record->second.absorbs;
    for (const std::string& path : record->second.order.superseded) out.erase(path);
    return out;
  });
  for (const std::string& path : former) {
    const StorageItem entry{StorageItem::Kind::kPath, on_disk(rest.name) + path};
    const ItemLocks::Hold hold = host.locks.hold({entry}, nullptr);
    if (!finish_journals(host, {entry}) || !host.places.discard(entry)) continue;
    host.places.remove_marker(entry);
    drop_manifests(host, entry);
    (void)host.ledger.change(
        [&](LedgerState& state) { return state.rests[rest].absorbs.erase(path), Status{}; });
  }
}

}  // namespace kith::copier
