#include "copier/receive/round.h"

#include <cassert>

#include "base/size_text.h"
#include "copier/kept.h"
#include "copier/receive/shortage.h"
#include "copier/receive/standby.h"
#include "copier/tree/new_pages.h"
#include "io/loop.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

/// An interrupted first copy reads again what it has written since the last one.
constexpr Duration kRoundCheckpoint = std::chrono::minutes(1);
/// A power cut costs a large transfer about this much, or twenty times as long as a sync takes.
constexpr Duration kWriteBackEvery = std::chrono::seconds(1);
constexpr size_t kWriteBackBytes = 2 << 20;

dev_t device_of(int fd) {
  struct stat info {};
  return fstat(fd, &info) == 0 ? info.st_dev : 0;
}

/// Restore points make way, if that is enough. `left`: what would stay free on that disk.
bool has_room(CopyHost& host, int disk, const std::function<int64_t(int)>& left) {
  const int64_t before = left(disk);
  return before >= 0 || (host.points.make_room(disk, -before) && left(disk) >= 0);
}

/// None unless a kept copy shares files with that tree.
std::optional<Keeper> keeper_for(CopyHost& host, const StorageItem& item, Manifest& manifest,
                                 const std::optional<Rewind>& rewind, const Root& root,
                                 const std::string& stage) {
  using enum Keeper::WithoutRoom;
  const auto make_room = [&host, disk = root.fd.get()](int64_t bytes) {
    const int64_t before = usable_bytes(disk);
    return host.points.make_room(disk, bytes) ? usable_bytes(disk) - before : 0;
  };
  if (rewind) {
    KeptCopy kept = rewind->kept;
    kept.form = KeptCopy::Form::kDifferences, kept.bytes = 0, kept.completing = !rewind->repairs;
    return Keeper(kept, root.fd.get(), stage, rewind->repairs ? kKeepBlocks : kRefuse, true,
                  make_room);
  }
  const auto needy = kept_in_completion(host.ledger, item);
  auto kept = find_kept(host.ledger, manifest.note(kOwedNote));
  if (!kept || !kept->shares_files()) kept = needy;
  if (!kept) return std::nullopt;
  return Keeper(*kept, root.fd.get(), stage, needy ? kRefuse : kSkip, kept->earlier(), make_room);
}

}  // namespace

Round::Round(CopyHost& host, const Items& items, Bases& bases, uint64_t before)
    : host_(host),
      items_(items),
      bases_(bases),
      before_(before),
      journal_(journal_path(host, items)) {
  if (before != 0) journal_.borrow_memory = [&host] { return host.log.admit_large(); };
}

Status Round::open() {
  if (!empty()) return {};
  auto roots = open_bases(host_, items_, bases_);
  if (!roots) return fail(roots.error());
  for (size_t i = 0; i < items_.size(); ++i) {
    const Copy copy = *host_.ledger.find(items_[i]);
    const std::optional<Rewind>& rewind = bases_.rewinds[i];
    Manifest& manifest = bases_.trackers[i]->manifest;
    auto root = rewind ? open_copy(rewind->kept.path, copy) : Result<Root>(std::move((*roots)[i]));
    if (!root) return fail(root.error());
    Part& part = parts_.emplace_back();
    part.root = std::move(*root);
    part.base = copy.round;
    part.journaled = copy.whole() || rewind || copy.at_own_path;
    if (!copy.whole() || rewind)
      if (Status ended = host_.points.cut_off(items_[i]); !ended) return ended;
    if (copy.at_own_path) part.own_changes.emplace(manifest, part.root);
    part.room = usable_bytes(part.root.fd.get());
    const std::string stage = host_.places.stage(items_[i], copy);
    if (part.journaled)
      part.keeper = keeper_for(host_, items_[i], manifest, rewind, part.root, stage);
    part.intake.emplace(static_cast<uint8_t>(i), manifest, part.root, stage,
                        part.journaled ? &journal_ : nullptr, part.keeper ? &*part.keeper : nullptr,
                        copy.at_own_path);
    if (bases_.arrived[i] != 0) part.intake->use_arrivals();
  }
  write_back_at_ = read_now().mono + 2 * kWriteBackEvery;
  checkpoint_at_ = read_now().mono + kRoundCheckpoint;
  return {};
}

