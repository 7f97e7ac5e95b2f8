#include "copier/receive/read_only.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "base/hash.h"
#include "base/shell_word.h"
#include "copier/kept.h"
#include "copier/parents.h"
#include "copier/privacy.h"
#include "copier/receive/standby.h"
#include "copier/tree/capturer.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/file_reader.h"
#include "copier/tree/metadata.h"
#include "io/standby_marker.h"

namespace kith::copier {
namespace {

/// A round that fails this often on an unchanged tree must not hold up the other items.
constexpr int kMaxDisputes = 3;

/// Makes the record the last capture that it shares with `source`, as a point of the source's
/// newest branch. No later fork stays in its history, so no copy with later writes passes for an
/// ancestor.
void go_to_shared_capture(Copy& own, const Lineage& source) {
  const auto at = std::ranges::find(source.branches, own.lineage.branch(), &Branch::id);
  uint64_t sequence = own.lineage.sequence;
  if (!own.lineage.ancestor_of(source)) {
    const bool forked = own.lineage.seed == source.seed && at != source.branches.end() &&
                        at != source.branches.begin();
    sequence = forked ? std::prev(at)->fork : 0;
    own.digest = forked ? std::prev(at)->digest : Hash128{};
  }
  own.lineage = {source.seed, source.branches, sequence};
  for (Branch& branch : own.lineage.branches)
    if (branch.fork > sequence) branch = {branch.id, sequence, own.digest};
}

/// Visits the name, if it exists, and all below it.
Status walk_from(const Root& root, const std::string& top, const Finder::Visit& visit) {
  Finder finder(root);
  const Finder::Visit descend = [&](const std::string& path, const Name& name) -> Status {
    if (Status seen = visit(path, name); !seen || !S_ISDIR(name.info.st_mode)) return seen;
    const Fd inner = open_folder(name.parent, name.name);
    if (!inner) return vanished() ? Status{} : errno_fault("open", "/" + path);
    return finder.list(inner.get(), path, descend);
  };
  const auto name = finder.find(top);
  if (!name) return fail(name.error());
  return *name ? descend(top, **name) : Status{};
}

/// Without the ctime, which the links of a kept copy move.
Hash128 trace_of(const std::string& path, const struct stat& info) {
  uint64_t state = info.st_ino;
  for (const int64_t part : {int64_t{info.st_size}, int64_t{info.st_mtim.tv_sec},
                             int64_t{info.st_mtim.tv_nsec}, int64_t{info.st_mode}})
    state = hash_combine(state, static_cast<uint64_t>(part));
  return hash_of(as_bytes(path), state);
}

Status changed_on_both(const std::string& path) {
  return at_path(path, fail(ErrorCode::kConflict, "it was changed on both hosts"));
}

bool not_before(const timespec& time, const timespec& other) {
  return std::pair(time.tv_sec, time.tv_nsec) >= std::pair(other.tv_sec, other.tv_nsec);
}

Status keep_later_writes_of(CopyHost& host, const Journal& journal, const Message& commit,
                            size_t index) {
  const StorageItem& item = commit.items[index];
  const Copy copy = *host.ledger.find(item);
  const std::string stage = host.places.stage(item, copy);
  const auto roots = open_copies(host, {item});
  if (!roots) return fail(roots.error());
  struct stat committed {};
  if (const std::string file = journal_path(host, commit.items);
      stat(file.c_str(), &committed) != 0)
    return errno_fault("examine", file);
  // Each attempt at this journal adds to the same kept copy.
  const std::string id = to_hex(packed({hash_of(as_bytes(item.name), commit.round)})).substr(0, 8);
  const auto save = [&](const std::string& path, const Name& name) -> Status {
    if (!S_ISREG(name.info.st_mode) || !not_before(name.info.st_mtim, committed.st_mtim) ||
        !not_before(name.info.st_ctim, committed.st_mtim))
      return {};
    auto kept = find_kept(host.ledger, id);
    if (!kept) {
      kept.emplace(host.places.new_kept(item, copy.path, id)).diverged = true;
      if (Status noted = host.ledger.change(
              [&](LedgerState& state) { return state.kept.push_back(*kept), Status{}; });
          !noted)
        return noted;
    }
    const auto into = private_folder(kept->path);
    if (!into) return fail(into.error());
    if (open_file_beneath(into->get(), path)) return {};
    const Status saved = copy_file(open_file(name.parent, name.name).get(), into->get(), path);
    return !saved || syncfs(into->get()) == 0 ? saved : errno_fault("sync", kept->path);
  };
  if (copy.file) {
    const auto made = private_folder(stage);
    return made ? walk_from(roots->front(), "", save) : fail(made.error());
  }
  OpCallback each([&](const Op& op) -> Status {
    if (op.item != index) return {};
    if (op.kind == Op::Kind::kRemove || op.kind == Op::Kind::kMove ||
        (op.has_entry() && op.entry.kind != Entry::Kind::kFolder))
      return walk_from(roots->front(), op.path, save);
    if (op.kind != Op::Kind::kPlace) return {};
    const auto staged = open_tree(stage + "/" + std::to_string(op.offset));
    if (!staged) return {};
    return Finder(*staged).walk([&](const std::string& path, const Name& name) {
      return S_ISDIR(name.info.st_mode) ? Status{} : walk_from(roots->front(), path, save);
    });
  });
  return journal.read(each);
}

std::string forget_command(const StorageItem& item, const std::string& own_name) {
  return "`kith volume rm --force --node " + own_name + " " + shell_word(item.name) + "`";
}

}  // namespace

Status close_in_place(CopyHost& host, const CopyJob& job) {
  if (job.at_own_path.empty()) return {};
  const bool yields = job.kind == CopyJob::Kind::kRetire || job.kind == CopyJob::Kind::kSetAside;
  return host.ledger.change([&](LedgerState& state) {
    for (const StorageItem& item : job.at_own_path) {
      const auto at = state.copies.find(item);
      if (at == state.copies.end() || std::ranges::count(job.items, item) == 0) continue;
      Copy& copy = at->second;
      if (yields && copy.role == CopyRole::kPrimary)
        copy.role = CopyRole::kClosed, copy.round = copy.lineage.branch();
      if (copy.role == CopyRole::kClosed) copy.at_own_path = true;
    }
    return Status{};
  });
}

std::optional<Copy> record_in_place(const CopyHost& host, const StorageItem& item,
                                    const std::string& path) {
  const auto own = host.ledger.find(item);
  if (own && own->at_own_path) return own;
  if (is_volume(item) || std::ranges::count(host.links.source_of(item).at_own_path, item) == 0)
    return std::nullopt;
  if (own)
    return own->role != CopyRole::kStandby || host.places.locate(item, *own) == path ? own
                                                                                     : std::nullopt;
  const auto root = has_entries(path) && !holds_only_standbys(path)
                        ? host.places.open(item, path, {.path = path})
                        : gone(item);
  const auto is_folder = [](const std::string&, const Name& name) -> Status {
    return S_ISDIR(name.info.st_mode) ? Status{} : fail("it has a file");
  };
  if (!root || (is_rest(item) && Finder(*root).walk(is_folder))) return std::nullopt;
  const bool file = !root->only.empty();
  const std::string point = mount_above(path + "/");
  const std::string mount = point.empty() ? "/" : point;
  return Copy{.file = file,
              .root = file ? kSingleName : identity_of(path),
              .path = path,
              .above = identity_of(parent_of(path)),
              .mount = mount,
              .disk = identity_of(mount)};
}

bool is_missing(const CopyHost& host, const StorageItem& item, const Copy& copy) {
  return copy.at_own_path && copy.role != CopyRole::kPrimary &&
         host.places.locate(item, copy).empty();
}

std::optional<Copy> record_if_missing(const CopyHost& host, const StorageItem& item) {
  auto own = host.ledger.find(item);
  if (!own || !host.places.locate(item, *own).empty()) return std::nullopt;
  // A copy that was still withdrawn returns to its place when its disk does.
  const bool returns = !is_volume(item) && own->role == CopyRole::kStandby && own->whole() &&
                       identity_of(host.places.above(item, own->path)) != own->above &&
                       std::ranges::count(host.links.source_of(item).at_own_path, item) != 0;
  if (!own->at_own_path && !returns) return std::nullopt;
  return own;
}

std::string missing_text(const StorageItem& item, const Copy& copy, const std::string& own_name) {
  const std::string forget = forget_command(item, own_name);
  if (!copy.disk.empty() && identity_of(copy.mount) != copy.disk)
    return item.name + " is missing, because its disk is not mounted at " + copy.mount +
           ". Mount it. If that disk is lost, mount another and then run " + forget;
  return item.name +
         (copy.disk.empty() ? " was removed there, or its disk is not mounted"
                            : " was removed there") +
         ". Put it back, or have it copied there again with " + forget;
}

Result<InPlace> stand_by_in_place(CopyHost& host, const StorageItem& item, Copy own,
                                  const Copy& source, OpSink& progress) {
  const ReceiveOrder order = host.links.source_of(item);
  const bool only_read = std::ranges::count(order.at_own_path, item) != 0;
  if (own.role == CopyRole::kPrimary) own.round = own.lineage.branch();
  own.role = CopyRole::kStandby;
  own.at_own_path = true;
  own.successor = {};
  own.boot.clear();
  const std::string found = host.places.locate(item, own);
  const bool withdrawn = found == host.places.standby(item, own);
  if (!found.empty() && !withdrawn && found != own.path) {
    (void)remove_tree(host.places.stage(item, own));
    own.path = found;
  }
  go_to_shared_capture(own, source.lineage);
  if (Status noted = host.ledger.put(item, own); !noted) return fail(noted.error());
  if (found.empty()) {
    const std::string why = missing_text(item, own, order.own_name);
    if (!only_read) return fail(ErrorCode::kInvalid, why);
    return InPlace{host.trackers.acquire(item, own), true, why};
  }
  if (withdrawn) CopyTops(host).keep_private({item});
  if (Status moved = withdrawn ? host.places.install(item) : Status{}; !moved)
    return fail(moved.error());
  own = *host.ledger.find(item);
  const auto root = host.places.open(item, own.path, own);
  if (!root) return fail(root.error());

  const TrackerHold tracker = host.trackers.acquire(item, own);
  Manifest& manifest = tracker->manifest;
  if (tracker->disputes != 0 || manifest.empty() || manifest.digest() != own.digest) {
    tracker->changes.set_at_rest(true);
    tracker->changes.suspect_all();
    OpCallback unheard({}, &progress);
    if (Status scanned = scan(tracker->changes, *root, unheard); !scanned)
      return fail(scanned.error());
  }
  if (manifest.digest() == source.digest) {
    own.lineage = source.lineage, own.digest = source.digest;
    if (Status noted = host.ledger.put(item, own); !noted) return fail(noted.error());
  }
  const bool apart = manifest.digest() != own.digest || own.file != source.file ||
                     tracker->disputes >= kMaxDisputes;
  if (apart) tracker->disputes = 0;
  // What containers write must not pass for protected while it stays on one host.
  if (apart && !only_read)
    return fail(ErrorCode::kInvalid,
                item.name +
                    " was changed there, and containers may now write to it on the primary. Have "
                    "it copied beside the files there with " +
                    forget_command(item, order.own_name));
  return InPlace{tracker, apart};
}

bool OwnChanges::unchanged(const std::string& path, const Name& name) {
  const auto known = manifest_.find(path);
  if (S_ISDIR(name.info.st_mode)) return known && known->is(Entry::Kind::kFolder);
  // The round may have renamed it.
  for (const Manifest::Row& row : manifest_.with_inode(name.info.st_ino, 2))
    if (row.known.stamp == stamp_of(name.info) &&
        (row.known.stamped() || row.known.trust == Trust::kWritten))
      return true;
  const bool regular = S_ISREG(name.info.st_mode);
  const Fd file = regular ? open_file(name.parent, name.name) : Fd();
  auto entry =
      read_entry(regular ? Handle{file.get()} : Handle{name.parent, name.name.c_str()}, name.info);
  if (!known || !entry) return false;
  entry->content = known->entry.content;
  if (*entry != known->entry) return false;
  if (regular) {
    if (!hashes_) hashes_.emplace(manifest_.seed());
    FileToSend read{file.get(), may_skip_holes(file.get(), name.info), {.entry = *entry}};
    if (OpCallback unheard;
        send_file(read, *hashes_, unheard).value_or(Hash128{}) != entry->content)
      return false;
  }
  manifest_.put(path, {*entry, stamp_of(name.info), Trust::kConfirmed, false, known->origin},
                known);
  return true;
}

Status OwnChanges::claim(const std::string& path, bool removes) {
  Hash128 traces;
  const auto examine = [&](const std::string& inner, const Name& name) -> Status {
    traces += trace_of(inner, name.info);
    for (std::string at = inner; at != path; at = split_path(at).first)
      if (claims_.contains(at)) return {};
    return unchanged(inner, name) ? Status{} : changed_on_both(inner);
  };
  if (Status same = walk_from(root_, path, examine); !same) return same;
  // It was removed here, unless the round itself has added it.
  if (const auto known = manifest_.find(path); known && !removes && traces == Hash128{} &&
                                               known->trust != Trust::kWritten && !known->pending)
    return changed_on_both(path);
  if (claims_.size() < kMaxClaims) claims_.emplace(path, traces);
  return {};
}

/// Claims the first name on the way to `path` that is not a folder on both hosts.
Status OwnChanges::change(const std::string& path, const Op& op) {
  const bool removes = op.kind == Op::Kind::kRemove;
  // What a rest leaves out here is this host's, and so are the folders that hold it.
  if (root_.shares(path) && op.has_entry() && op.entry.kind == Entry::Kind::kFolder) return {};
  if (root_.shares(path) || !root_.selects(path)) return changed_on_both(path);
  Finder finder(root_);
  for (size_t end = 0;; end = path.find('/', end + 1)) {
    const std::string at = path.substr(0, end);
    if (claims_.contains(at)) return {};
    const auto known = manifest_.find(at);
    const auto name = finder.find(at);
    if (!name) return fail(name.error());
    if (!known || !known->is(Entry::Kind::kFolder) || !*name || !S_ISDIR((*name)->info.st_mode))
      return claim(at, removes && at == path);
    if (at != path) continue;
    if (!op.has_entry() || op.entry.kind != Entry::Kind::kFolder) return claim(at, removes);
    if (!root_.only.empty() || known->trust == Trust::kWritten) return {};
    // Its time moves with the names in it, which both hosts may add.
    auto entry = read_entry({open_folder((*name)->parent, (*name)->name).get()}, (*name)->info);
    if (entry) entry->mtime_s = known->entry.mtime_s, entry->mtime_ns = known->entry.mtime_ns;
    return entry && *entry == known->entry ? Status{} : changed_on_both(path);
  }
}

Status OwnChanges::check(const Op& op) {
  has_ops_ = true;
  if (op.kind == Op::Kind::kMove)
    if (Status same = change(std::string(as_text(op.bytes)), op); !same) return same;
  return op.has_entry() || op.kind == Op::Kind::kRemove || op.kind == Op::Kind::kMove
             ? change(op.path, op)
             : Status{};
}

Status OwnChanges::check_again() const {
  for (const auto& [top, before] : claims_) {
    Hash128 traces;
    const auto add = [&](const std::string& path, const Name& name) {
      return traces += trace_of(path, name.info), Status{};
    };
    if (Status walked = walk_from(root_, top, add); !walked) return walked;
    if (traces != before) return changed_on_both(top);
  }
  return {};
}

Status keep_later_writes(CopyHost& host, const Journal& journal, const Message& commit) {
  for (size_t i = 0; i < commit.items.size(); ++i)
    if (std::ranges::count(commit.at_own_path, commit.items[i]) != 0)
      if (Status kept = keep_later_writes_of(host, journal, commit, i); !kept) return kept;
  return {};
}

Status place_single_files(const CopyHost& host, const Message& commit) {
  for (const StorageItem& item : commit.at_own_path) {
    const Copy copy = host.ledger.find(item).value_or(Copy{});
    const Fd stage = copy.file ? open_folder(AT_FDCWD, host.places.stage(item, copy)) : Fd();
    if (!stage || !open_file_beneath(stage.get(), kSingleName)) continue;
    const auto roots = open_copies(host, {item});
    if (!roots) return fail(roots.error());
    const Root& root = roots->front();
    if (Status moved = move_file(stage.get(), kSingleName, root.fd.get(), root.only); !moved)
      return moved;
    if (fsync(root.fd.get()) != 0) return errno_fault("sync", item.name);
  }
  return {};
}

}  // namespace kith::copier
