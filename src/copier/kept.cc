#include "copier/kept.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "copier/kept_tree.h"
#include "copier/receive/standby.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/journal.h"
#include "copier/tree/keeper.h"
#include "io/loop.h"
#include "state/damaged_copy.h"

namespace kith::copier {
namespace {

void put_kept(LedgerState& state, const KeptCopy& kept) {
  const auto at = std::ranges::find(state.kept, kept.id, &KeptCopy::id);
  (at == state.kept.end() ? state.kept.emplace_back() : *at) = kept;
}

/// A file is saved only in the newest kept copy that has it. Before that one goes, the one before
/// it takes the files that are on its own list too.
Status pass_files_back(CopyHost& host, const KeptCopy& from) {
  std::optional<KeptCopy> heir;
  for (const KeptCopy& one : host.ledger.state().kept) {
    if (one.id == from.id) break;
    if (one.item == from.item && one.form == KeptCopy::Form::kDifferences && !is_damaged(one))
      heir = one;
  }
  if (!heir) return {};
  const auto list = Journal::open(list_path(host.places, *heir));
  const auto source = open_root(from.path);
  const auto target = open_root(heir->path);
  if (!list || !source || !target) return {};
  int64_t bytes = 0;
  OpCallback each([&](const Op& op) {
    const Fd file = open_file_beneath(source->get(), op.path);
    struct stat info {};
    if (op.entry.kind != Entry::Kind::kFile || !file || fstat(file.get(), &info) != 0 ||
        std::cmp_not_equal(info.st_size, op.entry.size) ||
        open_file_beneath(target->get(), op.path))
      return Status{};
    bytes += data_bytes(info);
    return link_file(file.get(), target->get(), op.path);
  });
  if (Status linked = list->read(each); !linked) return linked;
  return host.ledger.change(
      [&](LedgerState& state) {
        for (KeptCopy& one : state.kept)
          if (one.id == heir->id) one.bytes += bytes;
        return Status{};
      },
      Ledger::Write::kIfPossible);
}

}  // namespace

std::optional<KeptCopy> find_kept(const Ledger& ledger, const std::string& id) {
  return ledger.ask([&](const LedgerState& state) {
    const auto at = std::ranges::find(state.kept, id, &KeptCopy::id);
    return at == state.kept.end() ? std::nullopt : std::optional(*at);
  });
}

std::optional<KeptCopy> kept_in_completion(const Ledger& ledger, const StorageItem& item) {
  return ledger.ask([&](const LedgerState& state) {
    std::optional<KeptCopy> newest;
    for (const KeptCopy& kept : state.kept)
      if (kept.item == item && is_incomplete(kept)) newest = kept;
    return newest;
  });
}

bool is_damaged(const KeptCopy& kept) {
  return kept.id.starts_with(kDamagedCopyPrefix);
}

std::string list_path(const Places& places, const KeptCopy& kept) {
  return places.folder() + "/list-" + kept.id;
}

Status write_list(const Places& places, const KeptCopy& kept, Manifest& manifest) {
  JournalWriter list(list_path(places, kept));
  if (Status written = manifest.describe(0, list, false); !written) return written;
  return list.commit(std::to_string(manifest.seed()));
}

Status land_kept(CopyHost& host, const KeptCopy& kept) {
  const auto before = find_kept(host.ledger, kept.id);
  if (!before) return {};
  const bool rewinds = before->form == KeptCopy::Form::kWhole;
  const std::string identity = identity_of(kept.path);
  if (rewinds && identity.empty())
    return fail(ErrorCode::kNotFound, kept.path + " was removed there");
  if (Status noted = host.ledger.change([&](LedgerState& state) {
        if (rewinds) state.copies.at(kept.item).root = identity;
        const auto now = std::ranges::find(state.kept, kept.id, &KeptCopy::id);
        KeptCopy next = kept;
        // Its completion has gone on since the round began.
        if (!rewinds && now != state.kept.end())
          std::tie(next.seed, next.completing, next.needs_room, next.bytes) = std::tuple(
              now->seed, now->completing, now->needs_room, std::max(now->bytes, kept.bytes));
        return put_kept(state, next), Status{};
      });
      !noted)
    return noted;
  const Copy copy = *host.ledger.find(kept.item);
  if (identity == copy.root) {
    const auto old = open_root(kept.path);
    if (Status alone = old ? lock_standby(old->get()) : fail(old.error()); !alone) return alone;
    if (Status moved = move_folder(kept.path, host.places.standby(kept.item, copy)); !moved)
      return moved;
  }
  if (is_damaged(kept) && kept.files == 0) {
    (void)Journal::remove(list_path(host.places, kept));
    return host.ledger.change(
        [&](LedgerState& state) { return std::erase(state.kept, kept), Status{}; });
  }
  const auto folder = private_folder(kept.path);
  if (!folder) return fail(folder.error());
  const auto saved = open_tree(host.places.stage(kept.item, copy) + "/" + kStagedKept);
  if (!saved) return saved.error().code == ErrorCode::kNotFound ? Status{} : fail(saved.error());
  return Finder(*saved).walk([&](const std::string& path, const Name& name) {
    // What was kept first is the old tree's.
    const Fd above = open_beneath(folder->get(), split_path(path).first);
    const bool vacant = (!above || !open_file(above.get(), name.name)) && errno == ENOENT;
    return S_ISREG(name.info.st_mode) && vacant
               ? move_file(name.parent, name.name, folder->get(), path)
               : Status{};
  });
}

Status remove_kept(CopyHost& host, const KeptCopy& kept) {
  if (Status passed = kept.earlier() ? pass_files_back(host, kept) : Status{}; !passed)
    return passed;
  if (Status left = leave_files_to_kept(host, kept.item, kept.path); !left) return left;
  if (Status removed = remove_set_aside(kept.path); !removed) return removed;
  if (Status removed = Journal::remove(list_path(host.places, kept)); !removed) return removed;
  return host.ledger.change([&](LedgerState& state) {
    return std::erase_if(state.kept, [&](const KeptCopy& one) { return one.id == kept.id; }),
           Status{};
  });
}

void drop_manifests(CopyHost& host, const StorageItem& item) {
  const auto is_known = [&](const LedgerState& state) {
    return state.copies.contains(item) ||
           std::ranges::count(state.kept, item, &KeptCopy::item) != 0;
  };
  if (!host.ledger.ask(is_known)) host.trackers.remove(item);
}

Status discard_kept(CopyHost& host, const KeptCopy& kept) {
  // Rounds go on while the files are deleted, so they must stop using them first.
  if (kept.seed != 0) {
    const ItemLocks::Hold hold = host.locks.hold({kept.item}, nullptr);
    // A journal that has no room may need just this space.
    if (Status finished = finish_journals(host, {kept.item});
        !finished && kept.form == KeptCopy::Form::kWhole)
      return finished;
    const auto disown = [&](LedgerState& state) {
      for (KeptCopy& one : state.kept)
        if (one.id == kept.id) one.seed = 0, one.completing = false;
      return Status{};
    };
    (void)host.ledger.change(disown, Ledger::Write::kIfPossible);
  }
  await_completion_end(kept);
  if (Status removed = remove_kept(host, kept); !removed) return removed;
  drop_manifests(host, kept.item);
  if (!host.ledger.find(kept.item)) host.places.remove_marker(kept.item);
  return {};
}

Status keep_good_file(CopyHost& host, const StorageItem& item, const Op& order, int file) {
  const std::string& path = order.path;
  // The standby is about to remove it, so a link is enough.
  const bool removed = order.offset == static_cast<uint64_t>(KeepCause::kMissing);
  struct stat info {};
  if (fstat(file, &info) != 0) return errno_fault("examine", "/" + path);
  KeptCopy kept =
      host.places.new_kept(item, host.ledger.find(item).value_or(Copy{}).path, random_id());
  kept.form = KeptCopy::Form::kGoodFiles;
  kept.bytes = 0;
  kept.diverged = order.length != 0;
  for (const KeptCopy& earlier : host.ledger.state().kept) {
    if (earlier.item != item || earlier.form != kept.form) continue;
    struct stat saved {};
    if (lstat((earlier.path + "/" + path).c_str(), &saved) != 0) {
      if (errno == ENOENT && earlier.diverged == kept.diverged) kept = earlier;
    } else if (saved.st_size == info.st_size && saved.st_mtim.tv_sec == info.st_mtim.tv_sec &&
               saved.st_mtim.tv_nsec == info.st_mtim.tv_nsec) {
      return {};
    }
  }
  if (!removed && data_bytes(info) > usable_bytes(file))
    return at_path(path, fail(ErrorCode::kTooLarge,
                              "it seems damaged on the primary, and the standby's disk is too full "
                              "to keep the good version. Free some space there"));
  count_file(kept, path);
  kept.bytes += data_bytes(info);
  if (Status noted =
          host.ledger.change([&](LedgerState& state) { return put_kept(state, kept), Status{}; });
      !noted)
    return noted;
  const auto folder = private_folder(kept.path);
  if (!folder) return fail(folder.error());
  if (Status saved = at_path(path, (removed ? link_file : copy_file)(file, folder->get(), path));
      !saved)
    return saved;
  return (removed ? fsync(file) : syncfs(folder->get())) == 0 ? Status{}
                                                              : errno_fault("sync", kept.path);
}

}  // namespace kith::copier
