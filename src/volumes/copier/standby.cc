#include "volumes/copier/standby.h"

#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "base/size_text.h"
#include "io/loop.h"
#include "volumes/tree/imager.h"
#include "volumes/tree/journal.h"

namespace kith::volumes {
namespace {

Status finish_journal(CopyHost& host, const StorageItem& first, const Items& held) {
  const std::string path = journal_path(host, {first});
  const auto own = host.ledger.find(first);
  // The copies of one round belong to one journal, even if the set has changed since.
  const auto shares_round = [&](const Copy& copy) {
    return copy.role == CopyRole::kStandby && own && copy.round == own->round;
  };
  if (std::ranges::none_of(held, [&](const StorageItem& item) {
        const auto copy = host.ledger.find(item);
        return item == first || (copy && copy->round != 0 && shares_round(*copy));
      }))
    return {};
  if (access(path.c_str(), F_OK) != 0) return Journal::remove(path);
  const auto journal = Journal::open(path);
  if (!journal && journal.error().code != ErrorCode::kInvalid)
    return journal.error().code == ErrorCode::kNotFound ? Status{} : fail(journal.error());
  const auto commit = journal ? decode_message(journal->record()) : fail(journal.error());
  Status done;
  if (!commit) {
    done = abandon_round(host, first);
  } else if (std::ranges::equal(
                 commit->items, commit->bases, [&](const StorageItem& item, uint64_t base) {
                   const auto copy = host.ledger.find(item);
                   return copy && copy->role == CopyRole::kStandby && copy->round == base;
                 })) {
    const auto roots = open_copies(host, commit->items);
    if (!roots) return fail(roots.error());
    for (const Fd& root : *roots)
      if (Status alone = lock_standby(root.get()); !alone) return alone;
    Applier applier(borrowed(*roots), host.inventories.of(commit->items));
    done = journal->apply(applier);
    if (done)
      done = record_round(host, *commit, commit->copies.front().taken);
    else if (done.error().code == ErrorCode::kNotFound)  // a file to link to has vanished
      done = abandon_round(host, first);
  }
  return done ? Journal::remove(path) : done;
}

Result<int64_t> allocated(const std::string& path) {
  const auto root = open_root(path);
  if (!root) return fail(root.error());
  Manifest empty({0});
  const auto all = Imager(empty, {root->get()}).look();
  return all ? Result<int64_t>(all->allocated) : fail(all.error());
}

/// Sends the ops to an Applier, and the progress elsewhere.
struct LocalCopy final : OpSink {
  LocalCopy(int root, OpSink& told) : applier({root}), listener(told) {}
  Status put(const Op& op) override { return applier.put(op); }
  Status progress(int64_t bytes) override { return listener.progress(bytes); }
  Applier applier;
  OpSink& listener;
};

/// One item on its way to being a standby.
class Preparation {
 public:
  Preparation(CopyHost& host, const Message& offer, uint8_t index, Manifest& manifest,
              OpSink& progress)
      : host_(host),
        item_(offer.items[index]),
        source_(offer.copies[index]),
        exact_(offer.exact),
        index_(index),
        manifest_(manifest),
        progress_(progress),
        own_(host.ledger.find(item_)) {}

  /// Changes nothing. `needed`: by file system, what the copies will add to it.
  Status examine(int64_t size, std::map<dev_t, int64_t>& needed) {
    const auto real = host_.places.real_path(item_);
    if (!real) return fail(real.error());
    path_ = own_ ? own_->path : *real;
    if (Status fits = host_.places.check_replaceable(item_, *real); !fits) return fits;
    const std::string above =
        split_path(standby_path(host_.places.folder(), item_, path_)).first + "/";
    const auto folder = open_root(above);
    if (!folder) return fail(folder.error());
    if (Status tested = check_file_system(folder->get(), above); !tested) return tested;
    const std::string found = own_ ? host_.places.locate(item_, *own_) : "";
    // Volumes are on the ledger's disk, but a folder's disk may have failed to mount.
    if (own_ && found.empty() && own_->role == CopyRole::kStandby &&
        item_.kind == StorageItem::Kind::kPath)
      return fail(ErrorCode::kInvalid,
                  "the copy of " + item_.name +
                      " there is gone. Mount its disk, or forget it with `kith volume rm --node`");
    if (!found.empty())
      if (Status same = host_.places.check_same_place(item_, *own_); !same) return same;
    if (!exact_ || (!found.empty() && found == own_->path))
      if (Status unused = host_.places.check_unused(item_, path_); !unused) return unused;
    if (!found.empty() && (!own_->whole() || own_->lineage.seed == source_.lineage.seed)) {
      if (Status scanned = scan_at(found); !scanned) return scanned;
      damaged_ = own_->role == CopyRole::kStandby && manifest_.digest(index_) != own_->digest;
      reused_ = rewind_to(*own_, manifest_.digest(index_), source_.lineage);
      if (damaged_) host_.inventories.forget(item_);
    }
    const auto has = reused_ ? allocated(found) : Result<int64_t>(0);
    struct stat info {};
    if (!has || fstat(folder->get(), &info) != 0)
      return has ? errno_fault("examine", above) : fail(has.error());
    const int64_t total = needed[info.st_dev] += std::max<int64_t>(0, size - *has);
    if (const int64_t room = usable_bytes(folder->get()); total > room)
      return fail(ErrorCode::kTooLarge, item_.text() + " needs " + size_text(total) + ", and " +
                                            above + " has " + size_text(room) +
                                            " to spare there. Free some space");
    return {};
  }

