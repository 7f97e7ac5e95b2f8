#include "copier/receive/preparation.h"

#include "base/shell_word.h"
#include "base/size_text.h"
#include "copier/kept.h"
#include "copier/left_volumes.h"
#include "copier/parents.h"
#include "copier/privacy.h"
#include "copier/receive/read_only.h"
#include "copier/receive/shortage.h"
#include "copier/receive/standby.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/host_paths.h"

namespace kith::copier {
namespace {

/// What the copies will add to one file system.
struct DiskNeed {
  Fd folder = Fd();
  int64_t bytes = 0;
  int64_t later = 0;  ///< only if the primary has counted its names; each round checks it
  bool bulk = false;  ///< a copy is unfinished
  int64_t most = 0;
  StorageItem item = {};  ///< the one that adds `most`
  std::string path = {};
};

/// One item on its way to being a standby.
class Preparation {
 public:
  Preparation(CopyHost& host, const Message& offer, size_t index, OpSink& progress)
      : host_(host),
        item_(offer.items[index]),
        source_(offer.copies[index]),
        restored_(std::ranges::max_element(offer.copies, {}, &Copy::restored)->restored),
        exact_(offer.exact),
        parents_(offer.parents),
        order_(host.links.source_of(item_)),
        progress_(progress),
        own_(host.ledger.find(item_)) {}

  /// Changes no copy. Without `names`, a `size` of 0 may mean that it was not measured.
  Status examine(int64_t size, std::optional<int64_t> names, std::map<dev_t, DiskNeed>& needed) {
    constexpr int64_t kBytesOfName = 4096;
    if (Status back = unshelter(parent_of(host_.places.folder()), item_); !back) return back;
    if (Status moved = host_.places.finish_moving(item_); !moved) return moved;
    own_ = host_.ledger.find(item_);
    if (Status forgotten = forget_namesake(); !forgotten) return forgotten;
    if ((in_place_ = record_if_missing(host_, item_))) return {};
    const auto real = host_.places.real_path(item_);
    if (!real) return fail(real.error());
    path_ = own_ ? own_->path : *real;
    if (!stays_beside() && (in_place_ = record_in_place(host_, item_, *real))) return {};
    if (Status mounted = check_disks(*real); !mounted) return mounted;
    if (Status made = prepare_parents(); !made) return made;
    note_parents(host_, item_, parents_);
    // A move can wait for its user. A standby is needed in any case.
    if (const std::string why = exact_ ? "" : CopyTops(host_).exposure(item_, false); !why.empty())
      return fail(ErrorCode::kInvalid, why);
    if (Status moved = host_.places.make_private(item_); !moved) return moved;
    const std::string standby = standby_path(host_.places.folder(), item_, path_);
    const std::string found = own_ ? host_.places.locate(item_, *own_) : "";
    // A standby that is there already needs no answer from Docker.
    if (found != standby || !exact_)
      if (Status fits = host_.places.check_replaceable(item_, *real); !fits) return fits;
    const std::string above = host_.places.above(item_, path_);
    auto folder = open_root(above);
    if (!folder) return fail(folder.error());
    if (Status tested = check_file_system(folder->get(), above, exact_); !tested) return tested;
    // Volumes are on the ledger's disk, but a folder's disk may have failed to mount.
    if (own_ && found.empty() && own_->role == CopyRole::kStandby &&
        item_.kind == StorageItem::Kind::kPath && identity_of(above) != own_->above)
      return lacks_copy(item_, "is gone. Mount its disk");
    if (!found.empty())
      if (Status same = host_.places.check_same_place(item_, *own_); !same) return same;
    if (!exact_ || (!found.empty() && found == own_->path))
      if (Status unused = host_.places.check_unused(item_, path_); !unused) return unused;
    const auto base = choose_base(found);
    if (!base) return fail(base.error());
    const auto has =
        base->empty() || (reused_ && size == 0 && !names) ? TreeSize{} : measure_base(*base);
    struct stat info {};
    if (!has || fstat(folder->get(), &info) != 0)
      return has ? errno_fault("examine", above) : fail(has.error());
    // What leaves any other tree is kept.
    growth = reused_ ? size - has->allocated : std::max<int64_t>(0, size - has->allocated);
    DiskNeed& need = needed[info.st_dev];
    need.folder = std::move(*folder);
    const bool whole = reused_ && own_->whole();
    const auto staged = own_ && growth > 0 ? measure(host_.places.stage(item_, *own_)) : TreeSize{};
    const int64_t adds = growth - staged.value_or(TreeSize{}).allocated;
    // The copy may take less room than the primary's data, as with compression.
    (whole && names && adds > 0 ? need.later : need.bytes) += adds;
    need.later += std::max<int64_t>(0, names.value_or(0) - has->names) * kBytesOfName;
    need.bulk = need.bulk || (exact_ && growth > 0 && !whole);
    if (growth > need.most) need.most = growth, need.item = item_, need.path = above;
    return {};
  }

