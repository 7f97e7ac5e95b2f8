#include "copier/restore/replacements.h"
#include "base/json.h"
#include "copier/access.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>

#include "copier/installation.h"
#include "copier/kept.h"
#include "copier/left_volumes.h"
#include "copier/parents.h"
#include "copier/privacy.h"
#include "copier/receive/standby.h"
#include "copier/restore/linked_trees.h"
#include "copier/restore/rest_swap.h"
#include "copier/restore/reuse.h"
#include "copier/room.h"
#include "copier/tree/file_moves.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/host_paths.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

using SwapPhase = Replacement::Phase;

/// The oldest finished ones are forgotten.
constexpr size_t kMaxReplacements = 64;

void put_replacement(LedgerState& state, const Replacement& one) {
  const auto at = std::ranges::find(state.replacements, one.id, &Replacement::id);
  (at == state.replacements.end() ? state.replacements.emplace_back() : *at) = one;
}

RestoreNotes notes_of(const CopyHost& host, const std::string& id) {
  return {host.places.folder(), id};
}

/// The one that an undo reverses.
Result<Replacement> last_replacement(const CopyHost& host, const std::string& project) {
  const std::vector<Replacement> all = host.ledger.state().replacements;
  for (auto one = all.rbegin(); one != all.rend(); ++one)
    if (one->phase == SwapPhase::kDone && one->project == project) return *one;
  return fail(ErrorCode::kNotFound, "this host has kept nothing of a restore of " + project);
}

Status enter_phase(CopyHost& host, Replacement& one, SwapPhase phase) {
  assert(phase != SwapPhase::kDone);  // that takes the write which lists the kept copies
  one.phase = phase;
  return host.ledger.change([&](LedgerState& state) {
    // A sender may have looked at the trees in between.
    for (const StorageItem& item : one.items) host.captured_at[item] = read_now().mono;
    return put_replacement(state, one), Status{};
  });
}

Status each_swap(const Replacement& one, Status (Swap::*step)() const) {
  for (const Swap& swap : one.swaps)
    if (Status done = (swap.*step)(); !done) return done;
  return {};
}

/// Back to kStaged, by what the ledger says.
Status undo_swaps(CopyHost& host, const std::string& id) {
  auto one = find_replacement(host, id);
  if (!one || !one->under_way()) return {};
  Status done;
  if (one->phase == SwapPhase::kFilling) done = each_swap(*one, &Swap::undo_fill);
  if (done) done = enter_phase(host, *one, SwapPhase::kClearing);
  if (done) done = each_swap(*one, &Swap::undo_clear);
  if (done) done = enter_phase(host, *one, SwapPhase::kStaged);
  if (done) return {};
  return fail(ErrorCode::kUnavailable,
              "the restore was interrupted, and the old data is not back in place yet: " +
                  done.error().message);
}

Status remove_staged(CopyHost& host, const std::string& id) {
  if (Status undone = undo_swaps(host, id); !undone) return undone;
  auto one = find_replacement(host, id);
  if (!one) return {};
  if (one->phase == SwapPhase::kDone)
    return fail(ErrorCode::kConflict, "the data of restore " + id + " is in place already");
  // Half of a stage must not be put in place. But the stage may be what has filled the disk.
  one->phase = SwapPhase::kAbandoned;
  (void)host.ledger.change(
      [&](LedgerState& state) { return put_replacement(state, *one), Status{}; },
      Ledger::Write::kIfPossible);
  if (Status removed = each_swap(*one, &Swap::remove_stage); !removed) return removed;
  if (Status removed = remove_tree(notes_of(host, id).folder); !removed) return removed;
  return host.ledger.change(
      [&](LedgerState& state) { return std::erase(state.replacements, *one), Status{}; });
}

// --- Staging -----------------------------------------------------------------------------------

/// Where containers find the item, or will.
Result<std::string> place_of(const CopyHost& host, const StorageItem& item) {
  auto real = host.places.real_path(item);
  if (!real || item.kind == StorageItem::Kind::kPath) return real;
  const auto volume = host.engine.volume(item.name);
  if (volume) return volume->mountpoint;
  if (volume.error().code == ErrorCode::kNotFound)
    return parent_of(host.places.folder()) + "/volumes/" + item.name + "/_data";
  return fail(
      volume.error().code == ErrorCode::kInvalid ? ErrorCode::kInvalid : ErrorCode::kUnavailable,
      volume.error().message);
}

