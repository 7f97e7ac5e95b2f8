#include "copier/jobs.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "base/listed.h"
#include "copier/checkpoint/checkpoint_store.h"
#include "copier/checkpoint/checkpoints.h"
#include "copier/content.h"
#include "copier/folder_probe.h"
#include "copier/installation.h"
#include "copier/kept.h"
#include "copier/kept_tree.h"
#include "copier/left_volumes.h"
#include "copier/points/point_jobs.h"
#include "copier/privacy.h"
#include "copier/receive/departures.h"
#include "copier/receive/former_entries.h"
#include "copier/receive/read_only.h"
#include "copier/receive/standby.h"
#include "copier/restore/replacements.h"
#include "copier/tree/capturer.h"
#include "copier/tree/journal.h"
#include "copier/work_space.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

/// Of a copy that no container uses, as its files are now.
Result<Hash128> digest_at_rest(CopyHost& host, const StorageItem& item, const Copy& copy,
                               const std::string& path) {
  const auto root = host.places.open(item, path, copy);
  if (!root) return fail(root.error());
  const TrackerHold tracker = host.trackers.acquire(item, copy);
  if (copy.role != CopyRole::kStandby) tracker->changes.suspect_all();
  OpCallback unheard;
  const auto scanned = rescan(*tracker, *root, copy, unheard);
  return scanned ? Result<Hash128>(tracker->manifest.digest()) : fail(scanned.error());
}

Status install_all(CopyHost& host, const Items& items) {
  for (const StorageItem& item : items)
    if (Status installed = host.places.install(item); !installed) return installed;
  return {};
}

/// `chosen`: as they were before the promotion. One that was in use keeps its owner's modes.
void keep_arrivals_private(const CopyHost& host, const Copies& chosen, const Items& moving) {
  Items arriving;
  for (const auto& [item, copy] : chosen)
    if (copy.role != CopyRole::kPrimary || std::ranges::count(moving, item) != 0)
      arriving.push_back(item);
  CopyTops(host).keep_private(arriving);
}

/// Sets a whole standby copy aside, and fails, unless its files are those that it received.
Status check_standby(CopyHost& host, const StorageItem& item, const CopyJob& job) {
  const auto damaged = [&] {
    return fail(ErrorCode::kInvalid, "files in the standby copy of " + item.text() +
                                         " were changed or removed there, so it is not used. `kith "
                                         "volume prune --dry-run` lists what is left of it");
  };
  const auto copy = host.ledger.find(item);
  // An agent that restarts before it has recorded the refusal asks again.
  const uint64_t move = job.kind == CopyJob::Kind::kTake ? job.rank.decisions : 0;
  for (const KeptCopy& kept : host.ledger.state().kept)
    if (move != 0 && kept.item == item && kept.refused == move && !(copy && copy->whole()))
      return damaged();
  if (!copy || copy->role != CopyRole::kStandby || !copy->whole() || copy->at_own_path) return {};
  const std::string path = host.places.locate(item, *copy);
  if (path.empty()) return {};
  const auto digest = digest_at_rest(host, item, *copy, path);
  if (!digest) return fail(digest.error());
  if (*digest == copy->digest) return {};
  if (Status kept = host.places.set_aside(item, Places::Why::kDamaged, move); !kept) return kept;
  return damaged();
}

/// In one write, so that a set is never half promoted.
Status make_primaries(CopyHost& host, const Copies& copies, const CopyRank& rank) {
  Rng rng(random_number());
  for (const auto& [item, copy] : copies)
    if (Status ended = host.points.cut_off(item); !ended) return ended;
  return host.ledger.change([&](LedgerState& state) {
    forget_overlapping(state.copies, copies);
    for (auto [item, copy] : copies) {
      // Senders hold no lock on the item, and may have noted a capture or new content since
      // `copies` was read.
      if (const Copy& latest = state.copies[item];
          latest.role == CopyRole::kPrimary && latest.lineage.branch() == copy.lineage.branch())
        copy = latest;
      assert(copy.whole());
      make_primary(copy, copy.rank.below(rank) ? rank : copy.rank, rng);
      copy.boot = host.boot;
      state.copies[item] = std::move(copy);
    }
    return Status{};
  });
}