  Status carry_out() {
    if (in_place_) return stay();
    if (Status noted = note_joining(); !noted) return noted;
    if (reused_) {
      if (Status done = reuse(); !done || !returns_to_its_place()) return done;
      in_place_ = host_.ledger.find(item_);
      tracker.reset();
      return stay();
    }
    if (own_ && !damaged_ && made_anew())
      tracker.reset(), host_.points.outlive(item_, host_.trackers);
    if (own_)
      if (Status kept = host_.places.set_aside(item_, damaged_      ? Places::Why::kRepair
                                                      : made_anew() ? Places::Why::kReplaced
                                                                    : Places::Why::kDiverged);
          !kept)
        return kept;
    if (Status begun = host_.places.begin_standby(
            item_, {.file = source_.file,
                    .path = item_.kind == StorageItem::Kind::kPath ? path_ : "",
                    .labels = source_.labels,
                    .boot = host_.boot});
        !begun)
      return begun;
    Copy base = *host_.ledger.find(item_);
    const auto kept = related_kept();
    if (!kept) {
      Status scanned = scan_at(host_.places.standby(item_, base), base);
      if (scanned) tracker->manifest.set_note(kOwedNote, {}), tracker->manifest.commit();
      return scanned;
    }
    base.root = identity_of(kept->path);
    if (Status scanned = scan_at(kept->path, base); !scanned) return scanned;
    return begin_rewind(*kept);
  }

  /// A folder inside this one may have been copied alone so far.
  Status absorb_inner_copies() {
    if (!missing.empty()) return {};
    for (const auto& [inner, copy] : host_.ledger.state().copies) {
      if (is_volume(item_) || inner == item_ || !path_within(inner.name, item_.name) ||
          !path_within(parent_of(copy.path), path_) || !host_.links.source_of(inner).from.none())
        continue;
      const ItemLocks::Hold hold = host_.locks.hold({inner}, nullptr);
      if (const auto own = host_.ledger.find(inner); !own || own->role != CopyRole::kStandby)
        continue;
      if (Status finished = finish_journals(host_, {inner}); !finished) return finished;
      if (Status moved = host_.places.absorb(inner, item_); !moved) return moved;
    }
    return {};
  }

  void mark_absence() const {
    if (!in_place_ && (order_.project || (exact_ && item_.kind == StorageItem::Kind::kPath)))
      host_.places.mark_absence(item_, *host_.ledger.find(item_), order_.from_name);
  }

  TrackerHold tracker;
  std::optional<Rewind> rewind;
  bool apart = false;
  std::string missing;
  int64_t growth = 0;

 private:
  [[nodiscard]] Status lacks_copy(const StorageItem& item, const std::string& why) const {
    return fail(ErrorCode::kInvalid, "the copy of " + item.name + " there " + why +
                                         ", or forget it with `kith volume rm --force --node " +
                                         order_.own_name + " " + shell_word(item.name) + "`");
  }

  /// A copy on a bare mount point would fill another disk, and be hidden by the next mount. The
  /// records of this host's former primaries say where disks belong.
  [[nodiscard]] Status check_disks(const std::string& real) const {
    if (is_volume(item_) || (own_ && !host_.places.locate(item_, *own_).empty())) return {};
    for (const auto& [item, copy] : host_.ledger.state().copies)
      if (path_within(real, copy.mount) && lacks_its_disk(item, copy) &&
          host_.places.locate(item, copy).empty())
        return lacks_copy(item, "is on " + copy.mount + ", which is not mounted. Mount it");
    return {};
  }

  /// The owner of a unit has deleted it, and has restored it or made another of that name.
  [[nodiscard]] bool made_anew() const {
    return own_->role == CopyRole::kStandby && own_->lineage.seed != source_.lineage.seed &&
           (own_->rank.decisions < restored_ ||
            std::ranges::any_of(order_.parts, [&](const LinkPart& part) {
              return part.joining && std::ranges::count(part.items, item_) != 0;
            }));
  }

  /// Another disk, without the copy, is mounted where this former primary was.
  [[nodiscard]] bool has_new_disk() const {
    return !is_volume(item_) && own_->role == CopyRole::kClosed && !own_->at_own_path &&
           own_->mount.size() > 1 && is_mounted(own_->mount) &&
           identity_of(own_->mount) != own_->disk && host_.places.locate(item_, *own_).empty();
  }

  /// An earlier rest of this folder has stayed in place. Its files are this host's own again.
  [[nodiscard]] bool is_former_rest() const {
    return is_rest(item_) &&
           (own_->at_own_path || std::ranges::count(order_.at_own_path, item_) != 0) &&
           own_->lineage.seed != source_.lineage.seed &&
           host_.places.locate(item_, *own_) == own_->path;
  }