  Status carry_out() {
    if (reused_) {
      own_->role = CopyRole::kStandby;
      own_->successor = {};
      own_->labels = source_.labels;
      if (!exact_) own_->round = 0;
      if (Status noted = host_.ledger.put(item_, *own_); !noted) return noted;
      return host_.places.withdraw(item_);
    }
    if (own_)
      if (Status kept = host_.places.set_aside(item_, damaged_); !kept) return kept;
    const Copy fresh{.path = item_.kind == StorageItem::Kind::kPath ? path_ : "",
                     .labels = source_.labels};
    if (Status begun = host_.places.begin_standby(item_, fresh); !begun) return begun;
    const std::string path = host_.places.standby(item_, fresh);
    // Whatever this leaves is compared with the primary's files, so it may fail.
    (void)seed(path);
    manifest_.erase(index_, "");
    return scan_at(path);
  }

 private:
  Status scan_at(const std::string& path) {
    const auto root = open_root(path);
    if (!root) return fail(root.error());
    std::vector<int> roots(manifest_.trees(), -1);
    roots[index_] = root->get();
    return scan(manifest_, std::move(roots), progress_);
  }

  /// A copy that has diverged still shares most blocks, and the disk is faster than the network.
  Status seed(const std::string& path) {
    const std::vector<KeptCopy> kept = host_.ledger.state().kept;
    const auto latest = std::find_if(kept.rbegin(), kept.rend(), [&](const KeptCopy& one) {
      return one.item == item_ && one.diverged;
    });
    if (latest == kept.rend()) return {};
    const auto from = open_root(latest->path);
    const auto to = open_root(path);
    if (!from || !to || allocated(latest->path).value_or(0) > usable_bytes(to->get())) return {};
    Manifest files({0});
    LocalCopy copy(to->get(), progress_);
    if (Status done = Imager(files, {from->get()}).pass(copy, {}); !done) return done;
    if (Status done = files.send_pending(copy); !done) return done;
    return copy.applier.sync();
  }

  CopyHost& host_;
  const StorageItem& item_;
  const Copy& source_;
  bool exact_;
  uint8_t index_;
  Manifest& manifest_;
  OpSink& progress_;
  std::optional<Copy> own_;
  std::string path_;
  bool reused_ = false;
  bool damaged_ = false;  ///< a standby whose files are not those that it received
};

}  // namespace

std::string journal_path(const CopyHost& host, const Items& items) {
  return host.places.folder() + "/journal-" + std::to_string(items.front().hash());
}

Status lock_standby(int root) {
  while (flock(root, LOCK_EX) != 0)
    if (errno != EINTR) return errno_fault("lock", "a standby copy");
  return {};
}

Status abandon_round(CopyHost& host, const StorageItem& item) {
  const uint64_t round = host.ledger.find(item).value_or(Copy{}).round;
  return host.ledger.change([&](LedgerState& state) {
    for (auto& [other, copy] : state.copies)
      if (copy.role == CopyRole::kStandby && copy.round == round) copy.round = 0;
    return Status{};
  });
}

Status finish_journals(CopyHost& host, const Items& items) {
  for (const auto& [item, copy] : host.ledger.state().copies)
    if (Status done = finish_journal(host, item, items); !done) return done;
  return {};
}

Status record_round(CopyHost& host, const Message& commit, WallTime taken) {
  return host.ledger.change([&](LedgerState& state) {
    for (size_t i = 0; i < commit.items.size(); ++i) {
      Copy& copy = state.copies[commit.items[i]];
      copy.lineage = commit.copies[i].lineage;
      copy.rank = commit.copies[i].rank;
      copy.digest = commit.copies[i].digest;
      copy.round = commit.round;
      copy.taken = taken;
    }
    return Status{};
  });
}

Status prepare_standby(CopyHost& host, const Message& offer, const std::vector<int64_t>& sizes,
                       Manifest& manifest, OpSink& progress) {
  std::vector<Preparation> all;
  std::map<dev_t, int64_t> needed;
  for (size_t i = 0; i < offer.items.size(); ++i)
    if (Status examined = all.emplace_back(host, offer, static_cast<uint8_t>(i), manifest, progress)
                              .examine(sizes[i], needed);
        !examined)
      return examined;
  for (size_t i = 0; i < all.size(); ++i) {
    if (Status done = all[i].carry_out(); !done) return done;
    host.inventories.put(offer.items[i],
                         std::make_shared<Inventory>(manifest, static_cast<uint8_t>(i)));
  }
  return {};
}

Result<Hash128> digest_of(const std::string& path, uint64_t seed, OpSink& progress) {
  const auto root = open_root(path);
  if (!root) return fail(root.error());
  Manifest manifest({seed});
  if (Status scanned = scan(manifest, {root->get()}, progress); !scanned)
    return fail(scanned.error());
  return manifest.digest(0);
}

}  // namespace kith::volumes
