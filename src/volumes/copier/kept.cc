#include "volumes/copier/kept.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "io/loop.h"
#include "state/damaged_copy.h"
#include "volumes/copier/receive/standby.h"
#include "volumes/tree/file_moves.h"
#include "volumes/tree/file_reader.h"
#include "volumes/tree/journal.h"
#include "volumes/tree/keeper.h"

namespace kith::volumes {
namespace {

void put_kept(LedgerState& state, const KeptCopy& kept) {
  const auto at = std::ranges::find(state.kept, kept.id, &KeptCopy::id);
  (at == state.kept.end() ? state.kept.emplace_back() : *at) = kept;
}

/// Finds the files of a list by their content.
class Rebuilder {
 public:
  Rebuilder(uint64_t seed, int into)
      : into_(into), hashes_(seed), wanted_(seed), applier_({into}) {}

  Status note(const Op& op) {
    const bool last =
        op.entry.kind == Entry::Kind::kFolder || op.entry.kind == Entry::Kind::kHardLink;
    if (!last && (op.entry.kind != Entry::Kind::kFile || op.entry.size == 0))
      return applier_.put(op);
    wanted_.put(op.path,
                {op.entry,
                 {last ? 0 : key_of(op.entry.content)},
                 last ? Trust::kConfirmed : Trust::kUnread,
                 last},
                std::nullopt);
    sizes_.insert(op.entry.size);
    return wanted_.health();
  }

  Status search(const Root& root) {
    return Finder(root).walk([&](const std::string&, const Name& name) -> Status {
      if (!S_ISREG(name.info.st_mode) || !sizes_.contains(static_cast<uint64_t>(name.info.st_size)))
        return {};
      const Fd file = open_file(name.parent, name.name);
      for (const auto& [path, known] : wanted_.with_inode(key_of(content_of(file)))) {
        if (usable_bytes(into_) < data_bytes(name.info))
          return fail(
              "an export needs room for a temporary copy in Docker's data folder. Free some space");
        if (Status copied = copy_file(file.get(), into_, path); !copied) return copied;
        // The source may be in use.
        const bool right = content_of(open_file_beneath(into_, path)) == known.entry.content;
        if (Status set =
                applier_.put({right ? Op::Kind::kPut : Op::Kind::kRemove, 0, path, known.entry});
            !set)
          return set;
        if (right) wanted_.erase_one(path, known);
      }
      return wanted_.health();
    });
  }

  [[nodiscard]] bool complete() { return !wanted_.next_with(Trust::kUnread, {}); }

  Result<KeptCopy> finish() {
    KeptCopy missing;
    while (const auto row = wanted_.next_with(Trust::kUnread, {})) {
      count_file(missing, row->path);
      wanted_.erase_one(row->path, row->known);
      for (const std::string& link : wanted_.links_to(row->path))
        wanted_.set_trust(link, Trust::kUnread);
    }
    if (Status sent = wanted_.send_pending(0, applier_); !sent) return fail(sent.error());
    if (Status synced = applier_.sync(); !synced) return fail(synced.error());
    return missing;
  }

 private:
  /// The manifest's index of inodes finds the files with that content.
  static uint64_t key_of(const Hash128& content) { return content.low; }

  Hash128 content_of(const Fd& file) {
    struct stat info {};
    if (fstat(file.get(), &info) != 0) return {};
    FileToSend read{file.get(),
                    may_skip_holes(file.get(), info),
                    {.entry = {.size = static_cast<uint64_t>(info.st_size)}}};
    OpCallback unheard;
    return send_file(read, hashes_, unheard).value_or(Hash128{});
  }

  int into_;
  Manifest hashes_;
  Manifest wanted_;
  Applier applier_;
  std::set<uint64_t> sizes_;
};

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
  for (const KeptCopy& kept : ledger.state().kept)
    if (kept.id == id) return kept;
  return std::nullopt;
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
        return put_kept(state, kept), Status{};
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
  if (Status removed = remove_set_aside(kept.path); !removed) return removed;
  if (Status removed = Journal::remove(list_path(host.places, kept)); !removed) return removed;
  return host.ledger.change([&](LedgerState& state) {
    return std::erase_if(state.kept, [&](const KeptCopy& one) { return one.id == kept.id; }),
           Status{};
  });
}

void drop_manifests(CopyHost& host, const StorageItem& item) {
  if (!host.ledger.find(item) &&
      std::ranges::count(host.ledger.state().kept, item, &KeptCopy::item) == 0)
    host.trackers.remove(item);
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
        if (one.id == kept.id) one.seed = 0;
      return Status{};
    };
    (void)host.ledger.change(disown, Ledger::Write::kIfPossible);
  }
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

Result<KeptCopy> rebuild_kept(const Places& places, const KeptCopy& kept,
                              const std::vector<std::string>& sources, int into) {
  const auto list = Journal::open(list_path(places, kept));
  if (!list)
    return fail(list.error().message + ". `kith volume export " + kept.path +
                "` exports the files that differed");
  Rebuilder rebuilder(std::strtoull(list->record().c_str(), nullptr, 10), into);
  OpCallback entries([&](const Op& op) { return rebuilder.note(op); });
  if (Status read = list->read(entries); !read) return fail(read.error());
  for (const std::string& source : sources)
    if (const auto root = rebuilder.complete() ? fail("it is not needed") : open_tree(source))
      if (Status searched = rebuilder.search(*root); !searched) return fail(searched.error());
  return rebuilder.finish();
}

}  // namespace kith::volumes