/// Whether `place`, or what is created there, can be renamed into `folder`.
bool renames_into(std::string place, const std::string& folder) {
  struct stat from {};
  struct stat to {};
  while (stat(place.c_str(), &from) != 0 && place != "/") place = parent_of(place);
  const auto mount_of = [](const std::string& path) {
    return mount_above(resolved(path).value_or(path) + "/");
  };
  return stat(folder.c_str(), &to) == 0 && (!S_ISDIR(from.st_mode) || from.st_dev == to.st_dev) &&
         mount_of(place) == mount_of(folder);
}

Status check_place(const DataTree& tree, const std::string& place) {
  const StorageItem& item = tree.item;
  if (const std::string link = is_volume(item) ? "" : broken_link_in(item.name); !link.empty())
    return fail(ErrorCode::kInvalid, link + " is a broken link. Move it away, or mount its disk");
  if (!name_exists(place) || is_standby_marker(place)) return {};
  if (struct stat info{};
      stat(place.c_str(), &info) != 0 || (!S_ISDIR(info.st_mode) && !S_ISREG(info.st_mode)))
    return fail(ErrorCode::kInvalid,
                place + " is a broken link, a socket or a device. Move it away, or mount its disk");
  // A disk that is mounted inside would leave with the old data.
  for (const auto& [path, replaced] : tree.selection()) {
    if (!replaced || path == rest_around(item).value_or(StorageItem{}).name) continue;
    if (const auto size = measure(place + path.substr(item.name.size()));
        !size && size.error().code == ErrorCode::kInvalid)
      return fail(ErrorCode::kInvalid, item.text() + ": " + size.error().message);
  }
  return {};
}

/// A snapshot lacks the repository that it is stored in, which would leave with the old data. In a
/// rest it becomes one more hole.
Status spare_repositories(Swap& swap) {
  for (std::string path : swap.excluded) {
    std::erase(path, '\\');
    const std::string folder = swap.place + "/" + path;
    if (!replaces(swap.selection(), swap.item.name + "/" + path) ||
        access((folder + "/keys").c_str(), F_OK) != 0 || !name_exists(folder + "/config"))
      continue;
    if (!is_rest(swap.item) || swap.pieces.empty())
      return fail(ErrorCode::kInvalid,
                  swap.item.text() + " holds a restic repository in " + path +
                      ", which the snapshot lacks. Leave it as it is with `--keep " +
                      swap.item.name + "`, or restore its other folders with --path");
    swap.pieces[swap.item.name + "/" + path] = false;
  }
  return {};
}

Result<Swap> plan_swap(const CopyHost& host, const DataJob& job, const DataTree& tree) {
  const StorageItem& item = tree.item;
  const bool volume = item.kind == StorageItem::Kind::kVolume;
  const auto place = place_of(host, item);
  if (!place) return fail(place.error());
  const auto own = host.ledger.find(item);
  Status ready = check_mounted(
      item, *place,
      own && lacks_its_disk(item, *own) ? own->mount : job.expectation(item).unmounted);
  if (ready && !volume) ready = make_parents(item.name, tree.parents);
  if (ready && !tree.below.empty() &&
      (tree.file || clean_path("/" + tree.below) != "/" + tree.below))
    ready = fail(ErrorCode::kInvalid, tree.below + " is not a path in " + item.text());
  if (ready) ready = check_place(tree, *place);
  if (!ready) return fail(ready.error());
  const std::string beside = volume ? host.places.folder() : parent_of(*place);
  if (identity_of(beside).empty())
    return fail(ErrorCode::kInvalid, beside + " does not exist. Create it, or mount its disk");
  Swap swap{.item = item,
            .place = *place,
            .file = tree.file,
            .inside = !renames_into(*place, beside),
            .has_files = (tree.files > 0 && tree.pieces.empty()) || tree.file,
            .labels = tree.labels,
            .below = tree.below,
            .stored = tree.stored,
            .excluded = tree.excluded,
            .pieces = tree.pieces,
            .parents = parents_to_match(item, tree.parents)};
  if (Status fitted = fit_rest_swap(host.ledger, job, swap); !fitted) return fail(fitted.error());
  if (Status spared = spare_repositories(swap); !spared) return fail(spared.error());
  if (swap.file && (swap.inside || volume))
    return fail(ErrorCode::kInvalid,
                item.text() + " is a volume or a mount point, so a single file cannot replace it");
  if (swap.inside && volume)
    if (const auto made = host.engine.create(item.name, tree.labels); !made)
      return fail(made.error());
  swap.stage = (swap.inside ? *place : beside) + "/" + std::string(kRestoreFolder) +
               (swap.inside ? "/" : "-") + job.name + "-" + std::to_string(item.hash());
  return swap;
}

