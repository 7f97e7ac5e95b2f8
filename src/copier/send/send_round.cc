#include "copier/send/send_round.h"

#include <unistd.h>

#include <algorithm>
#include <cassert>

namespace kith::copier {
namespace {

/// A removal from a stopped service's data is sent once it has not grown for this long.
constexpr Duration kRemovalEnds = std::chrono::seconds(2);
/// Until then, a round looks for a brief pause. A short interval is no wish for long ones.
constexpr Duration kLeastPatience = std::chrono::seconds(2);
/// A first round that takes longer is followed by another at once.
constexpr Duration kBriefFirstRound = std::chrono::seconds(1);

/// Each brief round reads all files again that those before it have read, until a whole round.
constexpr Duration kSettlesWithin = std::chrono::seconds(1);
constexpr Duration kSettlesSoon = std::chrono::milliseconds(100);

/// The sets of a host wake together, so that they share a report to the agent, an answer from
/// Docker and a flush on the standby.
Instant next_round(Instant begun, Duration interval) {
  return begun + interval -
         (interval <= kLongestQuietInterval ? begun.time_since_epoch() % interval : Duration{});
}

}  // namespace

SendRound::SendRound(SendState& state, SendConnection& connection, Cause cause)
    : state_(state),
      job_(state.job),
      items_(state.items),
      connection_(connection),
      cause_(cause),
      capture_(state, connection, first_) {}

Result<Rest::Plan> SendRound::update() {
  if (ticket_ && ticket_->has_commits())
    for (const TrackerHold& tracker : items_.trackers) tracker->changes.doubt_racing_stores();
  auto brief = send_brief();
  if (!brief) return fail(brief.error());
  if (!*brief) state_.settle_at = kNever;
  auto plan = *brief ? std::move(**brief) : send_whole();
  const Instant now = read_now().mono;
  if (!first_ && now - begun_ - connection_.take_clearance_wait() > kLongestReplyWait / 2)
    state_.report.was_slow(now);
  return plan;
}

void SendRound::cover_commits() const {
  if (ticket_ && items_.complete()) ticket_->redeem();
}

/// Nothing: it takes a whole round.
Result<std::optional<Rest::Plan>> SendRound::send_brief() {
  if (cause_ != Cause::kReplies || !ticket_ || begun_ >= state_.settle_at || job_.order.idle ||
      job_.order.frozen != state_.last_capture.frozen ||
      job_.freeze_alarms != state_.last_capture.freeze_alarms)
    return std::nullopt;
  const RoutineChanges routine;
  const auto moved = capture_.send_briefly(ticket_->freezers());
  if (!moved) return fail(moved.error());
  if (!*moved) return std::nullopt;
  cover_commits();
  state_.settle_at = std::min(
      state_.settle_at, InstantCapturer::wants_settling(**moved)
                            ? begun_ + kSettlesSoon
                            : next_round(begun_, std::min(job_.order.interval, kSettlesWithin)));
  return Rest::Plan{state_.settle_at - read_now().mono};
}

Result<Rest::Plan> SendRound::send_whole() {
  const Duration before = thread_time();
  const Duration interval = job_.order.interval;
  const auto quiet = send_quiet();
  if (!quiet) return fail(quiet.error());
  if (!*quiet || cause_ == Cause::kWrite) state_.budget.spend(begun_, interval);
  if (*quiet) return rest_after(thread_time() - before);
  if (cause_ == Cause::kWrite) {
    const auto found = find_removals();
    if (!found) return fail(found.error());
    // It may be the start of `rm -r`, and the standby keeps only what one round removes.
    if (found->removed != 0 && found->renamed == 0)
      return Rest::Plan{next_round(begun_, interval) - read_now().mono};
  }
  const auto waits = removal_goes_on();
  if (!waits) return fail(waits.error());
  if (*waits) return Rest::Plan{kRemovalEnds};
  const bool verifies = state_.report.verify_is_due();
  const bool stops = job_.order.idle && !state_.last_capture.idle;
  if (Status read = verifies && items_.complete() ? state_.scrubs.run_all(job_.session) : Status{};
      !read)
    return fail(read.error());
  if (Status sent = capture_.send(begun_ + std::max(2 * interval, kLeastPatience), false); !sent)
    return fail(sent.error());
  cover_commits();
  const bool outdated = first_ && read_now().mono - begun_ >= kBriefFirstRound;
  state_.report.caught_up(!outdated);
  if (Status done = verifies ? connection_.verify() : Status{}; !done) return fail(done.error());
  if (stops && !first_) note_stop();
  if (first_ ? outdated : stops) return Rest::Plan{};
  return rest_after(verifies ? Duration{} : thread_time() - before);
}

/// False: it takes a whole round.
Result<bool> SendRound::send_quiet() {
  const WallTime looked = read_now().wall;
  if (!connection_.may_be_quiet(begun_) || job_.freeze_alarms != state_.last_capture.freeze_alarms)
    return false;
  const auto sources = items_.open();
  const auto moved = sources ? capture_.look(*sources) : fail(sources.error());
  if (!moved) return fail(moved.error());
  if (moved->any || !items_.complete() || !items_.content_flaw().empty()) return false;
  cover_commits();
  for (const Source& source : *sources) source.changes.commit(Manifest::Write::kLater);
  if (Status sent = connection_.send_quiet(begun_); !sent) return fail(sent.error());
  state_.marked = begun_;
  state_.report.still_current(begun_);
  note_stillness(*sources, looked);
  return true;
}

/// After a quiet look that began at `looked`.
void SendRound::note_stillness(Sources sources, WallTime looked) {
  if (!connection_.has_stream() || items_.displaced() ||
      std::ranges::count(job_.order.parts, job_.items, &LinkPart::items) == 0)
    return;
  Stillness still(looked);
  for (const Source& source : sources) {
    const StorageItem& item = job_.items[source.how.item];
    still.add_tree(source.changes, source.root,
                   is_volume(item) ? items_.capture[source.how.item].path : on_disk(item.name));
  }
  for (const std::string& path : clearance_files(job_.items)) still.add_name(path);
  if (still.possible()) still_ = std::move(still);
}

/// `mv` to another disk and `rm -r` take a while, and the standby has no use for the remains.
Result<bool> SendRound::removal_goes_on() {
  const Duration max_lag = job_.order.max_lag;
  if (!state_.stopped() || items_.after_restore(0) ||
      (max_lag != Duration{} && begun_ > state_.marked + max_lag / 2))
    return false;
  const auto found = find_removals();
  if (!found) return fail(found.error());
  return std::exchange(state_.last_capture.removed_since, found->removed) != found->removed &&
         found->removed != 0;
}

/// Only `removed` and `renamed`, of all items together.
Result<Changes::Moved> SendRound::find_removals() {
  const auto sources = items_.open();
  const auto moved = sources ? capture_.look(*sources) : fail(sources.error());
  if (!moved) return fail(moved.error());
  Changes::Moved sum;
  for (const Source& source : *sources) {
    sum.removed += source.changes.last_look().removed;
    sum.renamed += source.changes.last_look().renamed;
  }
  return sum;
}

/// The last writes have gone first. The next round walks the trees too, if there is time for it.
void SendRound::note_stop() {
  for (const TrackerHold& tracker : items_.trackers) tracker->changes.suspect_all();
  const auto roots = open_copies(job_.host, job_.items);
  if (!roots ||
      std::ranges::any_of(*roots, [](const Root& root) { return fsync(root.fd.get()) != 0; }))
    return;
  (void)job_.host.ledger.change([&](LedgerState& ledger) {
    if (Status same = items_.check_primary(ledger); !same) return same;
    for (const StorageItem& item : job_.items) ledger.copies.at(item).boot.clear();
    return Status{};
  });
}

Rest::Plan SendRound::rest_after(Duration work) {
  const Instant now = read_now().mono;
  const Instant paid =
      state_.pacing.after({begun_, state_.marked, now, capture_.pause(), work}, job_.order);
  const Duration interval = job_.order.interval;
  const Instant next = std::max(next_round(begun_, interval), paid);
  capture_.show_lag_cause(std::max(next, now));
  if (job_.order.idle || !RoundBudget::exists_for(interval)) return {next - now, std::move(still_)};
  // The lookout would keep it beyond the time at which it has a round to spare.
  if (paid > now || !state_.budget.has_round(now, interval)) return {next - now};
  return {next - now, std::move(still_), true};
}

Result<Rest::Plan> SendRound::pass(Duration& took) {
  constexpr Duration kShort = std::chrono::milliseconds(500);
  const auto sources = items_.open();
  if (!sources) return fail(sources.error());
  const Instant opened = read_now().mono;
  if (Status sent = capture_.send_loosely(*sources); !sent) return fail(sent.error());
  const Duration before = std::exchange(took, read_now().mono - opened);
  // More passes help only while each is shorter than the one before.
  const bool caught_up = took < kShort || (!first_ && took > before * 2 / 3);
  state_.report.passed(caught_up);
  return Rest::Plan{caught_up ? std::max(took, kShort) : Duration{}};
}

Result<bool> SendRound::hand_over() {
  if (Status alone = items_.writers.check(true); !alone) return fail(alone.error());
  for (const TrackerHold& tracker : items_.trackers)
    tracker->changes.suspect_all(), tracker->changes.ranges().forget();
  if (Status sent = capture_.send(Instant::min(), true); !sent) return fail(sent.error());
  // No task starts while this is held, and none has since the order was given.
  const ItemLocks::Hold hold = job_.host.locks.hold(job_.items, nullptr);
  const uint64_t decisions = job_.order.hand_over;
  if (!state_.read_order() || job_.order.hand_over != decisions) return false;
  const auto sources = items_.open();
  const auto moved = sources ? capture_.look(*sources) : fail(sources.error());
  if (!moved) return fail(moved.error());
  if (moved->any) return fail("something wrote to it after its service had stopped");
  assert(items_.complete() && !connection_.has_ops());
  const Status closed = job_.host.ledger.change([&](LedgerState& ledger) -> Status {
    if (Status same = items_.check_primary(ledger); !same) return same;
    for (const StorageItem& item : job_.items) {
      Copy& copy = ledger.copies.at(item);
      hand_over_to(copy, job_.to, decisions, state_.committed_round);
      copy.taken = read_now().wall;
      copy.boot.clear();
    }
    return {};
  });
  return closed ? Result<bool>(true) : fail(closed.error());
}

}  // namespace kith::copier
