#include "copier/startup.h"

#include "copier/checkpoint/checkpoint_store.h"
#include "copier/receive/standby.h"
#include "copier/restore/replacements.h"
#include "copier/tree/journal.h"

namespace kith::copier {
namespace {

/// False if it has not arrived. An empty folder counts only for a copy that was empty.
bool find_again(CopyHost& host, const StorageItem& item, Copy& copy) {
  Copy moved = copy;
  if (!copy.path.empty())
    moved.path = parent_of(host.places.folder()) + "/volumes/" + item.name + "/_data";
  if (host.places.locate(item, moved).empty()) {
    const std::string standby = host.places.standby(item, moved);
    const std::string& found =
        copy.role == CopyRole::kStandby || has_entries(standby) ? standby : moved.path;
    moved.root = identity_of(found);
    if (moved.root.empty()) return copy.role != CopyRole::kPrimary;
    if (copy.role == CopyRole::kPrimary) {
      const bool empty = !has_entries(found);
      const TrackerHold tracker = host.trackers.borrow(item, empty ? copy : moved);
      if (empty && (tracker->manifest.empty() || tracker->manifest.count_names("") != 0))
        return false;
    }
  }
  moved.mount.clear();
  copy = moved;
  return true;
}

}  // namespace

void review_ledger(CopyHost& host) {
  undo_interrupted_replacements(host);
  unmount_checkpoints(host);
  const std::string& folder = host.places.folder();
  const std::string home = identity_of(folder) + " " + folder;
  const auto review = [&](LedgerState& state) {
    const bool moved = !state.home.empty() && state.home != home;
    bool all_found = true;
    for (auto& [item, copy] : state.copies) {
      if (!copy.boot.empty() && copy.boot != host.boot) copy.crash = std::exchange(copy.boot, {});
      if (moved && item.kind == StorageItem::Kind::kVolume)
        all_found = find_again(host, item, copy) && all_found;
    }
    for (KeptCopy& kept : state.kept)
      if (moved && kept.item.kind == StorageItem::Kind::kVolume)
        kept.path = folder + "/" + split_path(kept.path).second;
    if (all_found) state.home = home;
    return Status{};
  };
  (void)host.ledger.change(review, Ledger::Write::kIfPossible);
  recover_log(host);
}

void replay_log(CopyHost& host) {
  for (const auto& [item, round] : host.ledger.state().settled) {
    const RoundLog::Records records = host.log.unsettled(item);
    if (records.empty()) continue;
    const ItemLocks::Hold hold = host.locks.hold(records.back()->commit.items, nullptr);
    (void)settle_log(host, item);  // the next connection or job reports a failure
  }
}

void remove_unordered_stages(CopyHost& host) {
  for (const auto& [item, copy] : host.ledger.state().copies) {
    const auto exists = [](const std::string& path) {
      struct stat info {};
      return lstat(path.c_str(), &info) == 0;
    };
    if (copy.role != CopyRole::kStandby || !host.links.source_of(item).from.none() ||
        (!exists(host.places.stage(item, copy)) &&
         !exists(Journal::draft(journal_path(host, {item})))))
      continue;
    const ItemLocks::Hold hold = host.locks.hold({item}, nullptr);
    (void)finish_journals(host, {item});
  }
}

void measure_kept(Ledger& ledger) {
  for (const KeptCopy& kept : ledger.state().kept) {
    const auto size = kept.bytes < 0 ? measure(kept.path) : fail("it is known");
    if (!size) continue;
    (void)ledger.change([&](LedgerState& state) {
      for (KeptCopy& one : state.kept)
        if (one == kept) one.bytes = size->allocated;
      return Status{};
    });
  }
}

}  // namespace kith::copier