/// Whether it needs files of the snapshot, which the kept copy lacks.
Result<bool> plan_undo(const CopyHost& host, const StageOrder& order, Swap& swap) {
  const auto last = last_replacement(host, order.project);
  if (!last) return fail(last.error());
  const auto old = std::ranges::find(last->replaced, swap.item, &Swap::item);
  if (last->id != order.undoes || old == last->replaced.end())
    return fail(ErrorCode::kInvalid, "another restore has replaced " + swap.item.text() + " since");
  swap.undoes = true;
  swap.has_files = false;
  swap.at = old->at;
  if (old->kept.empty()) return false;
  const auto kept = find_kept(host.ledger, old->kept);
  if (!kept || !name_exists(kept->path))
    return fail(ErrorCode::kInvalid, "the restore cannot be undone, because " + swap.item.name +
                                         "@" + old->kept + " has been deleted");
  swap.returns = kept->path;
  // An undo deletes the kept copy, so all of that has to return.
  for (const auto& [path, replaced] : swap.pieces)
    if (!replaced && replaces(old->selection(), path) &&
        name_exists(kept->path + path.substr(swap.item.name.size())))
      return fail(ErrorCode::kInvalid,
                  "the restore cannot be undone, because another project uses " + path +
                      " now. The old data is in " + kept->path);
  if (const bool was_file = identity_of(kept->path).empty(); was_file != swap.file)
    return fail(ErrorCode::kInvalid, "the restore cannot be undone, because " + swap.item.text() +
                                         " was a " + (was_file ? "file" : "folder") +
                                         ". The old one is " + kept->path);
  if (old->compared_ns == 0) return false;
  struct stat list {};
  const std::string shared = notes_of(host, last->id).shared(swap);
  if (stat(shared.c_str(), &list) != 0) return errno_fault("read", shared);
  return list.st_size != 0;
}

/// From here on, every write to the item's files moves their ctime, also one to a mapped page.
Status begin_comparison(Swap& swap) {
  struct stat info {};
  const Fd stage = open_folder(AT_FDCWD, swap.stage);
  if (fstat(stage.get(), &info) != 0 || syncfs(stage.get()) != 0)
    return errno_fault("sync", swap.stage);
  swap.compared_ns = int64_t{info.st_ctim.tv_sec} * 1'000'000'000 + info.st_ctim.tv_nsec;
  return {};
}

Status add_replacement(LedgerState& state, const Replacement& one) {
  std::vector<Replacement>& all = state.replacements;
  if (all.size() >= kMaxReplacements) {
    const auto oldest = std::ranges::find(all, SwapPhase::kDone, &Replacement::phase);
    if (oldest == all.end())
      return fail(ErrorCode::kTooLarge, "a host can run " + std::to_string(kMaxReplacements) +
                                            " restores at a time. Wait for the others");
    all.erase(oldest);
  }
  all.push_back(one);
  return {};
}

// --- Replacing ---------------------------------------------------------------------------------

/// restic syncs nothing that it restores.
Status sync_staged(CopyHost& host, Replacement& one) {
  if (!one.boot.empty() && one.boot != host.boot)
    return fail(ErrorCode::kInvalid,
                "the host restarted before the restored files were on its disk. Restore again");
  for (const Swap& swap : one.swaps) {
    const Fd stage = open_folder(AT_FDCWD, swap.stage);
    if (!stage || (!one.boot.empty() && syncfs(stage.get()) != 0))
      return fail(ErrorCode::kInvalid, errno_fault("sync", swap.stage).value().message);
  }
  one.boot.clear();
  return enter_phase(host, one, SwapPhase::kStaged);
}