Status Round::keep(const Op& op) {
  // A power cut can leave an unfinished copy with torn files under their final times.
  if (!parts_[op.item].journaled && op.offset == static_cast<uint64_t>(KeepCause::kDiffers))
    return {};
  // A rewind keeps this file anyway, and it may be the damaged one.
  if (const auto known = bases_.trackers[op.item]->manifest.find(op.path);
      bases_.rewinds[op.item] && known && !known->origin.empty())
    return {};
  const Fd file = parts_[op.item].intake->open_base(op.path);
  return file ? keep_good_file(host_, items_[op.item], op, file.get()) : Status{};
}

/// The next connection then compares the whole tree.
Status Round::note_dispute(size_t index, Status status) {
  if (status || status.error().code != ErrorCode::kConflict) return status;
  if (parts_[index].own_changes) ++bases_.trackers[index]->disputes;
  // No event tells of a change through a hard link outside the copy, as when a restore point goes.
  bases_.trackers[index]->changes.suspect_all();
  return status;
}

Status Round::note_failure(Status status) {
  failed_ = failed_ || !status;
  return status;
}

Status Round::put(const Op& op) {
  if (Status taken = note_failure(take(op)); !taken) return taken;
  unsynced_ += op.bytes.size();
  return unsynced_ < kWriteBackBytes || read_now().mono < write_back_at_
             ? Status{}
             : note_failure(write_back());
}

Status Round::take(const Op& op) {
  if (op.item >= items_.size() || bases_.apart[op.item])
    return fail(ErrorCode::kInvalid, "damaged copy data: no such volume");
  if (Status opened = open(); !opened) return opened;
  if (op.kind == Op::Kind::kKeep) return keep(op);
  // All items share the journal, so a barrier holds for all of them.
  if (op.kind == Op::Kind::kBarrier) return journal_.size() != 0 ? journal_.put(op) : Status{};
  if (op.kind == Op::Kind::kReplace && read_now().mono >= checkpoint_at_)
    if (Status synced = checkpoint(); !synced) return synced;
  Part& part = parts_[op.item];
  part.has_ops = true;
  Status taken = part.own_changes ? part.own_changes->check(op) : Status{};
  if (taken) taken = part.intake->put(op);
  if (note_dispute(op.item, taken)) return {};
  Error error{taken.error().code, items_[op.item].text() + ": " + taken.error().message};
  if (error.code == ErrorCode::kTooLarge) error.message += room_advice(host_, items_[op.item]);
  if (error.code == ErrorCode::kTooLarge && bases_.rewinds[op.item])
    bases_.trackers[op.item]->shortage = {error, part.room + part.room / 20,
                                          read_now().mono + std::chrono::hours(1)};
  return fail(error);
}

Status Round::no_room(size_t index, int64_t needed) const {
  return fail(ErrorCode::kTooLarge, "the disk for " + items_[index].text() +
                                        " is full there, and the next round needs " +
                                        size_text(needed) + room_advice(host_, items_[index]));
}