/// For a whole copy. False: it is the primary already, or the host's own, and stays where it is.
Result<bool> needs_installing(CopyHost& host, const StorageItem& item, const Copy& copy) {
  if (copy.role == CopyRole::kPrimary) {
    if (!host.places.check_outside(item, copy.path)) return false;  // an older kith has copied it
    const auto content = open_content(host, item, Occasion::kStart);
    if (!content) return fail(content.error());
    if (content->displaced || content->path == host.ledger.find(item).value_or(copy).path)
      return false;
  }
  if (const std::string found = copy.at_own_path ? host.places.locate(item, copy) : "";
      !found.empty() && found != host.places.standby(item, copy)) {
    const Status same = host.places.check_same_place(item, copy);
    return same ? Result<bool>(false) : fail(same.error());
  }
  const Status ready = check_installable(host, item, copy);
  return ready ? Result<bool>(true) : fail(ready.error());
}

/// After `compose down -v`, the next `compose up` must be able to make the volume here too.
void unmark_dropped(CopyHost& host, const CopyJob& job) {
  if (std::ranges::none_of(job.items, is_definition)) return;
  for (const auto& [item, copy] : host.ledger.state().copies)
    if (copy.role == CopyRole::kStandby && host.links.source_of(item).from.none() &&
        std::ranges::count(job.elsewhere, item) + std::ranges::count(job.items, item) == 0)
      host.places.remove_marker(item);
}

/// Names the data, the host and, for a protected host, the projects.
std::string why_not_promotable(const Copies& all, const CopyJob& job) {
  const std::vector<std::string> projects = projects_defined_in(job.items);
  std::vector<std::string> data;
  std::vector<std::string> lacking;
  for (const StorageItem& item : user_items(job.items)) {
    data.push_back(item.text());
    if (!all.contains(item) || !all.at(item).whole()) lacking.push_back(item.text());
  }
  if (lacking.empty()) lacking = data.empty() ? std::vector<std::string>{"the data"} : data;
  return (job.host.empty() ? "that host" : job.host) + " has no complete copy of " +
         listed(lacking) + (projects.empty() ? "" : " for " + listed(projects));
}

/// Adds the job's copies to `chosen`, and those that are not in their places to `moving`.
Status choose_promoted(CopyHost& host, const CopyJob& job, Copies& chosen, Items& moving) {
  const Copies all = host.ledger.state().copies;
  if (!promotable(all, job.items)) return fail(ErrorCode::kInvalid, why_not_promotable(all, job));
  const bool primary = job.kind == CopyJob::Kind::kResume;
  Items elsewhere;
  for (const StorageItem& item : job.items) {
    const Copy& copy = all.at(item);
    if (primary && copy.role != CopyRole::kPrimary)
      return fail(item.text() + " was handed over to another host");
    if (job.round != 0 && copy.round != job.round)
      return fail(ErrorCode::kInvalid,
                  "the copy of " + item.text() + " there is not the one that was handed over");
    // A higher rank starts nothing, so an item in trouble must not keep it from the others.
    if (primary && job.rank != CopyRank{}) continue;
    const auto moves = needs_installing(host, item, copy);
    if (!moves) return fail(moves.error());
    if (*moves) elsewhere.push_back(item);
  }
  for (const StorageItem& item : job.items) chosen[item] = all.at(item);
  moving.insert(moving.end(), elsewhere.begin(), elsewhere.end());
  return {};
}

using Failed = std::map<StorageItem, std::string>;