Status check_filled(const Swap& swap, bool has_losses) {
  const Fd tree = open_folder(AT_FDCWD, swap.tree());
  struct stat info {};
  const std::string& path = swap.undoes ? swap.at : swap.below;
  for (const auto& [piece, replaced] : swap.pieces)
    if (const std::string below = piece.substr(swap.item.name.size());
        replaced && !swap.undoes && name_exists(swap.place + below) &&
        !name_exists(swap.tree() + below))
      return fail(ErrorCode::kInvalid, "the snapshot lacks " + piece +
                                           ". Leave it as it is with `--keep " + piece + "`");
  if (swap.removes() ||
      (tree && (swap.file      ? bool(open_file_beneath(tree.get(), kSingleName))
                : path.empty() ? !swap.has_files || has_losses || has_entries(swap.tree())
                               : stat_beneath(tree.get(), path, info))))
    return {};
  return fail(ErrorCode::kInvalid, "the restored files of " + swap.item.text() +
                                       " are missing in " + swap.tree() + ". Restore again");
}

/// A restored definition describes the containers of no host, so each keeper has to create them.
Status disown_definition(const Swap& swap, const std::string& id) {
  const std::string path = swap.tree() + "/containers.json";
  if (!is_definition(swap.item) || !name_exists(path)) return {};
  const auto text = read_file(path);
  if (!text) return fail(text.error());
  auto definition = parse_object(*text);
  if (!definition)
    return fail(ErrorCode::kInvalid, "the snapshot's record of the containers is unreadable");
  (*definition)["author"] = "restore " + id;
  return replace_file(path, dump_sorted(*definition));
}

Status check_undisturbed(const CopyHost& host, const Swap& swap) {
  auto running = host.engine.running();
  if (!running) return fail(running.error());
  const Selection selection = selection_of(swap.item.name, swap.at, swap.pieces);
  for (Engine::Container& container : *running)
    for (auto* mounts : {&container.reads, &container.writes})
      std::erase_if(*mounts, [&](const StorageItem& mount) {
        const std::string path = path_within(mount.name, swap.place)
                                     ? swap.item.name + mount.name.substr(swap.place.size())
                                     : mount.name;
        // A mount of a folder above a piece is as one above an item.
        return !disturbs(
            selection, path,
            mounts == &container.writes && (swap.pieces.empty() || replaces(selection, path)));
      });
  return check_users(*running, swap.item, swap.place, Readers::kRefuse);
}

/// Chooses `swap.at`.
Status check_swappable(const CopyHost& host, const DataJob& job, Swap& swap) {
  if (Status settled = host.ledger.check_settled(swap.item); !settled) return settled;
  if (job.expectation(swap.item).primary &&
      host.ledger.find(swap.item).value_or(Copy{}).role != CopyRole::kPrimary)
    return fail(ErrorCode::kUnavailable, swap.item.text() + " is moving to another host");
  const auto place = place_of(host, swap.item);
  if (!place) return fail(place.error());
  if (*place != swap.place)
    return fail(ErrorCode::kInvalid,
                swap.item.text() + " now leads to " + *place + ". Restore again");
  const auto at = swap.find_at();
  if (!at) return fail(at.error());
  swap.at = *at;
  if (Status spared = spare_hosts_names(host.ledger, swap); !spared) return spared;
  const Status unused =
      !swap.at.empty() && swap.vacant() ? Status{} : check_undisturbed(host, swap);
  if (!unused) return fail(ErrorCode::kUnavailable, unused.error().message);
  // SQLite would apply it to the restored file.
  const Fd top = open_folder(AT_FDCWD, swap.place);
  for (const char* suffix : {"-wal", "-journal"})
    if (struct stat info{}; !swap.at.empty() && stat_beneath(top.get(), swap.at + suffix, info) &&
                            S_ISREG(info.st_mode) && info.st_size != 0)
      return fail(ErrorCode::kInvalid,
                  swap.item.name + "/" + swap.at + suffix +
                      " belongs to the present database. Restore their folder");
  return {};
}

/// SQLite would apply a present journal that is an item of its own to a restored database file.
Status check_journals(const Replacement& one) {
  for (const Swap& swap : one.swaps)
    for (const char* suffix : {"-wal", "-journal"}) {
      const StorageItem journal{swap.item.kind, swap.item.name + suffix};
      if (struct stat info{}; swap.file && std::ranges::count(one.items, journal) != 0 &&
                              std::ranges::count(one.swaps, journal, &Swap::item) == 0 &&
                              stat(journal.name.c_str(), &info) == 0 && info.st_size != 0)
        return fail(ErrorCode::kInvalid, journal.name + " belongs to the present database. Stop " +
                                             "its project and move both away, or add --into");
    }
  return {};
}