  /// A new rest has no capture in common with the files here, so only a promotion merges the two.
  [[nodiscard]] bool stays_beside() const {
    return is_new_rest(item_, source_.lineage) &&
           (!own_ || (own_->role == CopyRole::kStandby && !own_->at_own_path));
  }

  /// A host that becomes the home after its first copy keeps its own names out of the rest.
  Status note_joining() const {
    if (!is_rest(item_)) return {};
    const bool home = is_later_home(item_, order_.own_name, order_.at_own_path);
    if (home && reused_ && own_->whole()) return {};
    return host_.places.rest(item_, path_).set_joins(home && stays_beside());
  }

  /// The owner has removed this host's folder from a disk that is there, and the primary has other
  /// data of that name. Nothing can be put back.
  Status forget_namesake() {
    if (own_ &&
        (has_left_its_unit(item_, *own_, source_.lineage) || is_former_rest() || has_new_disk())) {
      own_.reset();
      return host_.ledger.forget(item_);
    }
    if (!own_ || is_volume(item_) || own_->lineage.seed == 0 ||
        own_->lineage.seed == source_.lineage.seed || own_->disk.empty() ||
        identity_of(own_->mount) != own_->disk || !host_.places.locate(item_, *own_).empty())
      return {};
    own_.reset();
    return host_.places.discard(item_);
  }

  /// It has become read-only since it was withdrawn.
  [[nodiscard]] bool returns_to_its_place() const {
    return own_->whole() && std::ranges::count(order_.at_own_path, item_) != 0 &&
           !is_volume(item_) && (is_rest(item_) ? !stays_beside() : is_standby_marker(path_));
  }

  /// If the folder of a known copy is missing, so is its disk. A user who moves one service by hand
  /// chooses the disk for it.
  Status prepare_parents() const {
    // Unless that disk is there: the owner has renamed a folder above a copy that was in use.
    const bool renamed = own_ && own_->role != CopyRole::kStandby && !own_->mount.empty() &&
                         identity_of(own_->mount) == own_->disk;
    if (is_volume(item_) || (own_ && !renamed) || !(exact_ || order_.project)) return {};
    // A folder around it was copied until now.
    for (const auto& [outer, copy] : host_.ledger.state().copies)
      if (path_within(item_.name, outer.name) && host_.links.source_of(outer).from.none())
        host_.places.remove_marker(outer);
    return make_parents(item_.name, parents_);
  }

  [[nodiscard]] Result<TreeSize> measure_base(const std::string& path) const {
    const auto root = host_.places.open(item_, path, {.path = path_});
    return root ? measure(*root) : fail(root.error());
  }

  /// The tree whose files need not be sent; empty if there is none.
  Result<std::string> choose_base(const std::string& found) {
    const auto kept = related_kept();
    if (found.empty() || own_->file != source_.file ||
        (own_->whole() ? own_->lineage.seed != source_.lineage.seed : kept && !has_entries(found)))
      return kept ? kept->path : "";
    if (Status scanned = scan_at(found, *own_); !scanned) return fail(scanned.error());
    const Hash128& digest = tracker->manifest.digest();
    damaged_ = own_->role == CopyRole::kStandby && digest != own_->digest &&
               own_->lineage.ancestor_of(source_.lineage);
    reused_ = rewind_to(*own_, digest, source_.lineage);
    return found;
  }

  /// None for a move, whose only round is its last: a service would start on the shared files.
  [[nodiscard]] std::optional<KeptCopy> related_kept() const {
    std::optional<KeptCopy> latest;
    if (!exact_) return latest;
    for (const KeptCopy& kept : host_.ledger.state().kept)
      if (kept.item == item_ && kept.form == KeptCopy::Form::kWhole &&
          kept.seed == source_.lineage.seed && kept.seed != 0 && !identity_of(kept.path).empty() &&
          (parent_of(kept.path) == host_.places.above(item_, path_) ||
           parent_of(kept.path) == parent_of(standby_path(host_.places.folder(), item_, path_))))
        latest = kept;
    return latest;
  }

  Status scan_at(const std::string& path, Copy copy) {
    const auto root = host_.places.open(item_, path, copy);
    if (!root) return fail(root.error());
    copy.lineage.seed = source_.lineage.seed;
    tracker.reset();
    tracker = host_.trackers.acquire(item_, copy);
    const bool replaceable = copy.role == CopyRole::kStandby &&
                             path == host_.places.standby(item_, copy) &&
                             (!copy.whole() || copy.lineage.ancestor_of(source_.lineage));
    const auto intact = rescan(*tracker, *root, copy, progress_, replaceable);
    return intact ? Status{} : fail(intact.error());
  }