/// Calls `step` with the job of the items that are in no part, and then with that of each part
/// that has not failed yet. Only the error of the first ends it.
Status each_part(const CopyJob& job, Failed& failed,
                 const std::function<Status(const CopyJob&)>& step) {
  CopyJob one = job;
  one.elsewhere.insert(one.elsewhere.end(), job.items.begin(), job.items.end());
  const auto narrow = [&](const auto& belongs) {
    one.items.clear();
    one.winner.clear();
    for (size_t i = 0; i < job.items.size(); ++i) {
      if (!belongs(job.items[i])) continue;
      one.items.push_back(job.items[i]);
      if (i < job.winner.size()) one.winner.push_back(job.winner[i]);
    }
  };
  const auto has = [](const Items& part, const StorageItem& item) {
    return std::ranges::binary_search(part, item);
  };
  narrow([&](const StorageItem& item) {
    return std::ranges::none_of(job.parts, [&](const Items& part) { return has(part, item); });
  });
  if (!one.items.empty() || job.parts.empty())
    if (Status done = step(one); !done) return done;
  for (const Items& part : job.parts) {
    if (failed.contains(part.front())) continue;
    narrow([&](const StorageItem& item) { return has(part, item); });
    if (const Status done = step(one); !done)
      for (const StorageItem& item : part) failed[item] = done.error().message;
  }
  return {};
}

Status promote(CopyHost& host, const CopyJob& job, Failed& failed) {
  Copies chosen;
  Items moving;
  if (Status found = each_part(
          job, failed,
          [&](const CopyJob& part) { return choose_promoted(host, part, chosen, moving); });
      !found)
    return found;
  if (Status noted = make_primaries(host, chosen, job.rank); !noted) return noted;
  unmark_dropped(host, job);
  keep_arrivals_private(host, chosen, moving);
  return each_part(job, failed, [&](const CopyJob& part) {
    Items own = part.items;
    std::erase_if(own, [&](const auto& item) { return std::ranges::count(moving, item) == 0; });
    return install_all(host, own);
  });
}

/// The copy that the folder which containers use is, or becomes.
Result<Copy> in_use(CopyHost& host, const CopyJob& job, const StorageItem& item, bool create,
                    Places::Why why = Places::Why::kDiverged) {
  Copy fresh{CopyRole::kPrimary};
  if (!create) (void)open_content(host, item);
  auto known = host.ledger.find(item);
  const auto real = host.places.real_path(item);
  if (!real) return fail(real.error());
  fresh.path = *real;
  if (create) host.places.remove_marker(item);
  // The owner may have removed or renamed a folder above it.
  if (std::error_code later; create && known && known->role == CopyRole::kPrimary && !real->empty())
    std::filesystem::create_directories(parent_of(*real), later);
  if (item.kind == StorageItem::Kind::kVolume) {
    const auto volume = create ? host.engine.create(item.name, {}) : host.engine.volume(item.name);
    if (!volume) return fail(volume.error());
    fresh.path = volume->mountpoint;
    fresh.labels = volume->labels;
  } else if (create && known && known->file) {
    if (!Fd(open(fresh.path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0644)) && errno != EISDIR)
      return errno_fault("create", fresh.path);
  } else if (create && mkdir(fresh.path.c_str(), 0755) != 0 && errno != EEXIST) {
    return errno_fault("create", fresh.path);
  }
  const auto root = open_tree(fresh.path);
  if (!root) return fail(root.error());
  if (Status local = check_file_system(root->fd.get(), item.text(), false); !local)
    return fail(local.error());
  fresh.file = !root->only.empty();
  fresh.root = fresh.file ? kSingleName : identity_of(fresh.path);
  fresh.above = identity_of(parent_of(fresh.path));
  const bool same = known && (fresh.file ? host.places.locate(item, *known) == fresh.path
                                         : known->root == fresh.root);
  if (same && known->whole()) {
    known->path = fresh.path;  // it may have been renamed, with a link to it
    return *known;
  }
  const auto begin = [&]() -> Result<Copy> {
    const bool home = is_later_home(item, job.host, job.at_own_path);
    const Status laid_out = is_rest(item)
                                ? host.places.rest(item, fresh.path).claim(fresh.path, create, home)
                                : Status{};
    return laid_out ? Result<Copy>(fresh) : fail(laid_out.error());
  };
  if (!known || same) return begin();
  // With `create` the primary may be lost, and an unfinished copy all that is left of it.
  if (Status cleared =
          known->whole() || create
              ? host.places.set_aside(item, known->whole() ? why : Places::Why::kDamaged)
              : host.places.discard(item);
      !cleared)
    return fail(cleared.error());
  return begin();
}