/// Data that is in its place already has been as readable as the restored data will be.
Status keep_private(const CopyHost& host, const Replacement& one) {
  std::vector<std::string> definitions;
  for (const Swap& swap : one.swaps)
    if (is_definition(swap.item)) definitions.push_back(swap.tree());
  CopyTops tops(host, std::move(definitions));
  for (const Swap& swap : one.swaps) {
    if (swap.undoes || !swap.below.empty()) continue;
    const bool is_there =
        is_rest(swap.item) ? host.ledger.find(swap.item).value_or(Copy{}).role == CopyRole::kPrimary
                           : has_entries(swap.place);
    if (const std::string why =
            is_there ? "" : tops.exposure(swap.item, swap.tree(), swap.file, swap.parents);
        !why.empty())
      return fail(ErrorCode::kInvalid, why + ", and restore again");
    tops.adjust(swap.item, swap.tree(), swap.file, swap.parents, !is_there);
    // A rest gives its permissions to its parent folder.
    if (is_there || !is_rest(swap.item) || !replaces(swap.selection(), swap.item.name)) continue;
    const Fd top = open_folder(AT_FDCWD, swap.tree());
    const auto left = close_ahead(swap.item.name, swap.parents, access_of(top.get()));
    if (!left.empty() && !shut_out_strangers(top.get(), left, true))
      return errno_fault("keep other users out of", swap.place);
  }
  return {};
}

/// Chooses `swap.aside`. Only a marker and an empty folder are not kept.
Status prepare_swap(CopyHost& host, Swap& swap, std::vector<KeptCopy>& kept) {
  const StorageItem& item = swap.item;
  const bool whole = swap.at.empty() && swap.pieces.empty();
  // The standby of a removed project may be all that is left of its data.
  if (const auto own = host.ledger.find(item);
      own && host.places.locate(item, *own) == host.places.standby(item, *own)) {
    if (!swap.at.empty() || !(whole || is_rest(item)))
      return fail(ErrorCode::kInvalid,
                  "this host has only a standby copy of " + item.text() + ". Restore all of it");
    host.points.outlive(item, host.trackers);
    if (Status moved = host.places.set_aside(item, Places::Why::kReplaced); !moved) return moved;
  }
  if (item.kind == StorageItem::Kind::kVolume)
    if (const auto made = host.engine.create(item.name, swap.labels); !made)
      return fail(made.error());
  swap.aside = swap.vacant() ? "" : swap.stage + "/old";
  swap.kept.clear();
  const auto size = whole ? measure(swap.place) : fail("it is measured once it is kept");
  if (!whole                ? !swap.aside.empty()
      : size && swap.inside ? size->names != 0
                            : has_entries(swap.place)) {
    swap.kept =
        std::string(whole && swap.compared_ns == 0 ? kReplacedCopyPrefix : kReplacedFilesPrefix) +
        random_id();
    KeptCopy& old = kept.emplace_back(host.places.new_kept(item, swap.place, swap.kept));
    if (swap.inside) old.path = parent_of(swap.stage) + "/kept-" + old.id;
    if (size) old.bytes = size->allocated;
    swap.aside = old.path;
  }
  return swap.prepare();
}

/// Each copy begins a branch, with a rank that no failover reaches.
void outrank_old_data(const CopyHost& host, const Replacement& one, CopyRank highest,
                      Copies& copies) {
  for (const StorageItem& item : one.items)
    if (const auto own = copies.find(item); own != copies.end()) {
      highest.decisions = std::max(highest.decisions, own->second.rank.decisions);
      highest.generation = std::max(highest.generation, own->second.rank.generation);
    }
  Rng rng(random_number());
  for (const StorageItem& item : one.items) {
    const auto own = copies.find(item);
    if (own == copies.end()) continue;
    Copy& copy = own->second;
    const auto swap = std::ranges::find_if(one.swaps, [&](const Swap& some) {
      return some.item == item || (!is_rest(some.item) && path_within(copy.path, some.place));
    });
    if (swap != one.swaps.end()) {
      if (swap->item == item) copy.path = swap->place, copy.file = swap->file;
      copy.root = copy.file ? kSingleName : identity_of(copy.path);
      copy.above = identity_of(parent_of(copy.path));
    } else if (copy.role != CopyRole::kPrimary) {
      continue;
    }
    note_restore(copy, highest, rng);
    copy.boot = host.boot;
  }
}