  Status stay() {
    const auto ready = stand_by_in_place(host_, item_, *in_place_, source_, progress_);
    if (!ready) return fail(ready.error());
    tracker = ready->tracker;
    apart = ready->apart;
    missing = ready->missing;
    // A move would end on a host that cannot use it.
    return exact_ || missing.empty() ? Status{} : fail(ErrorCode::kInvalid, missing);
  }

  Status reuse() {
    // A single file in its place is recognised only by the role.
    if (own_->file) {
      if (Status noted = host_.ledger.put(item_, *own_); !noted) return noted;
      if (Status moved = host_.places.withdraw(item_); !moved) return moved;
      own_ = host_.ledger.find(item_);
    }
    own_->role = CopyRole::kStandby;
    own_->successor = {};
    own_->labels = source_.labels;
    own_->above = identity_of(host_.places.above(item_, own_->path));
    if (!exact_) own_->round = 0;
    own_->boot = own_->whole() ? "" : host_.boot;
    if (Status noted = host_.ledger.put(item_, *own_); !noted) return noted;
    if (Status moved = host_.places.withdraw(item_); !moved) return moved;
    return own_->file ? scan_at(host_.places.standby(item_, *own_), *own_) : Status{};
  }

  Status begin_rewind(const KeptCopy& kept) {
    const auto root = open_root(kept.path);
    if (const auto& last = tracker->shortage;
        last && root && usable_bytes(root->get()) <= last->room && read_now().mono < last->until)
      return fail(last->error);
    // The primary has all that such a copy had, and `rescan` has marked its damaged files.
    const bool repair = is_damaged(kept) && (damaged_ || kept.branch == source_.lineage.branch());
    rewind = {kept, repair};
    if (repair) return {};
    Manifest& manifest = tracker->manifest;
    manifest.set_all_origins();
    manifest.set_note(kOwedNote, kept.id);
    manifest.commit();
    return write_list(host_.places, kept, manifest);
  }

  CopyHost& host_;
  const StorageItem& item_;
  const Copy& source_;
  /// Of any offered copy: a volume that was deleted before its restore has no record of it.
  uint64_t restored_;
  bool exact_;
  const ParentFolders& parents_;
  const ReceiveOrder order_;
  OpSink& progress_;
  std::optional<Copy> own_;
  std::optional<Copy> in_place_;
  std::string path_;
  bool reused_ = false;
  bool damaged_ = false;  ///< a standby whose files are not those that it received
};

}  // namespace

Result<Bases> prepare_standby(CopyHost& host, const Message& offer, const Message& sizes,
                              OpSink& progress) {
  std::vector<Preparation> all;
  std::map<dev_t, DiskNeed> needed;
  bool fits_in_place = !sizes.names.empty();
  for (size_t i = 0; i < offer.items.size(); ++i) {
    const auto names = fits_in_place ? std::optional(sizes.names[i]) : std::nullopt;
    if (Status examined =
            all.emplace_back(host, offer, i, progress).examine(sizes.bytes[i], names, needed);
        !examined)
      return fail(examined.error());
  }
  for (const auto& [device, need] : needed) {
    const int disk = need.folder.get();
    const auto room_there = need.bulk ? bulk_bytes : usable_bytes;
    if (const int64_t lack = need.bytes - room_there(disk); lack > 0)
      (void)host.points.make_room(disk, lack);
    if (const int64_t room = room_there(disk); need.bytes > room)
      return fail(ErrorCode::kTooLarge, need.item.text() + " needs " + size_text(need.bytes) +
                                            ", and " + need.path + " has " + size_text(room) +
                                            " to spare there" + room_advice(host, need.item));
    // A full disk may lack all of the twentieth that `usable_bytes` spares.
    const int64_t usable = usable_bytes(disk);
    fits_in_place = fits_in_place && need.bytes + need.later + 2 * bulk_margin(disk) <=
                                         (usable > 0 ? usable : -disk_bytes(disk) / 20);
  }
  Bases bases;
  for (Preparation& one : all) {
    if (Status done = one.carry_out(); !done) return fail(done.error());
    if (Status done = one.absorb_inner_copies(); !done) return fail(done.error());
    one.mark_absence();
    bases.trackers.push_back(one.tracker);
    bases.rewinds.push_back(one.rewind);
    bases.apart.push_back(one.apart);
    bases.missing.push_back(one.missing);
    bases.arrived.push_back(0);
    if (fits_in_place) bases.net_growth.push_back(one.growth);
  }
  return bases;
}

Result<std::vector<Root>> open_bases(const CopyHost& host, const Items& items, const Bases& bases) {
  std::vector<Root> out(items.size());
  for (size_t i = 0; i < items.size(); ++i) {
    if (!bases.missing[i].empty()) continue;
    auto one = open_copies(host, {items[i]});
    if (!one) return fail(one.error());
    out[i] = std::move(one->front());
  }
  return out;
}

}  // namespace kith::copier
