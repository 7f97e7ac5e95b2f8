#include "copier/tree/instant_capture.h"

#include <fcntl.h>

#include <algorithm>
#include <ctime>
#include <limits>

#include "base/escape.h"
#include "base/size_text.h"
#include "copier/sqlite_file.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/file_reader.h"
#include "copier/tree/op_file.h"
#include "copier/tree/pass_plan.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// A process freezes when its system call returns, and that may be an fsync on a slow disk.
constexpr Duration kSlowestFreeze = std::chrono::seconds(2);
constexpr Duration kWaryFor = std::chrono::minutes(10);
/// A snapshot waits for the disks of its pool, so it spares no shorter pause.
constexpr Duration kWorthSnapshots = std::chrono::milliseconds(500);
constexpr size_t kHeldInMemory = 8 << 20;
constexpr int64_t kEnoughToMeasure = 8 << 20;
/// Testing the locks of more files costs more than asking Docker for its containers.
constexpr size_t kMaxLockTests = 64;

tl::unexpected<Error> pause_too_long(InstantCapturer::Owner& owner) {
  return fail(ErrorCode::kRefused, owner.refuse_pause());
}

/// Holding that much would mean a long pause, and a spill file behind which the project's commits
/// wait. The link needs the same time for it either way.
bool is_large_import(const Changes::Moved& moved) {
  constexpr int64_t kLarge = 128 << 20;
  return moved.growth > std::max(kLarge, moved.bytes / 2);
}

/// Ends a frozen pass that takes longer than was foreseen, unless it is nearly done: a disk that
/// has stalled once is no reason to lose the capture.
class PauseLimit final : public OpSink {
 public:
  /// It is nearly done while it has read `foreseen` bytes, give or take `little`.
  PauseLimit(OpSink& next, InstantCapturer::Owner& owner, Instant begun, int64_t foreseen,
             int64_t little)
      : next_(next),
        owner_(owner),
        until_(begun + owner.longest_pause()),
        left_(foreseen),
        little_(little) {}
  Status put(const Op& op) override { return next_.put(op); }
  Status progress(int64_t bytes) override {
    left_ -= bytes;
    return std::abs(left_) > little_ && read_now().mono > until_ ? pause_too_long(owner_)
                                                                 : next_.progress(bytes);
  }

 private:
  OpSink& next_;
  InstantCapturer::Owner& owner_;
  Instant until_;
  int64_t left_;
  int64_t little_;
};

double seconds(Duration time) {
  return std::max(std::chrono::duration<double>(time).count(), 1e-6);
}

std::string first_torn(InstantCapturer::Owner& owner, Sources sources) {
  for (const Source& source : sources)
    if (std::string why = owner.torn(source); !why.empty()) return why;
  return {};
}

Status send_all(InstantCapturer::Owner& owner, Sources sources, OpSink& sink, bool frozen,
                bool skips_zfs = false) {
  for (const Source& source : sources) {
    if (skips_zfs && is_on_zfs(source)) continue;
    Pass how = source.how;
    how.frozen = frozen;
    Status sent = send_changes(source.changes, source.root, sink, how);
    if (sent) continue;
    const bool raced = frozen && sent.error().code == ErrorCode::kUnavailable;
    if (!raced && !(frozen && sent.error().code == ErrorCode::kRefused)) owner.failed_at(how.item);
    if (!raced || !owner.accepts_race(how.item)) return sent;
  }
  return {};
}

}  // namespace

/// Nothing waits for the network while containers are frozen, or just before.
class InstantCapturer::HeldOps final : public OpSink {
 public:
  HeldOps(OpSink& sink, const std::string& folder) : sink_(sink), folder_(folder) {}

  Status progress(int64_t) override { return sink_.progress(0); }