Status swap_all(CopyHost& host, const DataJob& job, Replacement one) {
  one.items = job.items;
  for (const Swap& swap : one.swaps)
    if (std::ranges::count(one.items, swap.item) == 0)
      return fail(ErrorCode::kInvalid, swap.item.text() + " is staged, and was not named");
  const ItemLocks::Hold hold = host.locks.hold(one.items, nullptr);
  if (Status finished = finish_journals(host, one.items); !finished) return finished;
  for (const Swap& swap : one.swaps)
    if (Status back = unshelter(parent_of(host.places.folder()), swap.item); !back) return back;
  for (Swap& swap : one.swaps)
    if (Status possible = check_swappable(host, job, swap); !possible) return possible;
  if (Status whole = check_journals(one); !whole) return whole;
  const RestoreNotes notes = notes_of(host, one.id);
  if (Status linked = link_stages(notes, one, notes_of(host, one.undoes)); !linked) return linked;
  for (const Swap& swap : one.swaps) {
    if (Status filled = check_filled(swap, name_exists(notes.lost(swap))); !filled) return filled;
    if (Status marked = disown_definition(swap, one.id); !marked) return marked;
  }
  if (Status hidden = keep_private(host, one); !hidden) return hidden;
  std::vector<KeptCopy> kept;
  for (Swap& swap : one.swaps)
    if (Status ready = prepare_swap(host, swap, kept); !ready) return ready;

  Status done = enter_phase(host, one, SwapPhase::kClearing);
  if (done) done = each_swap(one, &Swap::clear);
  if (done) done = enter_phase(host, one, SwapPhase::kFilling);
  if (done) done = each_swap(one, &Swap::fill);
  if (done)
    done = host.ledger.change([&](LedgerState& state) {
      // To the standbys, a path in an item is a write like any other.
      if (std::ranges::all_of(one.swaps, &std::string::empty, &Swap::at))
        outrank_old_data(host, one, job.highest, state.copies);
      state.kept.insert(state.kept.end(), kept.begin(), kept.end());
      std::ranges::transform(kept, std::back_inserter(one.kept), &KeptCopy::id);
      one.phase = SwapPhase::kDone;
      return put_replacement(state, one), Status{};
    });
  if (Status undone = done ? Status{} : undo_swaps(host, one.id); !undone) return undone;
  return done;
}

/// Deletes the notes of the replacements that can no longer be undone.
void remove_old_notes(const CopyHost& host) {
  const Fd all = open_folder(AT_FDCWD, host.places.folder());
  (void)each_name(all.get(), [&](std::string_view name) {
    if (!name.starts_with(RestoreNotes::kPrefix)) return Status{};
    const auto one = find_replacement(host, std::string(name.substr(RestoreNotes::kPrefix.size())));
    return one && (one->phase != SwapPhase::kDone || !one->project.empty())
               ? Status{}
               : remove_tree(all.get(), std::string(name));
  });
}

/// After the swap. No service may start before this, since kept copies share files with the items.
Status finish_replacement(CopyHost& host, const Replacement& one) {
  if (Status apart = separate_all_kept(notes_of(host, one.id), one); !apart) return apart;
  for (const KeptCopy& kept : host.ledger.state().kept)
    if (std::ranges::count(one.swaps, kept.path, &Swap::returns) != 0)
      if (Status removed = remove_kept(host, kept); !removed) return removed;
  if (!each_swap(one, &Swap::remove_stage)) return {};  // the data is in place all the same
  std::map<std::string, int64_t> sizes;
  for (const Swap& swap : one.swaps)
    if (swap.kept.starts_with(kReplacedFilesPrefix))
      sizes[swap.kept] = measure(swap.aside).value_or(TreeSize{}).allocated;
  (void)host.ledger.change([&](LedgerState& state) {
    for (KeptCopy& kept : state.kept)
      if (sizes.contains(kept.id)) kept.bytes = sizes.at(kept.id);
    for (Replacement& other : state.replacements)
      if (other.phase == SwapPhase::kDone && other.project == one.project)
        other.project.clear(), other.replaced.clear();
    put_replacement(state, {.id = one.id,
                            .phase = SwapPhase::kDone,
                            .kept = one.kept,
                            .project = one.project,
                            .replaced = one.swaps});
    return Status{};
  });
  remove_old_notes(host);
  return {};
}