Status claim(CopyHost& host, const CopyJob& job) {
  // The owner of a unit may make a volume again that was deleted on another host.
  const bool grows = std::ranges::any_of(host.ledger.state().copies, [](const auto& one) {
    return is_definition(one.first) && one.second.role == CopyRole::kPrimary;
  });
  Copies chosen;
  for (const StorageItem& item : job.items) {
    auto copy = in_use(host, job, item, is_anchor(item),
                       grows ? Places::Why::kReplaced : Places::Why::kDiverged);
    if (!copy) return fail(copy.error());
    chosen[item] = std::move(*copy);
  }
  return make_primaries(host, chosen, job.rank);
}

/// Item by item, so that a volume without a whole copy does not cost the others theirs.
Status take(CopyHost& host, const CopyJob& job) {
  Items moving;
  Copies chosen;
  for (const StorageItem& item : job.items) {
    const auto own = host.ledger.find(item);
    // The user was told of this copy, and expects its data.
    if (own && own->role == CopyRole::kStandby && own->whole() &&
        host.places.locate(item, *own).empty())
      return fail(ErrorCode::kInvalid,
                  "the standby copy of " + item.text() +
                      " there was removed, or its disk is not mounted. To start without it, forget "
                      "it with `kith volume rm --force --node " +
                      job.host + " " + item.name + "`, and move again");
    const auto ready = own && own->whole() ? needs_installing(host, item, *own) : gone(item);
    if (!ready && !is_lasting(ready.error())) return fail(ready.error());
    if (ready.value_or(true)) moving.push_back(item);
    auto copy = ready ? Result<Copy>(*own) : in_use(host, job, item, true);
    if (!copy) return fail(copy.error());
    chosen[item] = std::move(*copy);
  }
  if (Status noted = make_primaries(host, chosen, job.rank); !noted) return noted;
  unmark_dropped(host, job);
  keep_arrivals_private(host, chosen, moving);
  return install_all(host, moving);
}

Status retire(CopyHost& host, const StorageItem& item, const Lineage& winner) {
  (void)open_content(host, item);  // what the owner has put there is kept like any other write
  std::optional<Copy> copy = host.ledger.find(item);
  if (!copy || copy->role != CopyRole::kPrimary) return {};
  const std::string found = host.places.locate(item, *copy);
  // It is compared with the winner when its disk is back.
  if (found.empty() && lacks_its_disk(item, *copy)) {
    copy->role = CopyRole::kClosed;
    copy->round = copy->lineage.branch();
    return host.ledger.put(item, *copy);
  }
  if (found.empty() || has_left_its_unit(item, *copy, winner)) return host.ledger.forget(item);
  if (Status unused = host.places.check_unused(item, copy->path); !unused) return unused;
  const auto digest = digest_at_rest(host, item, *copy, found);
  if (!digest) return fail(digest.error());
  if (rewind_to(*copy, *digest, winner)) return host.ledger.put(item, *copy);
  Status kept = host.places.set_aside(item);
  if (kept && item.kind == StorageItem::Kind::kPath) host.places.mark_absence(item, *copy, {});
  return kept;
}

/// A standby copy becomes earlier content, which expires.
Status set_deleted_aside(CopyHost& host, const StorageItem& item) {
  const auto copy = host.ledger.find(item);
  if (!copy) return {};
  const std::string from = host.places.standby(item, *copy);
  if (copy->role != CopyRole::kStandby) return host.places.set_aside(item, Places::Why::kDeleted);
  if (host.places.locate(item, *copy) == from && has_entries(from)) {
    host.points.outlive(item, host.trackers);
    KeptCopy kept = host.places.new_kept(item, copy->path, KeptCopy::kEarlierPrefix + random_id());
    kept.bytes = measure(from).value_or(TreeSize{}).allocated;
    if (Status noted = host.ledger.change(
            [&](LedgerState& state) { return state.kept.push_back(kept), Status{}; });
        !noted)
      return noted;
    if (Status moved = move_folder(from, kept.path); !moved) {
      if (!name_exists(kept.path)) (void)remove_kept(host, kept);
      return moved;
    }
  }
  (void)remove_tree(host.places.stage(item, *copy));
  if (Status removed = host.places.discard(item); !removed) return removed;
  host.places.remove_marker(item);
  return Journal::remove(journal_path(host, {item}));
}

