#include "copier/send/outgoing_capture.h"

#include <algorithm>
#include <cassert>

#include "base/size_text.h"
#include "copier/tree/removals.h"

namespace kith::copier {
namespace {

/// Beside so many bytes, writing the manifest at once costs little.
constexpr int64_t kLargeRound = 8 << 20;
/// While a round waits for a freeze, its passes may send this much, or as much as it had before.
constexpr int64_t kSentWhileRefused = 64 << 20;

/// For a standby that lags. Docker waits 30 s for a health check to start, and only then fails it.
Duration long_freeze(const CopyHost& host) {
  constexpr Duration kMost = std::chrono::seconds(30);
  return std::max(host.max_freeze, std::min(15 * host.max_freeze, kMost));
}

}  // namespace

OutgoingCapture::OutgoingCapture(SendState& state, SendConnection& connection, bool first)
    : state_(state),
      job_(state.job),
      items_(state.items),
      connection_(connection),
      first_(first),
      capturer_(*this, job_.host.freezer, job_.host.places.folder()) {
  capturer_.experience = state_.experience;
}

OutgoingCapture::~OutgoingCapture() {
  state_.experience = capturer_.experience;
}

Status OutgoingCapture::send(Instant overdue, bool last) {
  const auto sources = items_.open();
  if (!sources) return fail(sources.error());
  confirm(*sources, last);
  // The passes of a move may have sent all of half a transaction, so that no look finds it.
  for (const Source& source : *sources)
    if (const std::string why = last && !job_.exact() ? torn(source) : ""; !why.empty())
      return fail(ErrorCode::kInvalid, why);
  if (first_) unswept_ = *sources;
  Status captured = take(*sources, overdue);
  unswept_ = {};
  if (!captured) return captured;
  if (Status sent = send_pending(*sources); !sent) return sent;
  const bool routine =
      !first_ && !last && !job_.order.idle && connection_.round_bytes() < kLargeRound;
  if (Status sent = connection_.end_capture(last); !sent) return sent;
  for (const Source& source : *sources) {
    const bool missed = !source.changes.ranges().miss().empty();
    source.changes.commit(routine && !missed ? Manifest::Write::kLater : Manifest::Write::kNow);
    ItemWatch& watch = items_.watches[source.how.item];
    watch.captured(job_.order.idle);
    if (!watch.racer(state_.marked).empty()) connection_.end_quiet();
  }
  state_.last_capture = {job_.order.idle, job_.order.frozen, job_.freeze_alarms};
  state_.report.captured(*sources, state_.marked);
  state_.scrubs.settle();
  return {};
}

Status OutgoingCapture::send_pending(Sources sources) {
  for (const Source& source : sources)
    if (Status sent = source.changes.manifest().send_pending(source.how.item, *this); !sent)
      return sent;
  return {};
}

Result<std::optional<Changes::Moved>> OutgoingCapture::send_briefly(
    std::vector<std::string> freezers) {
  connection_.end_quiet();
  const auto sources = items_.open_once();
  if (!sources) return fail(sources.error());
  if (!items_.complete() || items_.displaced() || !connection_.has_clearance()) return std::nullopt;
  freezers_ = std::move(freezers);
  auto moved = take_briefly(*sources);
  freezers_.reset();
  if (!moved || !*moved) return moved;
  Status sent = send_pending(*sources);
  if (sent) sent = connection_.end_brief_capture();
  if (!sent) return fail(sent.error());
  for (const Source& source : *sources) source.changes.commit(Manifest::Write::kLater);
  return moved;
}

Result<std::optional<Changes::Moved>> OutgoingCapture::take_briefly(Sources sources) {
  auto moved = capturer_.look_briefly(sources);
  if (!moved || !*moved) return moved;
  // Only a mark can have the standby keep what it has.
  for (const Source& source : sources)
    if (items_.watches[source.how.item].may_be_wiped(source.changes.last_look(), begun_))
      return std::nullopt;
  const auto taken = capturer_.take_briefly(sources, *this, **moved);
  if (!taken) return fail(taken.error());
  return *taken ? *moved : std::nullopt;
}

Result<std::vector<std::string>> OutgoingCapture::writers() {
  return freezers_ ? *freezers_ : items_.writers.freezers();
}

Result<OpenFiles> OutgoingCapture::open_files() {
  return freezers_ ? items_.writers.open_files_with(*freezers_) : items_.writers.open_files();
}

Status OutgoingCapture::send_loosely(Sources sources) {
  capturer_.confirm(sources);
  if (const auto moved = capturer_.look(sources); !moved) return fail(moved.error());
  if (Status sent = capturer_.pass(sources, *this); !sent) return sent;
  if (Status marked = attempt(false); !marked) return marked;
  for (const TrackerHold& tracker : items_.trackers) tracker->changes.commit();
  return {};
}

/// Has the files read again that may have missed a store, if that is due.
void OutgoingCapture::confirm(Sources sources, bool last) {
  if (last || (job_.order.idle && !state_.last_capture.idle) ||
      (job_.order.frozen && !state_.last_capture.frozen) ||
      job_.freeze_alarms != state_.last_capture.freeze_alarms) {
    for (const TrackerHold& tracker : items_.trackers) tracker->changes.confirm_all();
    return;
  }
  const Instant now = read_now().mono;
  const bool verifies = state_.report.verify_is_due();
  if (now < state_.confirm_at && !verifies) return;
  capturer_.confirm(sources, verifies || items_.displaced() ? Changes::Rereading::kInPass
                                                            : Changes::Rereading::kBetweenRounds);
  state_.confirmed(now);
  state_.whole_round_at = now + kRoundAtRestEvery;
}

/// A refused freeze leaves the round open, so the standby keeps what it has got. The connection
/// ends only when passes have made the standby's journal much larger.
Status OutgoingCapture::take(Sources sources, Instant overdue) {
  Setback& setback = connection_.setback;
  std::optional<int64_t> most_bytes;
  for (Duration retry = kFirstRetry;; retry = std::min(2 * retry, kLastRetry)) {
    const Duration before = thread_time() + pause_;
    setback.refused_pause.reset();
    const Instant long_freeze_at = state_.report.current_at() + lag_for_long_freeze(job_.order);
    const bool lags = read_now().mono >= long_freeze_at;
    max_freeze_ = lags ? long_freeze(job_.host) : job_.host.max_freeze;
    Status captured = capturer_.take(sources, *this, overdue);
    const int64_t bytes = connection_.round_bytes();
    if (!most_bytes) most_bytes = bytes + std::max(bytes, kSentWhileRefused);
    const auto latest = job_.latest();
    awaits_pause_ = !captured && setback.refused_pause && !setback.at_sink && latest &&
                    items_.complete() && job_.order.hand_over == 0 && bytes <= *most_bytes &&
                    !items_.replaced() && !job_.share.over;
    if (!awaits_pause_) return captured;
    job_.order.verify = latest->verify;
    job_.order.max_lag = latest->max_lag;
    state_.report_failure(captured.error(), setback);
    const Duration work = thread_time() + pause_ - before;
    setback.refused_pause.reset();
    const Duration longest = lags ? std::chrono::minutes(1) : long_freeze_at - read_now().mono;
    if (Status slept = job_.session.sleep(
            std::clamp<Duration>(kRetryPerWork * work, retry, std::max(retry, longest)));
        !slept)
      return slept;
    state_.report.begin_round(read_now().mono);
  }
}

void OutgoingCapture::show_lag_cause(Instant until) {
  if (first_ || !job_.exact() || awaits_pause_) return;
  const std::string text = lag_cause_.text(until - begun_, job_.order.interval, pause_);
  if (!text.empty()) state_.report.slowed(text);
}

Status OutgoingCapture::put(const Op& op) {
  assert(!frozen_);
  return connection_.put(op);
}

Status OutgoingCapture::progress(int64_t bytes) {
  if (bytes != 0 && first_) state_.report.read(bytes);
  if (bytes != 0) show_lag_cause(read_now().mono);
  state_.report.flowed(bytes, 0, connection_.round_bytes());
  return job_.session.check();
}

Status OutgoingCapture::attempt(bool sends) {
  assert(!frozen_);
  if (Status cleared = connection_.await_clearance(); !cleared) return cleared;
  Message mark{.kind = Message::Kind::kMark, .last = job_.order.hand_over != 0};
  if (sends) announce_pass(mark);
  state_.marked = read_now().mono;
  const Status answered = connection_.mark(mark);
  return answered && sends ? make_room() : answered;
}

BacklogMeter::Work OutgoingCapture::next_work() const {
  BacklogMeter::Work out{.link_was_slow = capturer_.sink_is_slow()};
  for (size_t i = 0; i < job_.items.size(); ++i) {
    if (items_.left_out().contains(i)) continue;
    const Tracker& tracker = *items_.trackers[i];
    const Changes::Moved& moved = tracker.changes.last_look();
    // The look at a tree without a manifest does not measure it.
    const bool unknown = tracker.manifest.empty();
    out.bytes += unknown ? connection_.first_size(i) : moved.bytes - moved.for_names;
    out.growth += moved.growth;
    out.first_copy = out.first_copy || unknown;
    out.unwatched = out.unwatched || !tracker.changes.watched();
  }
  return out;
}

/// Adds to the mark what the last look has found.
void OutgoingCapture::announce_pass(Message& mark) {
  state_.report.begin_pass(next_work(), read_now().mono);
  mark.items = job_.items;
  int64_t changed = 0;
  int64_t growth = 0;
  for (size_t i = 0; i < job_.items.size(); ++i) {
    const auto moved =
        items_.left_out().contains(i) ? Changes::Moved{} : items_.trackers[i]->changes.last_look();
    mark.changed.push_back(moved.bytes);
    lag_cause_.note(job_.items[i], items_.capture[i].file, moved, capturer_.sink_is_slow());
    mark.bytes.push_back(moved.growth);
    if (!items_.was_given_up(i)) changed += moved.bytes, growth += moved.growth;
    // The standby can begin to keep only before a round's first op.
    if (!connection_.has_ops() && !items_.after_restore(i) &&
        items_.watches[i].wants_keeping(moved, state_.stopped(), read_now().mono))
      mark.keep.push_back(job_.items[i]);
  }
  // What did not fit once is not sent again until it does.
  if (connection_.round_bytes() == 0)
    mark.patched = std::max<int64_t>(0, std::min(state_.refused.bytes, changed) - growth);
}

/// An unfinished copy is written directly, so each removal gives it room at once.
Status OutgoingCapture::make_room() {
  for (const Source& source : std::exchange(unswept_, {})) {
    const size_t index = source.how.item;
    if (items_.was_given_up(index) ||
        (state_.refused.cramped && index < items_.theirs.size() && !items_.theirs[index].whole()))
      if (Status sent = send_removals(source, *this); !sent) return sent;
  }
  return {};
}

Result<bool> OutgoingCapture::taken(Instant at) {
  if (!connection_.still_cleared()) return false;
  CopyHost& host = job_.host;
  bool latest = true;
  const auto note = [&](LedgerState& ledger) -> Status {
    if (Status same = items_.check_primary(ledger); !same) return same;
    latest = std::ranges::all_of(
        job_.items, [&](const StorageItem& item) { return host.captured_at[item] <= at; });
    for (size_t i = 0; i < job_.items.size() && latest; ++i) {
      Copy& copy = ledger.copies.at(job_.items[i]);
      if (!items_.left_out().contains(i)) note_capture(copy, items_.trackers[i]->manifest.digest());
      if (!job_.order.idle) copy.boot = host.boot;
      host.captured_at[job_.items[i]] = at;
      items_.capture[i] = copy;
    }
    return {};
  };
  // The last writes must leave a read-only or full disk too. If this host then forgets the capture
  // and stays the primary, the standby is ahead of it, and is set aside rather than overwritten.
  const Status noted = host.ledger.change(
      note, job_.order.idle ? Ledger::Write::kIfPossible : Ledger::Write::kRequired);
  return noted ? Result<bool>(latest) : fail(noted.error());
}

Status OutgoingCapture::sleep(Duration time) {
  return job_.session.sleep(std::min<Duration>(time, std::chrono::seconds(1)));
}

bool OutgoingCapture::accepts_race(uint8_t item) {
  return job_.order.hand_over == 0 &&
         items_.watches[item].accepts_race(items_.writers.outsider(job_.items[item]),
                                           read_now().mono) &&
         !items_.writers.doubt();
}

std::string OutgoingCapture::refuse_pause() {
  const std::string limit = span_text(max_freeze_);
  const std::string until = max_freeze_ < long_freeze(job_.host)
                                ? ". A freeze of " + span_text(long_freeze(job_.host)) +
                                      " is allowed once it lags by " +
                                      span_text(lag_for_long_freeze(job_.order))
                                : "";
  connection_.setback.refused_pause = Backlog::Cause::kFewWatches;
  for (const TrackerHold& tracker : items_.trackers)
    if (const std::string& why = tracker->changes.slowed();
        !why.empty() && capturer_.walk_time() > longest_pause() / 4)
      return why +
             ". The copy waits while its service writes, because the search for changes would "
             "freeze it for over " +
             limit + " (volumes.max_freeze_ms)" + until;
  connection_.setback.refused_pause = Backlog::Cause::kLongFreeze;
  const std::string& fault = capturer_.experience.snapshot_fault;
  LagCause last;
  for (size_t i = 0; i < job_.items.size(); ++i)
    if (!items_.left_out().contains(i))
      last.note(job_.items[i], items_.capture[i].file, items_.trackers[i]->changes.last_look(),
                false);
  return (last.file().empty() ? "its data" : last.file()) +
         " is in use, and reading all that may have changed would freeze its service for over " +
         limit + (fault.empty() ? "" : ". No ZFS snapshot can be used: " + fault) +
         ". The copy waits until it rests or the service stops" + until +
         ". To allow longer freezes, raise "
         "volumes.max_freeze_ms on the primary";
}

std::string OutgoingCapture::torn(const Source& source) {
  // The order may have changed while this round has waited for a commit.
  const SendOrder latest = job_.host.links.send_order(job_.set, job_.to).value_or(SendOrder{});
  std::string why = job_.host.file_mounts.torn(source, latest.idle || latest.hand_over != 0);
  if (why.empty()) why = Owner::torn(source);
  return why.empty() ? why : job_.items[source.how.item].text() + ": " + why;
}

void OutgoingCapture::paused(Duration time) {
  frozen_ = false;
  pause_ += time;
  state_.report.paused(time);
}

}  // namespace kith::copier