Result<Staging> create_stages(CopyHost& host, const DataJob& job) {
  constexpr int64_t kListedBytes = 1024;  // for each name, in both of restic's lists
  constexpr int64_t kSmallLists = int64_t{16} << 20;
  // An agent that has lost its state never comes back for its stage.
  const auto named = [&](const Swap& swap) {
    return std::ranges::count(job.trees, swap.item, &DataTree::item) != 0;
  };
  for (const Replacement& other : host.ledger.state().replacements)
    if (other.phase != SwapPhase::kDone && std::ranges::any_of(other.swaps, named))
      if (Status removed = unstage_replacement(host, other.id); !removed)
        return fail(ErrorCode::kUnavailable, removed.error().message);
  const ItemLocks::Hold hold = hold_replacement(host, job.name);
  if (Status removed = remove_staged(host, job.name); !removed) return fail(removed.error());

  const RestoreNotes notes = notes_of(host, job.name);
  Replacement one{
      .id = job.name, .boot = host.boot, .project = job.stage.project, .undoes = job.stage.undoes};
  Staging out{job.trees, notes.folder};
  Room room;
  int64_t lists = 0;
  for (DataTree& tree : out.trees) {
    auto swap = plan_swap(host, job, tree);
    if (!swap) return fail(swap.error());
    for (const Swap& other : one.swaps)
      if ((path_within(swap->place, other.place) && !is_rest(other.item)) ||
          (path_within(other.place, swap->place) && !is_rest(swap->item)))
        return fail(ErrorCode::kInvalid, tree.item.text() + " and " + other.item.text() +
                                             " overlap on this host. Restore into a folder");
    const auto downloads = one.undoes.empty() ? true : plan_undo(host, job.stage, *swap);
    if (!downloads) return fail(downloads.error());
    if (const auto at = swap->find_at(); !at) return fail(at.error());
    tree.path = *downloads ? swap->download() : "";
    tree.present = *downloads && may_reuse(*swap, tree.bytes) ? swap->place : "";
    if (!tree.present.empty()) lists += tree.files * kListedBytes;
    if (*downloads && tree.present.empty() && tree.is_whole())
      if (Status added =
              room.add(swap->inside ? swap->place : parent_of(swap->stage), tree.bytes, tree.files);
          !added)
        return fail(added.error());
    one.swaps.push_back(*swap);
  }
  Status done = lists > kSmallLists ? room.add(host.places.folder(), lists, 0) : Status{};
  if (done) done = room.check("the restored data");
  if (done)
    done = host.ledger.change([&](LedgerState& state) { return add_replacement(state, one); });
  if (const auto made = done ? private_folder(notes.folder) : fail(done.error()); !made)
    return fail(made.error());
  done = replace_file(notes.note, job.stage.note);
  for (size_t i = 0; i < one.swaps.size() && done; ++i) {
    Swap& swap = one.swaps[i];
    const DataTree& tree = out.trees[i];
    if (const auto above = swap.inside ? private_folder(parent_of(swap.stage)) : Fd(); !above)
      return fail(above.error());
    if (mkdir(swap.stage.c_str(), 0700) != 0 ||
        (!tree.path.empty() && mkdir(tree.path.c_str(), 0755) != 0))
      return errno_fault("create", swap.stage);
    if (!tree.present.empty()) done = begin_comparison(swap);
  }
  if (done) done = enter_phase(host, one, SwapPhase::kStaged);
  if (!done) return fail(done.error());
  return out;
}

