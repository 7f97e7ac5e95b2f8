#include "volumes/copier/jobs.h"

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "volumes/copier/standby.h"
#include "volumes/tree/journal.h"

namespace kith::volumes {
namespace {

struct Unheard final : OpSink {
  Status put(const Op&) override { return {}; }
};

Status install_all(CopyHost& host, const Items& items) {
  for (const StorageItem& item : items)
    if (Status installed = host.places.install(item); !installed) return installed;
  return {};
}

/// Sets a whole standby copy aside, and fails, unless its files are those that it received. It
/// reads them only if there is no inventory, or that finds a change.
Status check_standby(CopyHost& host, const StorageItem& item) {
  const auto copy = host.ledger.find(item);
  if (!copy || copy->role != CopyRole::kStandby || !copy->whole()) return {};
  const std::string path = host.places.locate(item, *copy);
  if (path.empty()) return {};
  const auto root = open_root(path);
  if (!root) return fail(root.error());
  if (const auto inventory = host.inventories.of({item}).front();
      inventory && inventory->check_all(root->get()))
    return {};
  Unheard unheard;
  const auto digest = digest_of(path, copy->lineage.seed, unheard);
  if (!digest) return fail(digest.error());
  if (*digest == copy->digest) return {};
  host.inventories.forget(item);
  if (Status kept = host.places.set_aside(item, true); !kept) return kept;
  return fail(ErrorCode::kInvalid, "files in the standby copy of " + item.text() +
                                       " were changed or removed there, so it is not used. `kith "
                                       "conflicts` lists what is left of it");
}

/// In one write, so that a set is never half promoted.
Status make_primaries(CopyHost& host, const Copies& copies, const CopyRank& rank) {
  Rng rng(random_number());
  for (const auto& [item, copy] : copies) host.inventories.forget(item);
  return host.ledger.change([&](LedgerState& state) {
    for (auto [item, copy] : copies) {
      make_primary(copy, copy.rank.below(rank) ? rank : copy.rank, rng);
      state.copies[item] = std::move(copy);
    }
    return Status{};
  });
}

/// kInvalid: the copy is gone, or belongs in another place.
Status check_installable(const CopyHost& host, const StorageItem& item, const Copy& copy) {
  const std::string found = host.places.locate(item, copy);
  if (found.empty()) return gone(item);
  if (Status same = host.places.check_same_place(item, copy); !same) return same;
  return found == copy.path ? Status{} : host.places.check_unused(item, copy.path);
}

/// `primary`: they must be that already.
Status promote(CopyHost& host, const CopyJob& job, bool primary) {
  const Copies all = host.ledger.state().copies;
  if (!promotable(all, job.items))
    return fail(ErrorCode::kInvalid, "there is no whole copy of all its data there");
  Copies chosen;
  for (const StorageItem& item : job.items) {
    const Copy& copy = chosen[item] = all.at(item);
    if (primary && copy.role != CopyRole::kPrimary)
      return fail(item.text() + " was handed over to another host");
    if (job.round != 0 && copy.round != job.round)
      return fail(ErrorCode::kInvalid,
                  "the copy of " + item.text() + " there is not the one that was handed over");
    if (Status ready = check_installable(host, item, copy); !ready) return ready;
  }
  if (Status noted = make_primaries(host, chosen, job.rank); !noted) return noted;
  return install_all(host, job.items);
}

/// The copy that the folder which containers use is, or becomes.
Result<Copy> in_use(CopyHost& host, const StorageItem& item, bool create) {
  Copy fresh{CopyRole::kPrimary};
  const auto real = host.places.real_path(item);
  if (!real) return fail(real.error());
  fresh.path = *real;
  if (item.kind == StorageItem::Kind::kVolume) {
    const auto volume = create ? host.engine.create(item.name, {}) : host.engine.volume(item.name);
    if (!volume) return fail(volume.error());
    fresh.path = volume->mountpoint;
    fresh.labels = volume->labels;
  } else if (create && mkdir(fresh.path.c_str(), 0755) != 0 && errno != EEXIST) {
    return errno_fault("create", fresh.path);
  }
  const auto root = open_root(fresh.path);
  if (!root) return fail(root.error());
  if (Status tested = check_file_system(root->get(), item.text()); !tested)
    return fail(tested.error());
  fresh.root = identity_of(fresh.path);
  auto known = host.ledger.find(item);
  if (known && known->root == fresh.root && known->whole()) {
    known->path = fresh.path;  // it may have been renamed, with a link to it
    return *known;
  }
  if (!known || known->root == fresh.root) return fresh;
  // With `create` the primary may be lost, and an unfinished copy all that is left of it.
  if (Status cleared = known->whole() || create ? host.places.set_aside(item, !known->whole())
                                                : host.places.discard(item);
      !cleared)
    return fail(cleared.error());
  return fresh;
}

Status claim(CopyHost& host, const CopyJob& job) {
  Copies chosen;
  for (const StorageItem& item : job.items) {
    auto copy = in_use(host, item, false);
    if (!copy) return fail(copy.error());
    chosen[item] = std::move(*copy);
  }
  return make_primaries(host, chosen, job.rank);
}

/// Item by item, so that a volume without a whole copy does not cost the others theirs.
Status take(CopyHost& host, const CopyJob& job) {
  Copies chosen;
  for (const StorageItem& item : job.items) {
    const auto own = host.ledger.find(item);
    // The user was told of this copy, and expects its data.
    if (own && own->role == CopyRole::kStandby && own->whole() &&
        host.places.locate(item, *own).empty())
      return fail(ErrorCode::kInvalid,
                  "the standby copy of " + item.text() +
                      " there was removed, or its disk is not mounted. To start without it, forget "
                      "it with `kith volume rm --force --node HOST " +
                      item.name + "`, and move again");
    const Status ready = own && own->whole() ? check_installable(host, item, *own) : gone(item);
    if (!ready && ready.error().code != ErrorCode::kInvalid) return ready;
    auto copy = ready ? Result<Copy>(*own) : in_use(host, item, true);
    if (!copy) return fail(copy.error());
    chosen[item] = std::move(*copy);
  }
  if (Status noted = make_primaries(host, chosen, job.rank); !noted) return noted;
  return install_all(host, job.items);
}

Status retire(CopyHost& host, const StorageItem& item, const Lineage& winner) {
  std::optional<Copy> copy = host.ledger.find(item);
  if (!copy || copy->role != CopyRole::kPrimary) return {};
  const std::string found = host.places.locate(item, *copy);
  if (found.empty()) return host.ledger.forget(item);
  if (Status unused = host.places.check_unused(item, copy->path); !unused) return unused;
  Unheard unheard;
  const auto digest = digest_of(found, copy->lineage.seed, unheard);
  if (!digest) return fail(digest.error());
  return rewind_to(*copy, *digest, winner) ? host.ledger.put(item, *copy)
                                           : host.places.set_aside(item);
}

Status discard(CopyHost& host, const CopyJob& job) {
  for (const KeptCopy& kept : host.ledger.state().kept) {
    if (kept.id != job.kept) continue;
    if (Status removed = remove_tree(kept.path); !removed) return removed;
    return host.ledger.change(
        [&](LedgerState& state) { return std::erase(state.kept, kept), Status{}; });
  }
  for (const StorageItem& item : job.items) {
    if (host.ledger.find(item).value_or(Copy{}).role == CopyRole::kPrimary)
      return fail(ErrorCode::kConflict, item.text() + " has become the primary copy there");
    host.inventories.forget(item);
    if (Status removed = host.places.discard(item); !removed) return removed;
    if (Status removed = Journal::remove(journal_path(host, {item})); !removed) return removed;
  }
  return {};
}

/// Writes nothing, so that an idle disk can sleep and an SD card does not wear.
Status probe_folder(const std::string& path, const std::string& name) {
  constexpr uint64_t kLeastFree = 1 << 20;
  const auto root = open_root(path);
  struct statvfs disk {};
  // ext4 that has stopped after an error shows that only in the result of fsync.
  if (!root || fstatvfs(root->get(), &disk) != 0 || fsync(root->get()) != 0)
    return fail(ErrorCode::kInvalid, "the disk for " + name + " has failed: " +
                                         (root ? std::strerror(errno) : root.error().message));
  if ((disk.f_flag & ST_RDONLY) != 0)
    return fail(ErrorCode::kInvalid, "the disk for " + name + " is read-only");
  if (uint64_t{disk.f_bavail} * disk.f_frsize < kLeastFree)
    return fail(ErrorCode::kInvalid, "the disk for " + name + " is full");
  return {};
}

/// The error is lasting if it concerns the data itself, which a running container cannot bear.
Status probe(const CopyHost& host, const Items& items) {
  for (const StorageItem& item : items) {
    const auto copy = host.ledger.find(item);
    if (!copy) continue;
    const std::string path = host.places.locate(item, *copy);
    // It may have been renamed just now, and a missing standby is made again.
    if (path.empty() && (copy->role != CopyRole::kPrimary || host.ledger.find(item) != copy))
      continue;
    if (Status usable = path.empty() ? gone(item) : probe_folder(path, item.text()); !usable)
      return usable;
  }
  const Status docker = probe_folder(host.places.folder(), "Docker's data");
  return docker ? docker : fail(docker.error().message);
}

Result<bool> has_own_writes(const CopyHost& host, const CopyJob& job) {
  for (size_t i = 0; i < std::min(job.items.size(), job.winner.size()); ++i) {
    std::optional<Copy> copy = host.ledger.find(job.items[i]);
    const std::string path = copy ? host.places.locate(job.items[i], *copy) : "";
    if (!copy || path.empty()) return gone(job.items[i]);
    Unheard unheard;
    const auto digest = digest_of(path, copy->lineage.seed, unheard);
    if (!digest) return fail(digest.error());
    if (!rewind_to(*copy, *digest, job.winner[i])) return true;
  }
  return false;
}

Status run_job(CopyHost& host, const CopyJob& job) {
  using enum CopyJob::Kind;
  const ItemLocks::Hold hold = host.locks.hold(job.items, nullptr);
  // A copy that has no room for its journal can still be deleted.
  if (Status finished = finish_journals(host, job.items); !finished) {
    if (job.kind != kDiscard) return finished;
    for (const StorageItem& item : job.items)
      if (Status noted = abandon_round(host, item); !noted) return noted;
  }
  if (job.kind == kPromote || job.kind == kTake)
    for (const StorageItem& item : job.items)
      if (Status intact = check_standby(host, item); !intact) return intact;
  switch (job.kind) {
    case kResume:
    case kPromote:
      return promote(host, job, job.kind == kResume);
    case kTake:
      return take(host, job);
    case kClaim:
      return claim(host, job);
    case kRetire:
      for (size_t i = 0; i < std::min(job.items.size(), job.winner.size()); ++i)
        if (Status retired = retire(host, job.items[i], job.winner[i]); !retired) return retired;
      return {};
    case kForget:
      for (const StorageItem& item : job.items)
        if (const auto copy = host.ledger.find(item);
            copy && host.places.locate(item, *copy).empty())
          if (Status forgotten = host.ledger.forget(item); !forgotten) return forgotten;
      return {};
    case kDiscard:
      return discard(host, job);
    case kProbe:
    case kCompare:
      break;
  }
  return {};
}

}  // namespace

CopyJobEnd answer_job(CopyHost& host, const CopyJob& job) {
  CopyJobEnd end{job.id, {}};
  Status done;
  // These two take no lock, because that would end a link.
  if (job.kind == CopyJob::Kind::kProbe) {
    done = probe(host, job.items);
  } else if (job.kind == CopyJob::Kind::kCompare) {
    const auto differs = has_own_writes(host, job);
    end.differs = differs.value_or(false);
    if (!differs) done = fail(differs.error());
  } else {
    done = run_job(host, job);
  }
  if (!done) end.error = done.error().message, end.lasting = is_lasting(done.error());
  return end;
}

}  // namespace kith::volumes