Status Round::check_room(const Message& mark) {
  if (mark.bytes.size() != items_.size()) return {};
  const auto roots = open_bases(host_, items_, bases_);
  const auto own_disk = open_root(host_.places.folder());
  if (!roots || !own_disk) return fail(roots ? own_disk.error() : roots.error());
  // A changed block lies in the journal, and may need a new place in its file too.
  std::map<dev_t, int64_t> needed;
  std::vector<size_t> journaled;
  for (size_t i = 0; i < items_.size(); ++i) {
    if (bases_.apart[i] || (!host_.ledger.find(items_[i])->whole() && !bases_.rewinds[i])) continue;
    journaled.push_back(i);
    const int64_t patched = is_definition(items_[i]) ? 0 : mark.patched;
    needed.try_emplace(device_of((*roots)[i].fd.get()), patched).first->second +=
        std::max<int64_t>(0, mark.bytes[i] - (empty() ? bases_.arrived[i] : 0));
  }
  if (journaled.empty()) return {};
  const auto left_on = [&](int fd) {
    const int64_t bytes = needed[device_of(fd)];
    return (std::cmp_greater(bytes, JournalWriter::kBuffer) ? bulk_bytes(fd) : usable_bytes(fd)) -
           bytes;
  };
  int journal_disk = own_disk->get();
  journal_.elsewhere.clear();
  for (const size_t i : journaled)
    if (const int fd = (*roots)[i].fd.get(); !is_definition(items_[i]) &&
                                             device_of(fd) != device_of(journal_disk) &&
                                             left_on(fd) > left_on(journal_disk)) {
      journal_disk = fd;
      journal_.elsewhere = host_.places.stage(items_[i], *host_.ledger.find(items_[i]));
    }
  needed[device_of(journal_disk)] += mark.patched;
  // The error names the item that grows most.
  std::ranges::sort(journaled, std::greater(), [&](size_t i) {
    return std::pair(mark.bytes[i], mark.changed.empty() ? 0 : mark.changed[i]);
  });
  const auto is_short = [&](int fd) { return !has_room(host_, fd, left_on); };
  for (const size_t i : journaled)
    if (const int fd = (*roots)[i].fd.get(); is_short(fd)) return no_room(i, needed[device_of(fd)]);
  if (!is_short(journal_disk)) return {};
  return fail(ErrorCode::kTooLarge,
              "the disk for Docker's data is full there, and the next round needs " +
                  size_text(mark.patched) + ". Free some space");
}

Status Round::write_back() {
  const Instant begun = read_now().mono;
  for (Part& part : parts_)
    if (Status synced = part.intake->write_back(); !synced) return synced;
  if (Status synced = journal_.write_back(); !synced) return synced;
  const Instant now = read_now().mono;
  write_back_at_ = now + std::max(kWriteBackEvery, 20 * (now - begun));
  unsynced_ = 0;
  return {};
}

Status Round::checkpoint() {
  for (Part& part : parts_)
    if (Status synced = note_failure(part.intake->checkpoint()); !synced) return synced;
  checkpoint_at_ = read_now().mono + kRoundCheckpoint;
  return {};
}

void Round::interrupt() {
  if (!failed_ && !logged_) journal_.leave();
}

Status Round::seal(size_t index, Message& commit) {
  Part& part = parts_[index];
  Tracker& tracker = *bases_.trackers[index];
  const Copy own = *host_.ledger.find(items_[index]);
  if (own.whole() && !own.lineage.ancestor_of(commit.copies[index].lineage))
    return fail("the copy of " + items_[index].text() + " there is not an ancestor of this one");
  if (Status sealed = part.intake->seal(); !sealed) return sealed;
  if (part.own_changes && part.own_changes->has_ops()) {
    if (Status same = part.own_changes->check_again(); !same) return same;
    commit.at_own_path.push_back(items_[index]);
  }
  if (const int64_t bytes = part.intake->journaled_bytes();
      !has_room(host_, part.root.fd.get(), [&](int fd) { return usable_bytes(fd) - bytes; }))
    return no_room(index, bytes);
  if (!bases_.apart[index] && tracker.manifest.digest() != commit.copies[index].digest) {
    tracker.manifest.clear();
    return fail("the list of the files of " + items_[index].text() +
                " there is wrong, so it is made again");
  }
  // Before a copy counts as whole, and while the primary can still repair it.
  if (!part.journaled) {
    OpCallback unheard;
    const auto scanned = rescan(tracker, part.root, own, unheard);
    if (!scanned) return fail(scanned.error());
    if (tracker.manifest.digest() != commit.copies[index].digest) return changed_by_others();
  }
  assert(bases_.apart[index] || tracker.manifest.digest() == commit.copies[index].digest);
  commit.bases.push_back(part.base);
  if (!part.keeper || (!bases_.rewinds[index] && !part.keeper->has_changed())) return {};
  commit.kept.push_back(part.keeper->kept());
  return part.keeper->sync();
}