Status discard(CopyHost& host, const CopyJob& job) {
  if (const auto kept = find_kept(host.ledger, job.kept)) return discard_kept(host, *kept);
  for (const StorageItem& item : job.items) {
    const Copy copy = host.ledger.find(item).value_or(Copy{});
    if (copy.role == CopyRole::kPrimary)
      return fail(ErrorCode::kConflict, item.text() + " has become the primary copy there");
    if (Status left = leave_files_to_kept(host, item, host.places.standby(item, copy)); !left)
      return left;
  }
  for (const StorageItem& item : job.items) host.points.discard(item);
  Status done = host.places.discard_all(job.items);
  for (const StorageItem& item : job.items) {
    if (host.ledger.find(item)) continue;
    host.places.remove_marker(item);
    if (Status removed = Journal::remove(journal_path(host, {item})); !removed) done = removed;
  }
  return done;
}

/// A planned move has waited for that. After any other promotion, a large one goes on beside the
/// containers.
void complete_small_kept(CopyHost& host, const StorageItem& item) {
  if (const auto kept = kept_in_completion(host.ledger, item);
      kept && completes_quickly(host.places, *kept))
    (void)complete_kept(host, *kept);
}

/// The error is lasting if it concerns the data itself, which a running container cannot bear.
Status probe_items(CopyHost& host, const CopyJob& job, ProbedMounts& passed) {
  for (const StorageItem& item : job.items) {
    const auto copy = host.ledger.find(item);
    if (!copy) continue;
    const auto path = copy->role == CopyRole::kPrimary ? find_disk(host, item, *copy)
                                                       : host.places.locate(item, *copy);
    if (path && path->empty() && is_missing(host, item, *copy))
      return fail(missing_text(item, *copy, job.host));
    if (path && path->empty()) continue;  // a missing standby is made again
    Status usable = path ? probe_folder(*path, item.text(), &passed) : fail(path.error());
    // The owner may have removed or replaced it just now.
    if (!usable && path)
      usable = access(path->c_str(), F_OK) != 0 && vanished() ? Status{}
                                                              : probe_folder(*path, item.text());
    if (!usable && host.ledger.check_settled(item) &&
        host.ledger.find(item).value_or(Copy{}).restored == copy->restored)
      return usable;
  }
  return {};
}

/// Puts back one that was deleted. A protected host does not need that, since it has the gate.
void restore_marker(CopyHost& host, const StorageItem& item) {
  const auto stands_by = [&](const std::optional<Copy>& copy) {
    return copy && copy->role == CopyRole::kStandby && !copy->at_own_path;
  };
  if (!stands_by(host.ledger.find(item)) || is_standby_marker(host.places.marker_path(item)))
    return;
  const ReceiveOrder order = host.links.source_of(item);
  if (order.from.none() || (is_volume(item) && !order.project) || host.links.excludes(item) ||
      std::ranges::any_of(order.items, is_definition))
    return;
  const ItemLocks::Hold pin = host.locks.pin(item);
  if (const auto copy = host.ledger.find(item);
      pin && stands_by(copy) && host.places.locate(item, *copy) == host.places.standby(item, *copy))
    host.places.mark_absence(item, *copy, order.from_name);
}

Status probe(CopyHost& host, const CopyJob& job, Failed& failed) {
  ProbedMounts passed;
  const auto disks = [&](const CopyJob& part) { return probe_items(host, part, passed); };
  if (Status usable = each_part(job, failed, disks); !usable) return usable;
  const Status docker = probe_folder(host.places.folder(), "Docker's data", &passed);
  if (docker)
    return each_part(job, failed, [&](const CopyJob& part) {
      for (const StorageItem& item : part.items) restore_marker(host, item);
      for (const StorageItem& item : part.items) drop_former_entries(host, item);
      return host.rehearsal.run(part.items, read_now().mono);
    });
  // Containers run on beside a full disk, but a failed one has their programs.
  return docker.error().code == ErrorCode::kTooLarge ? fail(docker.error().message) : docker;
}