  Status put(const Op& op) override {
    encode(op, buffer_);
    if (buffer_.size() < kHeldInMemory) return {};
    if (!file_) file_ = Fd(open(folder_.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
    if (file_ && usable_bytes(file_.get()) == 0)
      return fail(ErrorCode::kTooLarge,
                  "the disk for " + folder_ + " is nearly full. Free some space");
    if (!file_ || !write_at(file_.get(), buffer_, spilled_))
      return errno_fault("write to", folder_);
    spilled_ += buffer_.size();
    buffer_.clear();
    return {};
  }

  [[nodiscard]] OpSink& sink() { return sink_; }
  [[nodiscard]] uint64_t size() const { return spilled_ + buffer_.size(); }
  /// Drops the ops since it had that size.
  void cut(uint64_t kept) {
    spilled_ = std::min(spilled_, kept);
    buffer_.resize(static_cast<size_t>(kept - spilled_));
  }

  Status send() {
    const Fd file = std::move(file_);
    const Bytes last = std::exchange(buffer_, {});
    if (Status sent = read_ops(file.get(), 0, std::exchange(spilled_, 0), sink_); !sent)
      return sent;
    for (ByteView rest = last; !rest.empty();) {
      const auto op = take_op(rest);
      if (Status sent = op ? sink_.put(*op) : fail(op.error()); !sent) return sent;
    }
    return {};
  }

 private:
  OpSink& sink_;
  const std::string& folder_;
  Bytes buffer_;
  Fd file_;
  uint64_t spilled_ = 0;
};

Duration thread_time() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return std::chrono::seconds(now.tv_sec) + Duration(now.tv_nsec);
}

std::string InstantCapturer::Owner::refuse_pause() {
  return "reading the files that keep changing needs a pause of more than " +
         span_text(longest_pause()) + ". Stop the service first";
}

std::string stays_locked(const std::string& database) {
  return database +
         " is mounted as a single file and stays locked, and SQLite's journal is not copied. Mount "
         "its folder instead";
}

std::string InstantCapturer::Owner::torn(const Source& source) {
  const Root& root = source.root;
  return !root.only.empty() && has_exclusive_lock(open_file(root.fd.get(), root.only).get())
             ? stays_locked("the database " + escape_controls(root.only))
             : "";
}

int64_t InstantCapturer::readable_in(Duration budget) const {
  const size_t readers =
      budget > kPauseBudget && read_now().mono >= experience.wary_until ? frozen_readers() : 1;
  return static_cast<int64_t>(experience.bytes_per_second * seconds(budget) *
                              static_cast<double>(readers));
}

void InstantCapturer::list_open_files(Sources sources, bool anyway) {
  const Now now = read_now();
  for (const Source& source : sources) anyway = source.changes.wants_open_files(now) || anyway;
  if (!anyway) return;
  const auto files = owner_.open_files();
  for (const Source& source : sources) source.changes.set_open_files(files, now);
}

void InstantCapturer::confirm(Sources sources, Changes::Rereading when) {
  if (std::ranges::none_of(sources,
                           [](const Source& source) { return source.changes.has_unconfirmed(); }))
    return;
  list_open_files(sources, true);
  for (const Source& source : sources) source.changes.confirm(when);
}

Result<Changes::Moved> InstantCapturer::look_at_all(Sources sources, bool brief, Instant until) {
  Changes::Moved sum;
  Duration walks{};
  on_zfs_ = 0;
  for (const Source& source : sources) {
    const Duration before = thread_time();
    const auto moved = source.changes.look(source.root, brief, until);
    if (!moved && moved.error().code != ErrorCode::kUnavailable) owner_.failed_at(source.how.item);
    if (!moved) return moved;
    if (source.changes.blind()) walks += thread_time() - before;
    sum.any = sum.any || moved->any;
    sum.bytes += moved->bytes;
    sum.growth += moved->growth;
    sum.for_names += moved->for_names;
    sum.removed += moved->removed;
    sum.renamed += moved->renamed;
    if (is_on_zfs(source)) on_zfs_ += moved->bytes;
  }
  experience.walk_time = walks;
  return sum;
}

Result<Changes::Moved> InstantCapturer::look(Sources sources) {
  list_open_files(sources, false);
  return look_at_all(sources, false, kNever);
}

Status InstantCapturer::pass(Sources sources, OpSink& sink) {
  struct Counting final : OpSink {
    explicit Counting(OpSink& inner) : next(inner) {}
    Status put(const Op& op) override {
      sent += static_cast<int64_t>(op.bytes.size());
      if (op.has_entry() && op.entry.kind == Entry::Kind::kFile && files.size() <= kMaxLockTests)
        files.emplace_back(op.item, op.path);
      const Instant called = read_now().mono;
      Status taken = next.put(op);
      waited += read_now().mono - called;
      return taken;
    }
    Status progress(int64_t bytes) override {
      read += bytes;
      return next.progress(bytes);
    }
    OpSink& next;
    int64_t read = 0;
    int64_t sent = 0;
    Duration waited{};
    std::vector<std::pair<uint8_t, std::string>> files;
  } counting(sink);
  const Instant begun = read_now().mono;
  const Duration before = thread_time();
  const Status done = send_all(owner_, sources, counting, false);
  experience.sink_is_slow = counting.waited > std::max(kPauseBudget, (read_now().mono - begun) / 2);
  experience.met_lock = counting.files.size() > kMaxLockTests;
  for (const Source& source : sources)
    for (const auto& [item, path] : counting.files)
      experience.met_lock =
          experience.met_lock ||
          (item == source.how.item && source.root.only.empty() &&
           has_exclusive_lock(open_file_beneath(source.root.fd.get(), path).get()));
  // What a pause reads was written a moment ago, so it is in the page cache.
  if (counting.read >= kEnoughToMeasure && counting.sent < counting.read / 4)
    experience.bytes_per_second =
        static_cast<double>(counting.read) / seconds(thread_time() - before);
  return done;
}

bool InstantCapturer::snapshots_are_shorter(bool needs_pause) const {
  return (needs_pause || experience.took_snapshots) && owner_.has_snapshots() &&
         read_now().mono >= experience.snapshots_again_at &&
         on_zfs_ > readable_in(std::min(kWorthSnapshots, owner_.longest_pause() / 2));
}

tl::unexpected<Error> InstantCapturer::snapshots_failed(const Error& why) {
  experience.snapshot_fault = why.message;
  experience.snapshots_again_at = read_now().mono + kWaryFor;
  return fail(ErrorCode::kUnavailable, why.message);
}

Status InstantCapturer::take_snapshots(Sources sources, Snapshots& snapshots) {
  if (const Status taken = snapshots.take(); !taken) return snapshots_failed(taken.error());
  // The look before it must have found all that differs in it.
  for (const Source& source : sources)
    if (is_on_zfs(source) && !source.changes.quiet() && !owner_.accepts_race(source.how.item))
      return fail(ErrorCode::kUnavailable, "something that is not frozen writes to it");
  return {};
}

Result<bool> InstantCapturer::read_snapshots(Sources sources, Snapshots& snapshots, HeldOps& held) {
  std::vector<Source> as_then;
  for (const Source& source : sources) {
    if (!is_on_zfs(source)) continue;
    auto root = snapshots.open(source);
    if (!root) return (void)snapshots_failed(root.error()), false;
    as_then.push_back({source.changes, std::move(*root), source.how});
    as_then.back().how.of_snapshot = true;
  }
  experience.snapshot_fault.clear();
  if (Status sent = held.send(); !sent) return fail(sent.error());
  bool at_sink = false;
  OpCallback sink(
      [&](const Op& op) {
        Status put = held.sink().put(op);
        return at_sink = !put, put;
      },
      &held.sink());
  const Status sent = send_all(owner_, as_then, sink, true);
  if (sent) return true;
  // The round is undone, and the next one reads the trees themselves.
  if (!at_sink) (void)snapshots_failed(sent.error());
  return fail(sent.error());
}

Status InstantCapturer::read_frozen(Sources sources, HeldOps& held, Duration budget, Instant at,
                                    Snapshots* snapshots) {
  const Instant until = at + std::max(budget, kPauseBudget);
  const auto moved = look_at_all(sources, budget <= kPauseBudget, until);
  if (!moved && moved.error().code != ErrorCode::kUnavailable) return fail(moved.error());
  const int64_t bytes = !moved ? 0 : moved->bytes - (snapshots != nullptr ? on_zfs_ : 0);
  if (!moved || bytes > readable_in(std::min(budget, until - read_now().mono)))
    return budget == owner_.longest_pause() ? pause_too_long(owner_)
                                            : fail(ErrorCode::kUnavailable, "too much has changed");
  // A pass that is ended within a file leaves nothing behind, so that the round can go on.
  const uint64_t before = held.size();
  for (const Source& source : sources) source.changes.begin_try();
  PauseLimit limited(held, owner_, at, bytes, readable_in(kPauseBudget));
  const Status sent = send_all(owner_, sources, limited, true, snapshots != nullptr);
  const bool ended = !sent && sent.error().code == ErrorCode::kRefused;
  for (const Source& source : sources) source.changes.end_try(ended);
  if (ended) held.cut(before);
  return sent && snapshots != nullptr ? take_snapshots(sources, *snapshots) : sent;
}

Result<bool> InstantCapturer::frozen_pass(Sources sources, HeldOps& held, Duration budget,
                                          bool by_snapshots) {
  const auto writers = owner_.writers();
  if (!writers)
    return writers.error().code == ErrorCode::kUnavailable ? Result<bool>(false)
                                                           : fail(writers.error());
  const auto settled = [&](const Source& source) {
    return !source.changes.last_look().any || owner_.accepts_race(source.how.item);
  };
  if (writers->empty() && (owner_.needs_freeze() || !std::ranges::all_of(sources, settled)))
    return false;
  const auto snapshots = by_snapshots ? owner_.snapshots(sources) : std::unique_ptr<Snapshots>();
  if (!snapshots) return (void)snapshots_failed(snapshots.error()), false;
  list_open_files(sources, false);
  Instant at;
  Duration pause{};
  const Status read = freezer_.while_frozen(
      *writers, std::min(budget, kSlowestFreeze),
      [&]() -> Status {
        at = read_now().mono;
        if (!first_torn(owner_, sources).empty())
          return fail(ErrorCode::kUnavailable, "a commit is under way");
        owner_.frozen(*writers);
        experience.frozen_at = at;
        for (const Source& source : sources) source.changes.note_freeze();
        return read_frozen(sources, held, budget, at, snapshots->get());
      },
      pause, budget > kSlowestFreeze ? Freezer::Lane::kLocal : lane_);
  owner_.paused(pause);
  if (!read && read.error().code == ErrorCode::kRefused) experience.wary_until = at + kWaryFor;
  if (!read && read.error().code != ErrorCode::kUnavailable) return fail(read.error());
  // A container that started meanwhile was not frozen.
  const auto after = owner_.writers();
  if (!read || !after || *after != *writers) return false;
  auto whole = by_snapshots ? read_snapshots(sources, **snapshots, held) : true;
  return whole && *whole ? owner_.taken(at) : whole;
}

bool InstantCapturer::wants_settling(const Changes::Moved& moved) {
  constexpr int64_t kFewNames = 1 << 20;
  return moved.for_names > kFewNames;
}

Result<std::optional<Changes::Moved>> InstantCapturer::look_briefly(Sources sources) {
  list_open_files(sources, false);
  const auto moved = look_at_all(sources, true, read_now().mono + kPauseBudget);
  if (!moved && moved.error().code != ErrorCode::kUnavailable) return fail(moved.error());
  if (!moved || moved->bytes > readable_in(kPauseBudget / 2)) return std::nullopt;
  return *moved;
}

/// Two readings without an event show one instant, if the second finds no store.
Result<bool> InstantCapturer::read_running(Sources sources, OpSink& sink) {
  bool differs = false;
  OpCallback noting([&](const Op& op) { return differs = true, sink.put(op); }, &sink);
  const auto read = [&]() -> Result<bool> {
    for (const Source& source : sources) {
      Pass how = source.how;
      how.frozen = how.running = true;
      const Status sent = send_changes(source.changes, source.root, noting, how);
      if (!sent && sent.error().code == ErrorCode::kUnavailable) return false;
      if (!sent) return owner_.failed_at(how.item), fail(sent.error());
    }
    return std::ranges::all_of(sources, [](const Source& one) { return one.changes.quiet(); });
  };
  if (auto calm = read(); !calm || !*calm) return calm;
  if (Status sent = owner_.flush(); !sent) return fail(sent.error());
  const Instant at = read_now().mono;
  const auto again = look_briefly(sources);
  if (!again) return fail(again.error());
  if (!*again || !first_torn(owner_, sources).empty()) return false;
  differs = false;
  if (auto calm = read(); !calm || !*calm) return calm;
  return differs ? false : owner_.taken(at);
}

Result<bool> InstantCapturer::take_briefly(Sources sources, OpSink& sink,
                                           const Changes::Moved& moved) {
  constexpr Duration kStaysBusy = std::chrono::milliseconds(200);
  constexpr Duration kTriesFor = std::chrono::milliseconds(150);
  constexpr Duration kBetweenBarriers = std::chrono::seconds(1);
  const Instant now = read_now().mono;
  if (!moved.any) return first_torn(owner_, sources).empty() ? owner_.taken(now) : false;
  // Only after a freeze can a pass settle an open file for good.
  bool freezes = now < experience.busy_until ||
                 (wants_settling(moved) && now >= experience.frozen_at + kBetweenBarriers);
  // A freeze fails while an exec starts. Writers whose replies wait soon come to rest.
  for (;; freezes = false) {
    if (!freezes) {
      if (auto taken = read_running(sources, sink); !taken || *taken) return taken;
      experience.busy_until = now + kStaysBusy;
    }
    HeldOps held(sink, spill_folder_);
    auto taken = frozen_pass(sources, held, kPauseBudget, false);
    const bool refused = !taken && taken.error().code == ErrorCode::kRefused;
    if (refused) taken = false;
    if (Status sent = taken ? held.send() : Status{}; !sent) return fail(sent.error());
    if (!taken || *taken || refused || read_now().mono >= now + kTriesFor) return taken;
    const auto again = look_briefly(sources);
    if (!again || !*again) return again ? Result<bool>(false) : fail(again.error());
  }
}

Status InstantCapturer::take(Sources sources, OpSink& sink, Instant overdue) {
  constexpr Duration kGiveUp = std::chrono::seconds(30);
  constexpr Duration kImportsEnd = std::chrono::minutes(1);
  Instant hopeless = kNever;
  HeldOps held(sink, spill_folder_);
  PassPlan plan;
  for (int passes = 0;; ++passes) {
    const Duration before = thread_time();
    // A frozen pass or a sleep may have come after the last look.
    if (passes > 2)
      if (const auto moved = look(sources); !moved) return fail(moved.error());
    if (Status begun = owner_.attempt(passes > 0); !begun) return begun;
    if (passes > 0)
      if (Status sent = pass(sources, plan.holds_ops() ? held : sink); !sent) return sent;
    // The owner may not know yet of a container that has mounted that file alone.
    if (std::exchange(experience.met_lock, false)) list_open_files(sources, true);
    const Instant at = read_now().mono;
    const std::string torn = passes > 0 ? first_torn(owner_, sources) : "";
    const bool committing = !torn.empty();
    const auto moved = look(sources);
    if (!moved) return fail(moved.error());
    if (passes > 0 && lane_ == Freezer::Lane::kRounds && at < overdue + kImportsEnd &&
        is_large_import(*moved)) {
      plan = {};
      if (Status sent = held.send(); !sent) return sent;
      continue;
    }
    using enum PassPlan::Pause;
    // A frozen look walks the same trees, and no pass shortens that.
    const Duration walk = moved->any ? experience.walk_time : Duration{};
    const auto for_walk =
        static_cast<int64_t>(experience.bytes_per_second * walk / std::chrono::seconds(1));
    const auto planned =
        plan.after({moved->bytes + for_walk, readable_in(kShortPause), readable_in(kPauseBudget),
                    at >= overdue, experience.sink_is_slow});
    const bool by_snapshots = passes > 0 && snapshots_are_shorter(planned == kLongest);
    const auto pause = by_snapshots ? kLongest : planned;
    const Duration budget = pause == kLongest ? owner_.longest_pause()
                            : pause == kUsual ? kPauseBudget
                                              : kShortPause;
    const bool fits =
        walk < budget && moved->bytes - (by_snapshots ? on_zfs_ : 0) <= readable_in(budget - walk);
    const Result<bool> taken = budget == owner_.longest_pause() && !fits ? pause_too_long(owner_)
                               : committing && !moved->any               ? Result<bool>(false)
                               : !moved->any && !owner_.needs_freeze()   ? owner_.taken(at)
                               : pause != kNone && fits
                                   ? frozen_pass(sources, held, budget, by_snapshots)
                                   : false;
    if (!taken) {
      const Status sent = taken.error().code == ErrorCode::kRefused ? held.send() : Status{};
      return sent ? fail(taken.error()) : sent;
    }
    if (*taken) experience.took_snapshots = by_snapshots;
    if (Status sent = *taken || !plan.holds_ops() ? held.send() : Status{}; !sent || *taken)
      return sent;
    if (pause <= kShort) continue;
    if (at >= hopeless && committing) return fail(torn);
    if (at >= hopeless)
      return fail(
          "its files keep changing, and freezing the service's containers does not stop that. Stop "
          "whatever else writes to it");
    if (at >= overdue) hopeless = std::min(hopeless, at + kGiveUp);
    if (Status slept = owner_.sleep(std::max<Duration>(4 * (thread_time() - before), kPauseBudget));
        !slept)
      return slept;
  }
}

}  // namespace kith::copier
