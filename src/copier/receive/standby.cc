#include "copier/receive/standby.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "copier/kept.h"
#include "copier/receive/departures.h"
#include "copier/receive/read_only.h"
#include "copier/tree/capturer.h"
#include "copier/tree/journal.h"
#include "copier/tree/touched.h"

namespace kith::copier {
namespace {

/// The copies of one round belong to one journal, even if the set has changed since.
bool concerns(const CopyHost& host, const StorageItem& first, const StorageItem& item) {
  const auto own = host.ledger.find(first);
  const auto copy = host.ledger.find(item);
  if (item == first) return true;
  if (!own || !copy || copy->role != CopyRole::kStandby) return false;
  const bool both_whole = copy->round != 0 && own->round != 0;
  if (both_whole && copy->round != own->round) return false;
  // After a handover all parts of a unit are of one round, and each has its own next journal.
  const auto journal = Journal::open(journal_path(host, {first}));
  const auto commit = journal ? decode_message(journal->record()) : fail(journal.error());
  if (commit) return std::ranges::count(commit->items, item) != 0;
  return both_whole && commit.error().code != ErrorCode::kNotFound;
}

/// Without each copy in place that the round does not change, which its owner may have removed.
/// `has_ops`: as in RoundLog::Record.
Result<std::vector<Root>> open_changed(const CopyHost& host, const Message& commit,
                                       const std::vector<bool>& has_ops = {}) {
  std::vector<Root> out(commit.items.size());
  for (size_t i = 0; i < out.size(); ++i) {
    const StorageItem& item = commit.items[i];
    if (!has_ops.empty() && !has_ops[i]) continue;
    if (host.ledger.find(item).value_or(Copy{}).at_own_path &&
        std::ranges::count(commit.at_own_path, item) == 0)
      continue;
    auto one = open_copies(host, {item});
    if (!one) return fail(one.error());
    out[i] = std::move(one->front());
  }
  return out;
}

/// Holds their locks meanwhile.
Status change_copies(CopyHost& host, const Message& commit, const Applier::Refused& refused,
                     const std::vector<bool>& has_ops, const Points::ReadOps& read,
                     const std::function<Status(Applier&)>& change) {
  const Items& items = commit.items;
  auto roots = open_changed(host, commit, has_ops);
  if (!roots) return fail(roots.error());
  std::vector<int> fds;
  std::vector<std::string> stages;
  for (size_t i = 0; i < roots->size(); ++i) {
    const Copy copy = *host.ledger.find(items[i]);
    stages.push_back(host.places.stage(items[i], copy));
    // The folder around a single file in its place is no part of the copy.
    if (copy.at_own_path && copy.file) (*roots)[i].fd = open_folder(AT_FDCWD, stages.back());
    fds.push_back((*roots)[i].fd.get());
    if (copy.at_own_path || fds.back() < 0) continue;
    if (Status alone = lock_standby(fds.back()); !alone) return alone;
  }
  const auto saved = host.points.save(items, fds, stages, read);
  if (!saved) return fail(saved.error());
  Applier applier(std::move(fds), std::move(stages));
  applier.refused = refused;
  applier.is_shared = [&](uint8_t item, const std::string& path) {
    return (*roots)[item].shares(path);
  };
  applier.removing = [&](uint8_t item, int folder, const std::string& path) {
    return hold_departed(host, items[item], folder, path);
  };
  return change(applier);
}

Status apply_commit(CopyHost& host, const Journal& journal, const Message& commit,
                    const Applier::Refused& refused) {
  for (const KeptCopy& kept : commit.kept)
    if (Status landed = land_kept(host, kept); !landed) return landed;
  if (Status kept = keep_later_writes(host, journal, commit); !kept) return kept;
  const auto read = [&](OpSink& sink) { return journal.read(sink); };
  return change_copies(host, commit, refused, {}, read, [&](Applier& applier) {
    Status applied = journal.apply(applier);
    if (applied) applied = place_single_files(host, commit);
    return applied ? record_round(host, commit) : applied;
  });
}

Status apply_record(CopyHost& host, RoundLog::Record& record, const Applier::Refused& refused) {
  return change_copies(
      host, record.commit, refused, record.has_ops, [&](OpSink& sink) { return record.read(sink); },
      [&](Applier& applier) -> Status {
        if (Status applied = record.read(applier); !applied) return applied;
        const auto closed = applier.close_file();
        record.applied = closed.has_value();
        return closed ? Status{} : fail(closed.error());
      });
}

/// The next scan finds an attribute that was left out.
void ignore_refusal(uint8_t, const std::string&, const std::string&) {}

Status sync_records(CopyHost& host, const RoundLog::Records& records) {
  Touched touched;
  for (const auto& record : records) {
    if (!record->applied)
      if (Status applied = apply_record(host, *record, ignore_refusal); !applied) return applied;
    if (Status read = record->read(touched); !read) return read;
  }
  const auto roots = open_changed(host, records.back()->commit);
  Status synced = roots ? touched.sync(*roots) : fail(roots.error());
  // The kernel drops what it could not write.
  for (const auto& record : records) record->applied = synced.has_value();
  return synced ? record_round(host, records.back()->commit) : synced;
}

/// Its folder was deleted, on a disk that is still there.
bool was_deleted(const CopyHost& host, const StorageItem& item) {
  const auto copy = host.ledger.find(item);
  return copy &&
         (copy->at_own_path ? host.places.locate(item, *copy)
                            : identity_of(host.places.standby(item, *copy)))
             .empty() &&
         identity_of(host.places.above(item, copy->path)) == copy->above;
}

/// The stage is missing because its disk is.
bool awaits_disk(const CopyHost& host, const std::string& stage) {
  return std::ranges::any_of(host.ledger.state().copies, [&](const auto& one) {
    return host.places.stage(one.first, one.second) == stage &&
           host.places.locate(one.first, one.second).empty() && !was_deleted(host, one.first);
  });
}

}  // namespace

std::string journal_path(const CopyHost& host, const Items& items) {
  return host.places.folder() + "/journal-" + std::to_string(items.front().hash());
}

Status lock_standby(int root) {
  while (flock(root, LOCK_EX) != 0)
    if (errno != EINTR) return errno_fault("lock", "a standby copy");
  return {};
}

Status abandon_round(CopyHost& host, const StorageItem& item, Ledger::Write write) {
  const uint64_t round = host.ledger.find(item).value_or(Copy{}).round;
  return host.ledger.change(
      [&](LedgerState& state) {
        for (auto& [other, copy] : state.copies)
          if (copy.role == CopyRole::kStandby && copy.round == round) {
            copy.round = 0;
            // A power cut may have kept the stamps of writes, and not their data.
            if (state.settled.erase(other) != 0)
              copy.crash = std::to_string(round), copy.boot = host.boot;
          }
        return Status{};
      },
      write);
}

Result<bool> apply_journal(CopyHost& host, const StorageItem& first,
                           const Applier::Refused& refused) {
  const std::string path = journal_path(host, {first});
  const auto journal = Journal::open(path);
  if (!journal && journal.error().code == ErrorCode::kNotFound) return false;
  if (!journal && journal.error().code != ErrorCode::kInvalid &&
      (journal.error().code != ErrorCode::kUnavailable || awaits_disk(host, Journal::folder(path))))
    return fail(journal.error());
  const auto commit = journal ? decode_message(journal->record()) : fail(journal.error());
  bool applied = false;
  if (!commit) {
    if (Status noted = abandon_round(host, first); !noted) return fail(noted.error());
  } else if (std::ranges::equal(
                 commit->items, commit->bases, [&](const StorageItem& item, uint64_t base) {
                   const auto copy = host.ledger.find(item);
                   return copy && copy->role == CopyRole::kStandby && copy->round == base;
                 })) {
    const Status done = apply_commit(host, *journal, *commit, refused);
    applied = done.has_value();
    // kNotFound: a file to link to or to rename has vanished.
    if (!done && done.error().code != ErrorCode::kNotFound &&
        std::ranges::none_of(commit->items,
                             [&](const StorageItem& item) { return was_deleted(host, item); }))
      return fail(done.error());
    for (const StorageItem& item : commit->items)
      if (Status noted = applied ? Status{} : abandon_round(host, item); !noted)
        return fail(noted.error());
  }
  if (Status removed = Journal::remove(path); !removed) return fail(removed.error());
  return applied;
}

Status remove_stages(const CopyHost& host, const Items& items) {
  for (const StorageItem& item : items) {
    unlink(Journal::draft(journal_path(host, {item})).c_str());
    if (const auto copy = host.ledger.find(item); copy && copy->role == CopyRole::kStandby)
      if (Status removed = remove_tree(host.places.stage(item, *copy)); !removed) return removed;
  }
  return {};
}

Status apply_journals(CopyHost& host, const Items& items) {
  for (const StorageItem& item : items)
    if (Status settled = settle_log(host, item); !settled) return settled;
  for (const auto& one : host.ledger.state().copies) {
    struct stat info {};
    if ((lstat(journal_path(host, {one.first}).c_str(), &info) != 0 && errno == ENOENT) ||
        std::ranges::none_of(
            items, [&](const StorageItem& item) { return concerns(host, one.first, item); }))
      continue;
    if (const auto applied = apply_journal(host, one.first, ignore_refusal); !applied)
      return fail(applied.error());
  }
  return {};
}

Status finish_journals(CopyHost& host, const Items& items) {
  const Status applied = apply_journals(host, items);
  return applied ? remove_stages(host, items) : applied;
}

Status record_round(CopyHost& host, const Message& commit, Ledger::Write write) {
  const auto record = [&](LedgerState& state) {
    for (size_t i = 0; i < commit.items.size(); ++i) {
      Copy& copy = state.copies[commit.items[i]];
      if (write == Ledger::Write::kLater)
        state.settled.try_emplace(commit.items[i], copy.round);
      else
        state.settled.erase(commit.items[i]);
      if (copy.round == commit.round) continue;
      copy.lineage = commit.copies[i].lineage;
      copy.rank = commit.copies[i].rank;
      copy.digest = commit.copies[i].digest;
      copy.content = commit.copies[i].content;
      copy.round = commit.round;
      copy.taken = commit.copies[i].taken;
      copy.boot.clear();
      copy.needed_room = false;
    }
    return Status{};
  };
  return host.ledger.change(record, write);
}

Status apply_logged(CopyHost& host, RoundLog::Record& record, const Applier::Refused& refused) {
  const Status applied = apply_record(host, record, refused);
  return applied ? record_round(host, record.commit, Ledger::Write::kLater) : applied;
}

Status settle_log(CopyHost& host, const StorageItem& item) {
  const RoundLog::Records records = host.log.unsettled(item);
  if (records.empty()) return {};
  const Message& last = records.back()->commit;
  const auto follows = [&](const StorageItem& one) {
    const auto copy = host.ledger.find(one);
    return copy && copy->role == CopyRole::kStandby &&
           (copy->round == last.round || copy->round == last.bases.front());
  };
  const auto deleted = [&](const StorageItem& one) { return was_deleted(host, one); };
  const bool all_follow = std::ranges::all_of(last.items, follows);
  if (Status done = all_follow ? sync_records(host, records) : fail("a copy has left"); !done) {
    if (all_follow && std::ranges::none_of(last.items, deleted)) return done;
    for (const StorageItem& one : last.items)
      if (Status noted = follows(one) ? abandon_round(host, one) : Status{}; !noted) return noted;
  }
  host.log.release(records);
  return {};
}

void recover_log(CopyHost& host) {
  std::map<uint64_t, std::shared_ptr<RoundLog::Record>> by_base;
  for (const auto& record : host.log.load()) by_base.emplace(record->commit.bases.front(), record);
  const LedgerState state = host.ledger.state();
  for (const auto& one : state.copies) {
    const StorageItem& item = one.first;
    const uint64_t noted = one.second.round;
    const auto is_alike = [&](const StorageItem& other) {
      const auto copy = host.ledger.find(other);
      return copy && copy->role == CopyRole::kStandby && copy->round == noted;
    };
    if (noted == 0 || !is_alike(item) || !host.log.unsettled(item).empty()) continue;
    uint64_t round = state.settled.contains(item) ? state.settled.at(item) : noted;
    bool whole = round == noted;
    RoundLog::Records chain;
    while (const auto next = by_base.extract(round)) {
      round = chain.emplace_back(next.mapped())->commit.round;
      whole = whole || round == noted;
    }
    if (whole && chain.empty()) continue;
    if (whole && std::ranges::all_of(chain.back()->commit.items, is_alike)) {
      for (const auto& record : chain) host.log.keep(record);
      (void)record_round(host, chain.back()->commit, Ledger::Write::kLater);
    } else {
      (void)abandon_round(host, item, Ledger::Write::kIfPossible);
    }
  }
}

Result<bool> rescan(Tracker& tracker, const Root& root, const Copy& copy, OpSink& progress,
                    bool repairs) {
  constexpr size_t kMaxNamed = 1000;
  Manifest& manifest = tracker.manifest;
  const Hash128 known = manifest.digest();
  std::vector<std::string> changed;
  OpCallback noting(
      [&](const Op& op) {
        if (op.has_entry() && op.entry.kind == Entry::Kind::kFile && changed.size() < kMaxNamed)
          changed.push_back(op.path);
        return Status{};
      },
      &progress);
  tracker.changes.set_at_rest(true);
  manifest.commit(Manifest::Write::kLater);
  std::string unreadable;
  if (const Status done = scan(tracker.changes, root, noting, {.unreadable = &unreadable}); !done) {
    if (!repairs || unreadable.empty()) return fail(done.error());
    const auto [above, name] = split_path(unreadable);
    (void)unlinkat(open_beneath(root.fd.get(), above).get(), name.c_str(), 0);
    return fail(done.error().message);
  }
  if (manifest.digest() == copy.digest) return true;
  if (copy.role == CopyRole::kStandby && copy.whole() && manifest.digest() != known)
    tracker.damaged = true;
  // Someone may have written these on purpose, so a repair keeps them.
  if (changed.size() == kMaxNamed) manifest.set_all_origins();
  for (const std::string& path : changed)
    if (const auto before = manifest.find(path); before && before->origin.empty()) {
      Manifest::Known marked = *before;
      marked.origin = Manifest::kSamePath;
      manifest.put(path, marked, before);
    }
  manifest.commit();
  return false;
}

}  // namespace kith::copier