Status vacate_places(CopyHost& host, const Items& items) {
  for (const StorageItem& item : items) {
    // Either keeps a promotion out. The first lets the rounds go on.
    ItemLocks::Hold hold = host.locks.pin(item);
    if (!hold) hold = host.locks.hold({item}, nullptr);
    if (Status settled = host.ledger.check_settled(item); !settled) return settled;
    if (Status vacated = host.places.vacate(item); !vacated) return vacated;
    hold.reset();
    restore_marker(host, item);
  }
  (void)host.rehearsal.run(items, read_now().mono);  // this ends the warning at once
  return {};
}

Result<bool> has_own_writes(CopyHost& host, const CopyJob& job) {
  for (size_t i = 0; i < std::min(job.items.size(), job.winner.size()); ++i) {
    if (std::ranges::count(job.at_own_path, job.items[i]) != 0) continue;
    const auto content = open_content(host, job.items[i]);
    std::optional<Copy> copy = host.ledger.find(job.items[i]);
    if (!content || !copy) return content ? gone(job.items[i]) : fail(content.error());
    const TrackerHold tracker = host.trackers.borrow(job.items[i], *copy);
    tracker->changes.set_at_rest(false);
    tracker->changes.confirm_all();
    tracker->changes.suspect_all();
    OpCallback unheard;
    if (Status scanned = scan(tracker->changes, content->root, unheard); !scanned)
      return fail(scanned.error());
    if (!rewind_to(*copy, tracker->manifest.digest(), job.winner[i])) return true;
  }
  return false;
}

/// Brings the copies to rest, and checks those that are to be used.
Status prepare_job(CopyHost& host, const CopyJob& job) {
  using enum CopyJob::Kind;
  for (const StorageItem& item : job.items) {
    if (Status settled = host.ledger.check_settled(item); !settled) return settled;
    if (Status moved = host.places.finish_moving(item); !moved && job.kind != kDiscard)
      return moved;
    // A held part is checked again and again, and that renames nothing.
    if (job.kind == kResume && std::ranges::count(host.links.left(), item) != 0) continue;
    if (Status back = unshelter(parent_of(host.places.folder()), item); !back) return back;
  }
  // A copy that has no room for its journal can still be deleted.
  if (Status finished = finish_journals(host, job.items); !finished) {
    if (job.kind != kDiscard) return finished;
    for (const StorageItem& item : job.items)
      if (Status noted = abandon_round(host, item); !noted) return noted;
    for (const StorageItem& item : job.items) host.log.release(host.log.unsettled(item));
  }
  if (Status closed = close_in_place(host, job); !closed) return closed;
  if (job.kind == kPromote || job.kind == kTake)
    for (const StorageItem& item : job.items) {
      // The home may have changed again since the copy came.
      if (is_rest(item) && !is_later_home(item, job.host, job.at_own_path))
        if (Status noted = host.places.rest(item, host.ledger.find(item).value_or(Copy{}).path)
                               .set_joins(false);
            !noted)
          return noted;
      if (Status kept = keep_departed(host, item, job.round != 0); !kept) return kept;
      if (Status intact = check_standby(host, item, job); !intact) return intact;
    }
  return {};
}

Status run_step(CopyHost& host, const CopyJob& job) {
  using enum CopyJob::Kind;
  switch (job.kind) {
    case kSetAside:
      for (const StorageItem& item : job.items)
        if (Status kept = set_deleted_aside(host, item); !kept) return kept;
      return {};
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
    case kResume:
    case kPromote:
    case kProbe:
    case kCompare:
    case kVacate:
      break;
  }
  return {};
}

Status run_job(CopyHost& host, const CopyJob& job, Failed& failed) {
  const ItemLocks::Hold hold = host.locks.hold(job.items, nullptr);
  if (Status ready = each_part(job, failed, std::bind_front(prepare_job, std::ref(host))); !ready)
    return ready;
  if (job.kind == CopyJob::Kind::kPromote || job.kind == CopyJob::Kind::kTake) {
    Items promoted = job.items;
    std::erase_if(promoted, [&](const StorageItem& item) { return failed.contains(item); });
    host.points.seal(promoted, host.trackers);
    for (const StorageItem& item : job.items) complete_small_kept(host, item);
  }
  if (job.kind == CopyJob::Kind::kResume || job.kind == CopyJob::Kind::kPromote)
    return promote(host, job, failed);
  return each_part(job, failed, std::bind_front(run_step, std::ref(host)));
}

