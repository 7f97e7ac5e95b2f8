#include "copier/receive/earlier.h"

#include <algorithm>

#include "base/old_disk.h"
#include "copier/content.h"
#include "copier/kept.h"
#include "copier/receive/preparation.h"
#include "copier/tree/file_moves.h"
#include "io/loop.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

/// In a standby's manifest: the id and the digest of the last earlier content.
constexpr const char* kEarlierNote = "earlier";
constexpr const char* kDiskNote = "primary_disk";

/// Begins the id of content that was in use for less than an hour.
std::string brief_prefix() {
  return std::string(KeptCopy::kEarlierPrefix) + "brief-";
}

std::string new_earlier_id(const CopyHost& host, const StorageItem& item) {
  constexpr int64_t kHourMs = 3'600'000;
  const bool brief = std::ranges::any_of(host.ledger.state().kept, [&](const KeptCopy& kept) {
    return kept.item == item && kept.earlier() && read_now().wall.ms - kept.since.ms < kHourMs;
  });
  return (brief ? brief_prefix() : KeptCopy::kEarlierPrefix) + random_id();
}

bool expires(const KeptCopy& kept) {
  return kept.earlier() && !kept.id.starts_with(kOldDiskPrefix);
}

/// The newest stays. So does the first after a calm hour, for as long as there is another to drop:
/// a series of builds or failed attempts must not push out the content from before it.
Status thin_out_earlier(CopyHost& host, const StorageItem& item) {
  std::vector<KeptCopy> all = host.ledger.state().kept;
  std::erase_if(all, [&](const KeptCopy& kept) { return kept.item != item || !expires(kept); });
  if (all.size() <= kMaxEarlier) return {};
  all.pop_back();
  const auto brief = std::ranges::find_if(
      all, [](const KeptCopy& kept) { return kept.id.starts_with(brief_prefix()); });
  return remove_kept(host, brief == all.end() ? all.front() : *brief);
}

/// Rounds save old files only into the newest copy, which older ones then depend on.
bool completes_diverged_copy(const CopyHost& host, const KeptCopy& kept) {
  std::vector<KeptCopy> chain = host.ledger.state().kept;
  std::erase_if(chain,
                [&](const KeptCopy& one) { return one.item != kept.item || !one.shares_files(); });
  return !std::ranges::all_of(chain, expires) && chain.back().id == kept.id;
}

}  // namespace

void note_primarys_disk(Manifest& manifest, const std::string& disk) {
  if (disk.empty() || manifest.note(kDiskNote) == disk) return;
  manifest.set_note(kDiskNote, disk);
  manifest.commit();
}

Status keep_earlier(CopyHost& host, const StorageItem& item, Manifest& manifest,
                    const std::string& disk, bool has_point) {
  const Copy copy = host.ledger.find(item).value_or(Copy{});
  const std::string digest = to_hex(packed({manifest.digest()}));
  const std::string owed = manifest.note(kOwedNote);
  if (!copy.whole() ||
      (manifest.note(kEarlierNote) == owed + digest && find_kept(host.ledger, owed)) ||
      size_of(manifest).files == 0)
    return {};
  const std::string before = manifest.note(kDiskNote);
  const bool other_disk =
      !is_definition(item) && !before.empty() && !disk.empty() && before != disk;
  if (has_point && !other_disk && !is_definition(item)) return {};
  KeptCopy kept = host.places.new_kept(
      item, copy.path,
      other_disk ? std::string(kOldDiskPrefix) + random_id() : new_earlier_id(host, item));
  kept.form = KeptCopy::Form::kDifferences;
  kept.bytes = 0;
  kept.seed = copy.lineage.seed;
  Status begun = write_list(host.places, kept, manifest);
  if (begun)
    begun = host.ledger.change(
        [&](LedgerState& state) { return state.kept.push_back(kept), Status{}; });
  if (const auto folder = begun ? private_folder(kept.path) : fail(begun.error()); !folder) {
    (void)remove_kept(host, kept);
    return fail(folder.error());
  }
  manifest.set_all_origins();
  manifest.set_note(kOwedNote, kept.id);
  manifest.set_note(kEarlierNote, kept.id + digest);
  manifest.commit();
  return thin_out_earlier(host, item);
}

void expire_earlier(CopyHost& host, WallTime now) {
  for (const KeptCopy& kept : host.ledger.state().kept) {
    const auto disk =
        is_definition(kept.item) || (expires(kept) && !completes_diverged_copy(host, kept))
            ? open_root(parent_of(kept.path))
            : fail("it stays");
    if (disk && (now.ms - kept.since.ms > kEarlierStays / std::chrono::milliseconds(1) ||
                 (kept.bytes > disk_bytes(disk->get()) / 100 &&
                  usable_bytes(disk->get()) < disk_bytes(disk->get()) / 10)))
      (void)discard_kept(host, kept);
  }
}

}  // namespace kith::copier