/// It changes nothing that the host publishes, and no other set builds on the round before it.
bool Round::is_routine(const Message& commit) const {
  for (size_t i = 0; i < items_.size(); ++i) {
    const Copy own = *host_.ledger.find(items_[i]);
    if (own.round != before_ || own.rank != commit.copies[i].rank ||
        own.content != commit.copies[i].content)
      return false;
  }
  return before_ != 0 && !commit.last && commit.kept.empty() && commit.at_own_path.empty();
}

Status Round::settle() {
  if (Status settled = settle_log(host_, items_.front()); !settled) return settled;
  return host_.ledger.find(items_.front())->round == parts_.front().base ? Status{}
                                                                         : changed_by_others();
}

Status Round::log(ByteView ops, Message commit) {
  assert(before_ != 0 && !commit.last && commit.kept.empty());
  commit.copies = as_committed(std::move(commit.copies));
  std::vector<int> roots;
  for (const Part& part : parts_) roots.push_back(part.root.fd.get());
  const auto fewer = only_new_pages(ops, roots);
  if (!fewer) return fail(fewer.error());
  auto record = host_.log.append(*fewer, commit);
  if (record && !*record) {
    if (Status settled = settle(); !settled) return settled;
    record = host_.log.append(*fewer, commit);
  }
  if (!record) return fail(record.error());
  logged_ = std::move(*record);
  for (size_t i = 0; logged_ && i < parts_.size(); ++i)
    logged_->has_ops.push_back(parts_[i].has_ops);
  return {};
}

Status Round::commit(Message message, WallTime taken) {
  return note_failure(store(std::move(message), taken));
}

Status Round::store(Message message, WallTime taken) {
  if (Status opened = open(); !opened) return opened;
  if (message.items != items_ || message.round == 0 || !message.bases.empty() ||
      !message.kept.empty() || !message.at_own_path.empty())
    return fail(ErrorCode::kInvalid, "damaged copy data: a commit");
  for (size_t i = 0; i < items_.size(); ++i) {
    if (Status sealed = note_dispute(i, seal(i, message)); !sealed) return sealed;
    message.copies[i].taken = taken;
  }
  if (const auto ops = journal_.repeatable(); ops && is_routine(message))
    if (Status durable = log(*ops, message); !durable || logged_) return durable;
  if (Status settled = settle(); !settled) return settled;
  if (journal_.size() == 0 && message.kept.empty()) return record_round(host_, message);
  return journal_.commit(encode(message));
}

Status Round::apply() {
  const auto refused = [&](uint8_t item, const std::string& path, const std::string& why) {
    parts_[item].intake->note_refusal(path, why);
  };
  if (logged_) {
    if (Status applied = apply_logged(host_, *logged_, refused); !applied) return applied;
  } else {
    const auto applied = apply_journal(host_, items_.front(), refused);
    if (!applied) return fail(applied.error());
    if (!*applied && journal_.size() != 0) return changed_by_others();
  }
  const auto write = logged_ ? Manifest::Write::kLater : Manifest::Write::kNow;
  for (Part& part : parts_)
    if (Status finished = part.intake->finish(write); !finished) return finished;
  for (size_t i = 0; i < items_.size(); ++i)
    if (!bases_.apart[i]) bases_.trackers[i]->disputes = 0;
  for (std::optional<Rewind>& rewind : bases_.rewinds) rewind.reset();
  std::ranges::fill(bases_.arrived, 0);
  bases_.net_growth.clear();
  Items staged;
  for (size_t i = 0; i < items_.size(); ++i)
    if (!logged_ || parts_[i].has_ops) staged.push_back(items_[i]);
  return remove_stages(host_, staged);
}

}  // namespace kith::copier