/// The names become parts of paths, and a restore's trees come from a repository.
Status check_data_job(const DataJob& job) {
  constexpr int64_t kMostFiles = int64_t{1} << 40;
  const auto plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '_' || c == '.' || c == '-';
  };
  if (job.name.empty() || job.name.size() > kMaxDataName || !std::ranges::all_of(job.name, plain))
    return fail(ErrorCode::kInvalid, "the name " + job.name + " must have 1 to " +
                                         std::to_string(kMaxDataName) +
                                         " letters, digits, dots, dashes or underscores");
  if (job.trees.size() > kMaxDataItems)
    return fail(ErrorCode::kInvalid, "a project can have " + std::to_string(kMaxDataItems) +
                                         " volumes, folders and files on one host, and this has " +
                                         std::to_string(job.trees.size()));
  for (const DataTree& tree : job.trees)
    if (std::ranges::count(job.trees, tree.item, &DataTree::item) != 1 || tree.files < 0 ||
        tree.files > kMostFiles || static_cast<uint64_t>(tree.bytes) > kMaxFileSize)
      return fail(ErrorCode::kInvalid,
                  tree.item.text() + " is named twice, or has an impossible size");
  return {};
}

Status run_data_job(CopyHost& host, const DataJob& job, DataJobEnd& end) {
  using enum DataJob::Kind;
  const auto store = [](auto result, auto& into) -> Status {
    if (!result) return fail(result.error());
    into = std::move(*result);
    return {};
  };
  if (Status valid = job.kind == kDrop || job.kind == kMeasure ? Status{} : check_data_job(job);
      !valid)
    return valid;
  switch (job.kind) {
    case kCheckpoint:
      return store(take_checkpoint(host, job), end.checkpoint);
    case kCancel:
      cancel_checkpoint(host, job.name);
      break;
    case kRelease:
      return release_checkpoint(host, job);
    case kMeasure:
      end.work = measure_work_space(host);
      break;
    case kDrop:
      return drop_checkpoints(host, job.except);
    case kStage:
      for (const DataTree& tree : job.trees)
        if (const std::string root = parent_of(host.places.folder());
            std::ranges::count(sheltered_volumes(root), tree.item) != 0) {
          const ItemLocks::Hold hold = host.locks.hold({tree.item}, nullptr);
          if (Status back = unshelter(root, tree.item); !back) return back;
        }
      return store(stage_replacement(host, job), end.staged);
    case kReplace:
      return store(replace_items(host, job), end.kept);
    case kUnstage:
      return unstage_replacement(host, job.name);
    case kPoints:
      return store(answer_point_order(host, job.name, job.points), end.points);
  }
  return {};
}

}  // namespace

DataJobEnd answer_data_job(CopyHost& host, const DataJob& job) {
  DataJobEnd end{job.id};
  if (Status done = run_data_job(host, job, end); !done) end.error = done.error();
  return end;
}

CopyJobEnd answer_job(CopyHost& host, const CopyJob& job) {
  CopyJobEnd end{job.id, {}};
  Status done;
  // These three do not hold the items, because that would end a link.
  if (job.kind == CopyJob::Kind::kProbe) {
    done = probe(host, job, end.failed);
  } else if (job.kind == CopyJob::Kind::kCompare) {
    const auto differs = has_own_writes(host, job);
    end.differs = differs.value_or(false);
    if (!differs) done = fail(differs.error());
  } else if (job.kind == CopyJob::Kind::kVacate) {
    done = vacate_places(host, job.items);
  } else {
    done = run_job(host, job, end.failed);
    for (const StorageItem& item : job.items) drop_manifests(host, item);
  }
  if (!done) end.error = done.error().message, end.lasting = is_lasting(done.error());
  return end;
}

}  // namespace kith::copier