/// kReuse and kReview.
Result<Staging> tend_stages(CopyHost& host, const DataJob& job) {
  const ItemLocks::Hold hold = hold_replacement(host, job.name);
  const RestoreNotes notes = notes_of(host, job.name);
  const auto one = find_replacement(host, job.name);
  const bool reuses = job.stage.step == StageOrder::Step::kReuse;
  Staging out{job.trees, notes.folder};
  if (!one || one->phase != SwapPhase::kStaged || (!one->boot.empty() && one->boot != host.boot) ||
      !std::ranges::equal(one->swaps, job.trees, {}, &Swap::item, &DataTree::item)) {
    if (reuses || job.stage.filled)
      return fail(ErrorCode::kNotFound, "the restored files were discarded. Restore again");
    return out;  // the replacement knows what to do about that
  }
  out.adds = true;
  for (size_t i = 0; i < out.trees.size(); ++i) {
    Swap swap = one->swaps[i];
    out.trees[i].path = name_exists(swap.download()) ? swap.download() : "";
    swap.at = swap.find_at().value_or("");
    out.adds = out.adds && !swap.undoes && !swap.at.empty() && swap.vacant();
  }
  if (reuses) {
    const Status placed = place_holders(notes, *one, job.trees);
    return placed ? Result<Staging>(out) : fail(placed.error());
  }
  const auto refill = review_stages(notes, *one, job.stage);
  if (!refill) return fail(refill.error());
  out.refill = *refill;
  return out;
}

}  // namespace

ItemLocks::Hold hold_replacement(CopyHost& host, const std::string& id) {
  return host.locks.hold({{StorageItem::Kind::kPath, host.places.folder() + "/restore-" + id}},
                         nullptr);
}

std::optional<Replacement> find_replacement(const CopyHost& host, const std::string& id) {
  for (const Replacement& one : host.ledger.state().replacements)
    if (one.id == id) return one;
  return std::nullopt;
}

Result<Staging> stage_replacement(CopyHost& host, const DataJob& job) {
  if (job.stage.step == StageOrder::Step::kCreate) return create_stages(host, job);
  if (job.stage.step != StageOrder::Step::kRecall) return tend_stages(host, job);
  const auto last = last_replacement(host, job.stage.project);
  const auto note = last ? read_file(notes_of(host, last->id).note) : fail(last.error());
  if (!note) return fail(note.error());
  return Staging{.note = *note};
}

Result<std::vector<KeptCopy>> replace_items(CopyHost& host, const DataJob& job) {
  const ItemLocks::Hold hold = hold_replacement(host, job.name);
  if (Status undone = undo_swaps(host, job.name); !undone) return fail(undone.error());
  auto one = find_replacement(host, job.name);
  if (!one || one->phase == SwapPhase::kAbandoned)
    return fail(ErrorCode::kNotFound, "the restored files were discarded. Restore again");
  const bool swaps = one->phase != SwapPhase::kDone;
  if (swaps) {
    if (Status synced = sync_staged(host, *one); !synced) return fail(synced.error());
    if (!job.refusal.message.empty()) return fail(job.refusal);
    if (Status swapped = swap_all(host, job, *one); !swapped) return fail(swapped.error());
    one = find_replacement(host, job.name).value_or(*one);
  }
  if (swaps || !one->swaps.empty())
    if (const Status finished = finish_replacement(host, *one); !finished)
      return fail(ErrorCode::kUnavailable,
                  "the restored data is in place, but " + finished.error().message);
  std::vector<KeptCopy> kept;
  for (const std::string& id : one->kept)
    if (const auto found = find_kept(host.ledger, id)) kept.push_back(*found);
  return kept;
}

Status unstage_replacement(CopyHost& host, const std::string& id) {
  host.points.session_for(id)->stop();
  const ItemLocks::Hold hold = hold_replacement(host, id);
  return remove_staged(host, id);
}

void remove_useless_stages(CopyHost& host) {
  const auto elsewhere = [&](const Swap& swap) {
    return !host.links.source_of(swap.item).from.none();
  };
  for (const Replacement& listed : host.ledger.state().replacements) {
    const ItemLocks::Hold hold = hold_replacement(host, listed.id);
    const auto one = find_replacement(host, listed.id);
    if (one &&
        (one->phase == SwapPhase::kAbandoned || (!one->boot.empty() && one->boot != host.boot) ||
         std::ranges::any_of(one->swaps, elsewhere)))
      (void)remove_staged(host, one->id);
  }
}

void undo_interrupted_replacements(CopyHost& host) {
  for (const Replacement& one : host.ledger.state().replacements) (void)undo_swaps(host, one.id);
}

}  // namespace kith::copier
