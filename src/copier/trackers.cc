#include "copier/trackers.h"

#include <unistd.h>

#include <algorithm>
#include <cassert>

#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr const char* kPeerNote = "peer";
constexpr const char* kRootNote = "root";
constexpr const char* kCrashNote = "crash";
constexpr const char* kAboveNote = "above";
constexpr const char* kRestoredNote = "restored";
/// A link that was stopped gives its tracker back within this, unless its disk hangs.
constexpr Duration kToReturn = std::chrono::seconds(10);

/// Before a service starts on the new disk, so that what it removes is not taken for lost.
void relocate(Manifest& manifest, const std::string& path) {
  manifest.forget_stamps();
  const auto root = open_tree(path);
  if (!root) return;
  Finder finder(*root);
  for (auto row = manifest.next_with(Trust::kRelocated, {}); row;
       row = manifest.next_with(Trust::kRelocated, row->path))
    if (finder.find(row->path).value_or(std::nullopt))
      manifest.set_trust(row->path, Trust::kLearned);
}

/// The names of a rest have been renamed into their parent folder, or out of it. The files are the
/// same.
bool has_only_moved(Manifest& manifest, const Copy& copy) {
  return copy.whole() && !copy.file && !copy.root.empty() && !copy.above.empty() &&
         (manifest.note(kAboveNote) == copy.root || manifest.note(kRootNote) == copy.above);
}

}  // namespace

Tracker::Tracker(uint64_t seed, const std::string& path, Notifier& notifier, RangeSupport& ranges)
    : manifest(seed, path), changes(manifest, &notifier, &ranges), scrubber(changes, read_now()) {}

Trackers::Shelf& Trackers::shelf_of(const StorageItem& item) {
  const std::lock_guard lock(mutex_);
  const auto [at, fresh] = shelves_.try_emplace(item);
  for (size_t i = 0; fresh && i < kSlots; ++i)
    at->second.slots[i].path =
        folder_ + "/manifest-" + std::to_string(item.hash()) + "-" + std::to_string(i);
  return at->second;
}

void Trackers::open(Slot& slot, const Copy& copy) {
  const std::string root = copy.file ? kSingleName : copy.root;
  if (slot.tracker) {
    Manifest& old = slot.tracker->manifest;
    const bool corrupt = old.database().corrupt();
    if (!old.health() || old.seed() != copy.lineage.seed || old.note(kRootNote) != root ||
        old.database().can_return_to_disk())
      slot.tracker.reset();
    if (corrupt) Database::remove(slot.path);
  }
  if (!slot.tracker)
    slot.tracker = std::make_unique<Tracker>(copy.lineage.seed, slot.path, notifier_, ranges_);
  Tracker& tracker = *slot.tracker;
  Manifest& manifest = tracker.manifest;
  const std::string restored = (copy.restored == 0 ? "" : std::to_string(copy.restored)) +
                               (copy.content == 0 ? "" : "+" + std::to_string(copy.content));
  if (copy.role == CopyRole::kPrimary && !restored.empty() &&
      manifest.note(kRestoredNote) != restored) {
    // What differs after a restore or a replacement is neither damaged nor lost.
    manifest.forget_stamps();
    for (const Trust trust : {Trust::kRelocated, Trust::kLearned})
      manifest.replace_trust(trust, Trust::kUnread);
    tracker.changes.doubt_all();
    tracker.changes.suspect_all();
  } else if (manifest.note(kRootNote) != root && !has_only_moved(manifest, copy)) {
    copy.role == CopyRole::kPrimary ? relocate(manifest, copy.path) : manifest.clear();
  }
  manifest.set_note(kRestoredNote, restored);
  if (!copy.crash.empty() && manifest.note(kCrashNote) != copy.crash) {
    tracker.after_crash = true;
    copy.whole() ? tracker.changes.doubt_after_crash() : tracker.changes.doubt_all();
    tracker.scrubber.begin_scrub();
  }
  manifest.set_note(kRootNote, root);
  manifest.set_note(kAboveNote, copy.above);
  manifest.set_note(kCrashNote, copy.crash);
  manifest.commit();
  slot.peer = manifest.note(kPeerNote);
}

