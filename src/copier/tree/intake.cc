#include "copier/tree/intake.h"

#include <unistd.h>

#include "copier/tree/capturer.h"
#include "copier/tree/file_moves.h"

namespace kith::copier {

Intake::Intake(uint8_t item, Manifest& manifest, const Root& root, std::string stage,
               JournalWriter* journal, Keeper* keeper, bool in_use)
    : item_(item),
      manifest_(manifest),
      root_(root),
      stage_(std::move(stage)),
      journal_(journal),
      in_use_(in_use),
      follower_(manifest, root, keeper) {
  if (journal_ == nullptr) open_applier(root.fd.get());
}

void Intake::open_applier(int root) {
  applier_.emplace(std::vector{root}, std::vector{stage_}).refused =
      [this](uint8_t, const std::string& path, const std::string& why) { note_refusal(path, why); };
  applier_->paced = true;
}

void Intake::note_refusal(const std::string& path, const std::string& why) {
  constexpr size_t kMaxRefusals = 1000;
  if (refusals_.size() < kMaxRefusals) refusals_[path] = why;
}

Status Intake::close_file() {
  if (Status filled = arrival_ ? arrival_->advance(nullptr) : Status{}; !filled) return filled;
  arrival_.reset();
  const auto written = applier_ ? applier_->close_file() : std::optional<struct stat>();
  if (!written) return fail(written.error());
  follower_.close_file(journal_ == nullptr ? *written : std::nullopt);
  return {};
}

Fd Intake::open_base(const std::string& path) {
  const auto known = manifest_.find(path);
  return known ? follower_.open_base(path, *known) : Fd();
}

Status Intake::write_beside(Op op) {
  constexpr int64_t kCheckEvery = 1 << 20;
  constexpr int64_t kPerName = 4096;
  const bool adds = op.kind == Op::Kind::kData || op.kind == Op::Kind::kReplace;
  if (adds && (unchecked_ += static_cast<int64_t>(op.bytes.size()) + kPerName) > kCheckEvery) {
    unchecked_ = 0;
    if (bulk_bytes(root_.fd.get()) == 0)
      return fail(ErrorCode::kTooLarge, "the disk is full there");
  }
  op.item = 0;
  unsynced_ = true;
  return applier_->put(op);
}

Status Intake::open_stage() {
  if (staged_) return {};
  auto folder = private_folder(stage_, std::to_string(batch_));
  if (!folder) return fail(folder.error());
  staged_ = std::move(*folder);
  open_applier(staged_.get());
  return {};
}

Result<bool> Intake::stages(const Op& op) {
  const bool single = in_use_ && !root_.only.empty();
  const bool always = single || (in_use_ && op.entry.size <= kSmallJournal);
  const bool small = !always && journal_->holds(op.entry.size);
  if ((small || op.kind == Op::Kind::kPut) && staged_ && open_file_beneath(staged_.get(), op.path))
    return true;
  if (small) return false;
  Fd base;
  if (op.kind == Op::Kind::kPut) {
    // Copying a file that has more than doubled takes less room than journaling its growth.
    const auto known = manifest_.find(op.path);
    const auto rewritten = [&](const Entry& old) {
      return single || old.mtime_s != op.entry.mtime_s || old.mtime_ns != op.entry.mtime_ns;
    };
    if (!known || !known->stamped() ||
        (always ? !rewritten(known->entry)
                : op.entry.size < 2 * known->entry.size + kSmallJournal) ||
        !manifest_.links_to(op.path).empty() || !(base = follower_.open_base(op.path, *known)))
      return single ? Result<bool>(changed_by_others()) : false;
    renamed_in_.insert(split_path(op.path).first);
  }
  if (Status opened = open_stage(); !opened) return fail(opened.error());
  const Status begun = arrival_ ? arrival_->adopt(staged_.get(), std::move(base))
                       : base   ? copy_file(base.get(), staged_.get(), op.path)
                                : Status{};
  return begun ? Result<bool>(true) : fail(begun.error());
}

Status Intake::place_staged() {
  if (!staged_) return {};
  if (Status synced = applier_->sync(); !synced) return synced;
  applier_.reset();
  staged_ = Fd();
  return journal_->put({.kind = Op::Kind::kPlace, .item = item_, .offset = batch_++});
}

Status Intake::recall(const Op& hashes) {
  if (!arrival_) return fail("a file that had arrived is gone there, so it is sent again");
  const auto data = arrival_->recall(hashes, manifest_.seed());
  if (!data) return fail(data.error());
  if (!arrival_->is_in_place()) return put(*data);
  const Status followed = follower_.put(*data);
  return followed ? arrival_->advance(&*data) : followed;
}

Status Intake::put(const Op& op) {
  using enum Op::Kind;
  if (op.kind == kHashes) return recall(op);
  if (!op.writes_blocks())
    if (Status closed = close_file(); !closed) return closed;
  if (journal_ == nullptr) {
    if (op.kind == kBarrier) return {};
    const Status followed = follower_.put(op);
    return followed ? write_beside(op) : followed;
  }
  const auto puts = [&](Entry::Kind kind) { return op.has_entry() && op.entry.kind == kind; };
  if (op.kind == kBarrier || op.kind == kMove || op.kind == kPlace || puts(Entry::Kind::kFolder) ||
      puts(Entry::Kind::kHardLink))
    if (Status placed = place_staged(); !placed) return placed;
  if (op.kind == kBarrier) return journal_->put(op);
  if (!op.writes_blocks()) {
    if (arrivals_ && puts(Entry::Kind::kFile)) arrival_ = Arrival::find(arrivals_.get(), op);
    const auto staged = puts(Entry::Kind::kFile) ? stages(op) : false;
    if (!staged) return fail(staged.error());
    file_staged_ = *staged;
  }
  if (Status followed = follower_.put(op); !followed) return followed;
  if (arrival_ && arrival_->is_adopted()) {
    Op in_place = op;
    if (op.kind == kReplace) in_place.kind = kPut;
    const Status filled = op.writes_blocks() ? arrival_->advance(&op) : Status{};
    return filled ? write_beside(std::move(in_place)) : filled;
  }
  if (file_staged_) return write_beside(op);
  if (staged_ && op.kind == kRemove)
    if (Status removed = write_beside(op); !removed) return removed;
  journaled_ += static_cast<int64_t>(op.bytes.size() + op.path.size());
  if (op.kind != kMove && op.kind != kPlace) return journal_->put(op);
  Op numbered = op;
  numbered.offset = op.kind == kPlace ? batch_++ : batch_;
  return journal_->put(numbered);
}

Status Intake::checkpoint() {
  if (Status closed = close_file(); !closed) return closed;
  if (Status synced = applier_ ? applier_->sync() : Status{}; !synced) return synced;
  return journal_ == nullptr ? finish() : Status{};
}

Status Intake::write_back() {
  return !std::exchange(unsynced_, false) || syncfs(root_.fd.get()) == 0
             ? Status{}
             : errno_fault("sync", "the copy");
}

Status Intake::seal() {
  if (journal_ == nullptr) return checkpoint();
  if (Status closed = close_file(); !closed) return closed;
  if (Status placed = place_staged(); !placed) return placed;
  for (const std::string& path : renamed_in_)
    if (const auto known = manifest_.find(path); known && known->is(Entry::Kind::kFolder))
      if (Status sent = put({Op::Kind::kPut, item_, path, known->entry}); !sent) return sent;
  if (Status healthy = manifest_.health(); !healthy) return healthy;
  return follower_.check_bases();
}

Status Intake::finish(Manifest::Write write) {
  if (Status stamped = follower_.stamp(); !stamped) return stamped;
  // After routine rounds, the end of the connection waits.
  if (write == Manifest::Write::kNow) wait_for_next_tick();
  for (const auto& [path, why] : std::exchange(refusals_, {}))
    if (manifest_.find(path))
      manifest_.set_flaw(
          path, why + ". Remove that attribute, or keep the copy on a file system that takes it");
  manifest_.commit(write);
  return manifest_.health();
}

}  // namespace kith::copier