void Trackers::open_stored(Shelf& shelf, const Copy& copy) {
  for (Slot& slot : shelf.slots)
    if (!slot.lent && (slot.tracker || access(slot.path.c_str(), F_OK) == 0)) open(slot, copy);
}

TrackerHold Trackers::lend(Shelf& shelf, Slot* slot, const Copy& copy) {
  if (slot == nullptr) return std::make_shared<Tracker>(copy.lineage.seed, "", notifier_, ranges_);
  assert(!slot->lent);
  slot->lent = true;
  return {slot->tracker.get(), [&shelf, slot](Tracker* tracker) {
            tracker->changes.roll_back();
            const std::lock_guard lock(shelf.mutex);
            slot->lent = false;
            slot->used = read_now().mono;
            shelf.returned.notify_all();
          }};
}

TrackerHold Trackers::acquire(const StorageItem& item, const Copy& copy, const NodeId& peer,
                              const std::set<NodeId>& peers) {
  std::set<std::string> others;
  for (const NodeId& other : peers)
    if (other != peer) others.insert(other.hex());
  Shelf& shelf = shelf_of(item);
  const auto first = [&](const auto& fits) {
    const auto at = std::ranges::find_if(shelf.slots, fits);
    return at == shelf.slots.end() ? nullptr : &*at;
  };
  const auto spare = [&](const Slot& slot) {
    return slot.tracker && !slot.lent && !others.contains(slot.peer);
  };
  const auto vacant = [](const Slot& slot) { return !slot.tracker; };
  const auto assign = [&](Slot& slot, const std::string& name) {
    open(slot, copy);
    slot.tracker->manifest.set_note(kPeerNote, slot.peer = name);
    slot.tracker->manifest.commit();
  };
  std::unique_lock lock(shelf.mutex);
  shelf.returned.wait_for(lock, kToReturn, [&] {
    return first([&](const Slot& slot) { return slot.lent && !others.contains(slot.peer); }) ==
           nullptr;
  });
  open_stored(shelf, copy);
  Slot* own = first([&](const Slot& slot) { return spare(slot) && slot.peer == peer.hex(); });
  if (own == nullptr) own = first(spare);
  if (own == nullptr) own = first(vacant);
  if (own == nullptr) return lend(shelf, own, copy);
  assign(*own, peer.hex());
  for (Slot& slot : shelf.slots)
    if (&slot != own && spare(slot)) slot.tracker.reset(), Database::remove(slot.path);
  // After a promotion, the links to both standbys begin from the manifest that it has left.
  for (const std::string& other : others)
    if (Slot* fresh = first(vacant);
        fresh != nullptr &&
        first([&](const Slot& slot) { return slot.tracker && slot.peer == other; }) == nullptr) {
      own->tracker->manifest.database().copy_to(fresh->path);
      assign(*fresh, other);
    }
  return lend(shelf, own, copy);
}

TrackerHold Trackers::borrow(const StorageItem& item, const Copy& copy) {
  Shelf& shelf = shelf_of(item);
  const std::lock_guard lock(shelf.mutex);
  open_stored(shelf, copy);
  const auto free = std::ranges::find_if(
      shelf.slots, [](const Slot& slot) { return slot.tracker && !slot.lent; });
  return lend(shelf, free == shelf.slots.end() ? nullptr : &*free, copy);
}

void Trackers::remove(const StorageItem& item) {
  Shelf& shelf = shelf_of(item);
  const std::lock_guard lock(shelf.mutex);
  for (Slot& slot : shelf.slots)
    if (!slot.lent) slot.tracker.reset(), Database::remove(slot.path);
}

void Trackers::close_unused(Instant before) {
  const std::lock_guard lock(mutex_);
  for (auto& [item, shelf] : shelves_)
    if (const std::unique_lock alone(shelf.mutex, std::try_to_lock); alone)
      for (Slot& slot : shelf.slots)
        if (!slot.lent && slot.used < before) slot.tracker.reset();
}

}  // namespace kith::copier
