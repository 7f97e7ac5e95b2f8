#include "volumes/copier/send/sender.h"

#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <ctime>
#include <deque>
#include <thread>

#include "base/escape.h"
#include "base/shell_word.h"
#include "base/size_text.h"
#include "io/loop.h"
#include "volumes/copier/clearance.h"
#include "volumes/copier/content.h"
#include "volumes/copier/scrubs.h"
#include "volumes/copier/send/backlog_meter.h"
#include "volumes/copier/send/item_watch.h"
#include "volumes/copier/send/lag_cause.h"
#include "volumes/copier/send/pacing.h"
#include "volumes/copier/send/writers.h"
#include "volumes/parents.h"
#include "volumes/sqlite_file.h"
#include "volumes/tree/arrivals.h"
#include "volumes/tree/file_moves.h"
#include "volumes/tree/instant_image.h"
#include "volumes/tree/removals.h"

namespace kith::volumes {
namespace {

using namespace std::chrono_literals;
using enum Message::Kind;

constexpr Duration kFirstRetry = 200ms;
constexpr Duration kLastRetry = 3s;
/// After a refusal that took a scan of both copies, or that only a user can fix.
constexpr int kRetryPerWork = 10;
/// How often files are read again that were read right after a change.
constexpr Duration kConfirmEvery = 30s;
/// How often a part at rest gets a whole round, and not only a mark.
constexpr Duration kRoundAtRestEvery = 5min;
/// Up to this interval, an unchanged set sends kQuiet in place of most rounds.
constexpr Duration kLongestQuietInterval = 2s;
/// A removal from a stopped service's data is sent once it has not grown for this long.
constexpr Duration kRemovalEnds = 2s;
/// Beside so many bytes, writing the manifest at once costs little.
constexpr int64_t kLargeRound = 8 << 20;

/// While a round waits for a freeze, its passes may send this much, or as much as it had before.
constexpr int64_t kSentWhileRefused = 64 << 20;

bool can_read(const Root& root, const std::string& path) {
  const Fd file = open_file_beneath(root.fd.get(), root.only.empty() ? path : root.only);
  if (!file) return vanished();
  Bytes buffer(kChunk);
  for (uint64_t at = 0;; at += buffer.size())
    if (const auto got = read_at(file.get(), buffer, at); !got || *got < buffer.size())
      return got.has_value();
}

/// The items of an order that one connection carries. While the standby lacks an added item, that
/// has a connection of its own, so that its first copy holds up no round of the others.
struct Share {
  enum class Kind : uint8_t { kAll, kAdded, kOthers, kPart };
  Kind kind;
  Items items;
  std::atomic<bool>& over;  ///< the added items have arrived
};

/// A handover closes all copies in one round, and so does the one of a move.
std::vector<Items> connections_of(const SendOrder& order) {
  if (order.parts.empty()) return {order.items};
  std::vector<Items> out;
  Items going;
  for (const LinkPart& part : order.parts) {
    out.push_back(part.items);
    if (!part.stays) going.insert(going.end(), part.items.begin(), part.items.end());
  }
  std::ranges::sort(going);
  return order.hand_over != 0 || order.interval == Duration{} ? std::vector<Items>{going} : out;
}

class Sender final : public OpSink, public InstantImager::Owner {
 public:
  Sender(CopyHost& host, Session& session, const Items& set, const NodeId& to, const Share& share)
      : host_(host),
        session_(session),
        set_(set),
        share_(share),
        items_(share.items),
        to_(to),
        images_(*this, host.freezer, host.places.folder()) {}

  /// Returns the added items, if it has ended because they need a connection of their own.
  Items run() {
    for (Duration retry = kFirstRetry; !handed_over_ && added_.empty() && !share_.over;
         retry = std::min(2 * retry, kLastRetry)) {
      const Duration before = thread_time();
      worked_ = false;
      sink_failed_ = pause_refused_ = false;
      failed_item_.reset();
      Status done = connection();
      if (replaced()) done = {};
      const bool blamed = !done && failed_item_ && !sink_failed_ && items_.size() > 1;
      if (blamed)
        watches_[*failed_item_].failed(
            {is_lasting(done.error()) ? ErrorCode::kInvalid : ErrorCode::kFailed,
             items_[*failed_item_].text() + ": " + done.error().message},
            read_now().mono);
      const bool no_room = wire_ && wire_->refused_for_room;
      wire_.reset();
      trackers_.clear();
      if (!done && is_lasting(done.error()))
        refused_bytes_ = std::max(refused_bytes_, round_bytes_);
      cramped_ = cramped_ || no_room;
      if (!session_.check()) return {};
      if (!done && !show_refused_pause(done.error())) show_failure(done.error(), no_room);
      worked_ = worked_ || (blamed && follows(*failed_item_));  // the others need not wait
      if (worked_) retry = kFirstRetry;
      const Duration wait =
          done ? Duration{}
          : worked_
              ? retry
              : std::max(retry, std::min<Duration>(kRetryPerWork * (thread_time() - before), 1min));
      if (!session_.sleep(wait)) return {};
    }
    return added_;
  }

  // OpSink
  Status put(const Op& op) override {
    if (std::ranges::count(apart_, items_[op.item]) != 0) return {};
    round_bytes_ += static_cast<int64_t>(op.bytes.size());
    changed_ = changed_ || op.kind != Op::Kind::kKeep;
    Status sent = op.kind == Op::Kind::kKeep ? keep(op)
                  : arrived_ ? arrived_->send(op, trackers_[op.item]->manifest.seed(), *wire_)
                             : wire_->put(op);
    sink_failed_ = !sent;
    if (sent) show_backlog(0, std::ssize(op.bytes));
    return sent;
  }
  Status progress(int64_t bytes) override {
    if (bytes != 0 && first_round_ && shows_progress())
      update([&](CopyLink& link) {
        link.read_bytes = std::min(link.read_bytes + bytes, link.total_bytes);
      });
    if (bytes != 0) show_lag_cause(read_now().mono);
    show_backlog(bytes, 0);
    return session_.check();
  }

  // InstantImager::Owner
  Status attempt(bool sends) override {
    if (Status cleared = await_clearance(); !cleared) return cleared;
    Message mark{.kind = kMark, .last = order_.hand_over != 0};
    if (sends) {
      meter_.begin_pass(next_work(), read_now().mono);
      mark.items = items_;
      int64_t changed = 0;
      int64_t growth = 0;
      for (size_t i = 0; i < items_.size(); ++i) {
        const auto moved =
            left_out_.contains(i) ? Changes::Moved{} : trackers_[i]->changes.last_look();
        mark.changed.push_back(moved.bytes);
        lag_cause_.note(items_[i], image_[i].file, moved, images_.sink_is_slow());
        mark.bytes.push_back(moved.growth);
        if (!was_given_up(i)) changed += moved.bytes, growth += moved.growth;
        // The standby can begin to keep only before a round's first op.
        if (!changed_ && !after_restore(i) &&
            watches_[i].wants_keeping(moved, stopped(), read_now().mono))
          mark.keep.push_back(items_[i]);
      }
      // What did not fit once is not sent again until it does.
      if (round_bytes_ == 0)
        mark.patched = std::max<int64_t>(0, std::min(refused_bytes_, changed) - growth);
    }
    marked_ = read_now().mono;
    const Status answered = hear_flaw(wire_->ask(mark, kDone));
    answered_at_ = read_now().mono;
    return answered && sends ? make_room() : answered;
  }
  Result<std::vector<std::string>> writers() override { return writers_.freezers(); }
  Result<OpenFiles> open_files() override { return writers_.open_files(); }
  Result<bool> taken(Instant at) override {
    if (!still_cleared()) return false;
    bool latest = true;
    const auto note = [&](LedgerState& state) -> Status {
      if (Status same = check_primary(state); !same) return same;
      latest = std::ranges::all_of(
          items_, [&](const StorageItem& item) { return host_.imaged_at[item] <= at; });
      for (size_t i = 0; i < items_.size() && latest; ++i) {
        Copy& copy = state.copies.at(items_[i]);
        if (!left_out_.contains(i)) note_image(copy, trackers_[i]->manifest.digest());
        if (!order_.idle) copy.boot = host_.boot;
        host_.imaged_at[items_[i]] = at;
        image_[i] = copy;
      }
      return {};
    };
    // The last writes must leave a read-only or full disk too. If this host then forgets the image
    // and stays the primary, the standby is ahead of it, and is set aside rather than overwritten.
    const Status noted = host_.ledger.change(
        note, order_.idle ? Ledger::Write::kIfPossible : Ledger::Write::kRequired);
    return noted ? Result<bool>(latest) : fail(noted.error());
  }
  Status sleep(Duration time) override { return session_.sleep(std::min<Duration>(time, 1s)); }
  bool accepts_race(uint8_t item) override {
    return order_.hand_over == 0 &&
           watches_[item].accepts_race(writers_.outsider(items_[item]), read_now().mono) &&
           !writers_.doubt();
  }
  [[nodiscard]] Duration longest_pause() const override { return host_.max_freeze * 9 / 10; }
  std::string refuse_pause() override {
    pause_refused_ = true;
    pause_cause_ = Backlog::Cause::kFewWatches;
    for (const TrackerHold& tracker : trackers_)
      if (const std::string& why = tracker->changes.slowed();
          !why.empty() && images_.walk_time() > longest_pause() / 4)
        return why +
               ". The copy waits while its service writes, because the search for changes would "
               "freeze it for over " +
               span_text(host_.max_freeze) + " (volumes.max_freeze_ms)";
    pause_cause_ = Backlog::Cause::kLongFreeze;
    LagCause last;
    for (size_t i = 0; i < items_.size(); ++i)
      if (!left_out_.contains(i))
        last.note(items_[i], image_[i].file, trackers_[i]->changes.last_look(), false);
    return (last.file().empty() ? "its data" : last.file()) +
           " is in use, and reading all that may have changed would freeze its service for over " +
           span_text(host_.max_freeze) +
           ". The copy waits until it rests or the service stops. To allow a longer freeze, raise "
           "volumes.max_freeze_ms on the primary";
  }
  std::string torn(const Source& source) override {
    // The order may have changed while this round has waited for a commit.
    const SendOrder latest = host_.links.send_order(set_, to_).value_or(SendOrder{});
    std::string why = host_.file_mounts.torn(source, latest.idle || latest.hand_over != 0);
    if (why.empty()) why = Owner::torn(source);
    return why.empty() ? why : items_[source.how.item].text() + ": " + why;
  }
  void failed_at(uint8_t item) override { failed_item_ = item; }
  void paused(Duration time) override {
    pause_ += time;
    update([&](CopyLink& link) {
      ++link.pauses, link.last_pause = time,
                     link.longest_pause = std::max(link.longest_pause, time);
    });
  }

 private:
  [[nodiscard]] bool was_given_up(size_t index) const {
    return index < theirs_.size() && theirs_[index].needed_room && !theirs_[index].whole();
  }
  /// An unfinished copy is written directly, so each removal gives it room at once.
  Status make_room() {
    for (const Source& source : std::exchange(unswept_, {})) {
      const size_t index = source.how.item;
      if (was_given_up(index) || (cramped_ && index < theirs_.size() && !theirs_[index].whole()))
        if (Status sent = send_removals(source, *this); !sent) return sent;
    }
    return {};
  }

  Status await_clearance() {
    for (const Instant until = read_now().mono + kClearanceComes;;) {
      auto now = read_clearances(items_, to_);
      if (now) return clearances_ = std::move(*now), Status{};
      update([](CopyLink& link) { link.caught_up = false; });
      if (read_now().mono >= until) return fail(now.error());
      quiet_under_.reset();
      if (Status slept = session_.sleep(kClearancePoll); !slept) return slept;
    }
  }
  [[nodiscard]] bool still_cleared() const {
    const auto now = read_clearances(items_, to_);
    return now && *now == clearances_;
  }

  Status keep(Op op) {
    const auto cause = static_cast<KeepCause>(op.offset);
    const bool may_be_a_write = trackers_[op.item]->after_crash &&
                                (cause == KeepCause::kChanged || cause == KeepCause::kDiffers);
    if (!peer_has_manifests_) {
      if (cause != KeepCause::kChanged || may_be_a_write) return {};
      return at_path(
          op.path,
          fail(ErrorCode::kInvalid,
               "its content has changed without a write, which can be a failing disk. The standby "
               "has the earlier version. Upgrade kith there, so that it can keep both"));
    }
    may_be_a_write ? op.length = 1 : ++silent_;
    changed_ = true;
    return wire_->put(op);
  }

  Status hear_flaw(const Result<Message>& answer) {
    if (!answer) return fail(answer.error());
    standby_flaw_ = answer->text;
    return {};
  }
  void update(const std::function<void(CopyLink&)>& change) {
    host_.links.update(set_, to_, change, items_);
  }

  /// Of what the link, or its part of the link, reports on.
  [[nodiscard]] bool has_all() const {
    return share_.kind == Share::Kind::kAll || share_.kind == Share::Kind::kPart;
  }
  [[nodiscard]] bool shows_progress() const { return share_.kind != Share::Kind::kOthers; }

  void show(CopyLink& link, const Error& error) {
    link.error = shown_ = error.message;
    link.lasting = is_lasting(error);
    link.held = held_;
    link.caught_up = false;
  }
  void show_failure(const Error& error, bool no_room) {
    using enum Backlog::Cause;
    // The standby checks its room before each pass. Another refusal may come again at that point.
    error_ends_at_ = is_lasting(error) && !no_room ? refused_bytes_ : 0;
    meter_.stall(no_room ? kNoRoom : pause_refused_ ? pause_cause_ : kFault);
    update([&](CopyLink& link) {
      show(link, error);
      if (shows_progress()) link.backlog = meter_.backlog();
    });
  }
  [[nodiscard]] BacklogMeter::Work next_work() const {
    BacklogMeter::Work out{.link_was_slow = images_.sink_is_slow()};
    for (size_t i = 0; i < items_.size(); ++i) {
      if (left_out_.contains(i)) continue;
      const Changes::Moved& moved = trackers_[i]->changes.last_look();
      // The look at a tree without a manifest does not measure it.
      const bool unknown = trackers_[i]->manifest.empty();
      out.bytes += unknown ? sizes_[i] : moved.bytes - moved.for_names;
      out.growth += moved.growth;
      out.first_copy = out.first_copy || unknown;
      out.unwatched = out.unwatched || !trackers_[i]->changes.watched();
    }
    return out;
  }
  /// Data that flows also ends the error of an earlier connection.
  void show_backlog(int64_t read, int64_t sent) {
    if (!meter_.advance(read, sent, read_now().mono)) return;
    update([&](CopyLink& link) {
      if (shows_progress()) link.backlog = meter_.backlog();
      if (round_bytes_ > error_ends_at_ && left_out_.empty()) clear_error(link);
    });
  }
  /// That is no fault of a link whose standby follows: a handover stops the service, and so it
  /// needs no pause.
  bool show_refused_pause(const Error& error) {
    for (size_t i = 0; i < items_.size(); ++i)
      if (!pause_refused_ || !follows(i) || left_out_.contains(i)) return false;
    const bool verifies = std::exchange(verified_, order_.verify) != order_.verify;
    meter_.stall(pause_cause_);
    update([&](CopyLink& link) {
      if (shows_progress()) link.backlog = meter_.backlog();
      clear_error(link);
      link.slowed = error.message, link.caught_up = has_all();
      if (verifies) link.verified = verified_, link.difference = error.message;
    });
    return true;
  }
  /// The standby gets no newer image before `until`.
  void show_lag_cause(Instant until) {
    if (first_round_ || !exact_ || awaits_pause_) return;
    const std::string text = lag_cause_.text(until - round_begun_, order_.interval, pause_);
    if (!text.empty()) update([&](CopyLink& link) { link.slowed = text; });
  }
  void end_backlog() {
    const Backlog before = meter_.backlog();
    meter_.end_round(read_now().mono);
    // The link may have one from another sender, whose part had other items.
    if (shows_progress() && (first_round_ || meter_.backlog() != before))
      update([&](CopyLink& link) { link.backlog = meter_.backlog(); });
  }
  /// Not the error of the order's other connection.
  void clear_error(CopyLink& link) const {
    if (has_all() || link.error == shown_) link.error.clear(), link.held = false;
  }

  [[nodiscard]] std::optional<SendOrder> current_order() const {
    auto order = host_.links.send_order(set_, to_);
    if (order) order->items = items_;
    if (order && share_.kind != Share::Kind::kAll) order->hand_over = 0;
    // The connection that carries a handover ends when the parts that go with it change.
    if (order && order->hand_over != 0 && !order->parts.empty() &&
        connections_of(*order).front() != items_)
      order->hand_over = 0;
    if (order && !has_all()) order->verify = 0;
    return order;
  }

  Status read_order() {
    const auto order = current_order();
    if (!order) return fail("it was cancelled");
    if (order_ != *order) std::ranges::for_each(watches_, &ItemWatch::retry);
    order_ = *order;
    return {};
  }

  /// The standby has the services' last writes, so any further change is the owner's.
  [[nodiscard]] bool stopped() const {
    return order_.idle && sent_idle_ && order_.hand_over == 0 && current_order() == order_;
  }
  /// A restore keeps the old data on the primary.
  [[nodiscard]] bool after_restore(size_t index) const {
    return index < theirs_.size() && theirs_[index].rank.decisions < image_[index].restored;
  }

  /// That they are still the branches which the standby was offered.
  Status check_primary(const LedgerState& state) const {
    for (const StorageItem& item : items_)
      if (Status settled = state.check_settled(item); !settled) return settled;
    for (size_t i = 0; i < items_.size(); ++i)
      if (const auto copy = state.copies.find(items_[i]);
          copy == state.copies.end() || copy->second.role != CopyRole::kPrimary ||
          copy->second.lineage.branch() != image_[i].lineage.branch() ||
          copy->second.content != image_[i].content)
        return fail("this host is not the primary of " + items_[i].text());
    return {};
  }

  /// By a restore or by the owner, since the connection began. The next one offers that.
  [[nodiscard]] bool replaced() const {
    for (size_t i = 0; i < image_.size(); ++i)
      if (const auto copy = host_.ledger.find(items_[i]);
          copy && (copy->restored > image_[i].restored || copy->content != image_[i].content))
        return true;
    return false;
  }

  Result<Content> open_item(size_t index, bool checks) {
    ItemWatch& watch = watches_[index];
    if (const auto error = watch.resting(read_now().mono)) return fail(*error);
    auto content = open_content(host_, items_[index]);
    if (!content || (!checks && !watch.has_failed())) return content;
    const Status possible = check_sendable(index, content->root);
    if (possible) return content;
    watch.failed(possible.error(), read_now().mono);
    if (items_.size() == 1) watch.retry();
    return fail(possible.error());
  }

  /// The standby has a whole copy of this branch, which can stay as it is.
  [[nodiscard]] bool follows(size_t index) const {
    return exact_ && index < theirs_.size() && theirs_[index].role == CopyRole::kStandby &&
           theirs_[index].whole() &&
           theirs_[index].lineage.branch() == image_[index].lineage.branch();
  }

  /// The last writes to the other items may depend on this one's, so the standby's image of all of
  /// them is the better one.
  [[nodiscard]] bool unused_since_crash(size_t index) {
    if (!trackers_[index]->after_crash) return false;
    const auto running = writers();
    return !running || running->empty();
  }

  /// The same holds if its disk is lost with writes that the standby lacks.
  [[nodiscard]] bool holds_back(size_t index) {
    const auto lost_writes = [&] {
      return items_.size() > 1 && trackers_[index]->changes.may_differ() &&
             disk_is_lost(host_, items_[index], image_[index]);
    };
    return watches_[index].holds_back(lost_writes, order_.idle, read_now().mono);
  }

  /// Without the items that are in trouble, if the others can go on. A handover needs all.
  Result<std::vector<Source>> open_sources(bool checks = false) {
    const auto before = std::exchange(left_out_, {});
    displaced_ = held_ = false;
    content_flaw_.clear();
    std::vector<Source> out;
    for (size_t i = 0; i < items_.size(); ++i) {
      auto content = open_item(i, checks);
      displaced_ = displaced_ || !content || content->displaced;
      if (content) {
        if (before.contains(i))
          trackers_[i]->changes.suspect_all(), trackers_[i]->changes.confirm_all();
        if (!content->flaw.empty()) content_flaw_ = content->flaw;
        out.push_back({trackers_[i]->changes,
                       std::move(content->root),
                       {static_cast<uint8_t>(i), false, peer_has_manifests_, &unreadable_[i]}});
        continue;
      }
      left_out_.emplace(i, content.error());
      quiet_under_.reset();
      if (!before.contains(i)) {
        const TreeSize size = size_of(trackers_[i]->manifest);
        host_.displaced.change(items_[i], [&](Displaced::Item& one) { one.copied = size; });
      }
      if (!follows(i) || order_.hand_over != 0 || unused_since_crash(i))
        return fail(content.error());
      if ((held_ = holds_back(i)))
        return fail(ErrorCode::kInvalid,
                    content.error().message +
                        ". Its last writes are missing there, so the other data stays at the same "
                        "instant");
    }
    if (out.empty()) return fail(left_out_.begin()->second);
    if (replaced()) return fail("its content was replaced");
    return out;
  }

  /// An item that is not there gets no writes. A last round must have every item all the same.
  [[nodiscard]] bool behind() const {
    return std::ranges::any_of(left_out_, [&](const auto& one) {
      return order_.idle || one.second.code != ErrorCode::kNotFound;
    });
  }

  [[nodiscard]] std::vector<Hash128> digests() const {
    std::vector<Hash128> out;
    for (const TrackerHold& tracker : trackers_) out.push_back(tracker->manifest.digest());
    return out;
  }

  /// Returns without an error when it has to begin again for a changed order.
  Status connection() {
    if (Status ordered = read_order(); !ordered) return ordered;
    exact_ = order_.interval != Duration{};
    image_.clear();
    for (const StorageItem& item : items_)
      image_.push_back(host_.ledger.find(item).value_or(Copy{}));
    if (Status primary = check_primary(host_.ledger.state()); !primary) return primary;
    wire_.emplace(session_, host_.links.credentials());
    wire_->before_batch = [this](size_t bytes) {
      const Duration wait = host_.bandwidth.reserve(bytes);
      if (Status slept = wait > Duration{} ? session_.sleep(wait) : Status{}; !slept) return slept;
      update([&](CopyLink& link) { link.sent_bytes += static_cast<int64_t>(bytes); });
      return Status{};
    };
    if (Status connected = wire_->connect(order_.address, to_); !connected) return connected;
    if (Status begun = begin(); !begun || !added_.empty()) return begun;
    for (first_round_ = true;; first_round_ = false) {
      if (Status ordered = read_order(); !ordered) return ordered;
      if (exact_ != (order_.interval != Duration{}) || replaced() || share_.over) return {};
      if (order_.hand_over != 0) return hand_over();
      meter_.begin_round(read_now().mono);
      const auto wait = exact_ ? round() : loose_pass();
      if (!wait) return fail(wait.error());
      end_backlog();
      if (share_.kind == Share::Kind::kAdded) return share_.over = true, Status{};
      if (std::exchange(reopens_, false)) return {};
      const Status rested = rest(read_now().mono + *wait);
      still_.reset();
      if (!rested) return rested;
    }
  }

  Status begin() {
    round_bytes_ = 0;
    arrived_.reset();
    const Items set = host_.links.send_order(set_, to_).value_or(SendOrder{}).items;
    // The round spares a standby of 0.2.0 a scan.
    const uint64_t offered = exact_ ? round_ : 0;
    const auto greeting = wire_->ask({.kind = kOffer,
                                      .text = host_.user_mapping(),
                                      .items = items_,
                                      .copies = image_,
                                      .round = offered,
                                      .exact = exact_,
                                      .manifests = true,
                                      .parents = parents_of(items_),
                                      .set = items_ == set ? Items{} : set},
                                     kGreeting);
    if (!greeting) return fail(greeting.error());
    peer_has_manifests_ = greeting->manifests;
    stream_ = greeting->stream;
    update([&](CopyLink& link) {
      link.greeted = true;
      // The agent waits longer for a link that works.
      if (order_.idle && left_out_.empty()) clear_error(link);
    });
    theirs_ = greeting->parts && greeting->items == items_ ? greeting->copies : std::vector<Copy>{};
    if (added_ = find_added(); !added_.empty()) return {};
    if (Status alone = exact_ ? Status{} : writers_.check(false); !alone) return alone;
    for (size_t i = 0; i < items_.size(); ++i) {
      const TrackerHold& tracker = trackers_.emplace_back(
          host_.trackers.acquire(items_[i], image_[i], to_, host_.links.targets(items_[i])));
      tracker->changes.set_at_rest(false);
      if (commit_refused_ && !tracker->manifest.consistent()) tracker->manifest.clear();
    }
    commit_refused_ = false;
    acknowledged_.clear();
    quiet_under_.reset();
    changed_ = false;
    const auto sources = open_sources(true);
    if (!sources) return fail(sources.error());
    const bool resumes = offered != 0 && greeting->round == offered;
    if (resumes && digests() == round_digests_) return {};
    round_ = 0;
    return resumes ? fail("its list of files is compared again") : learn(*greeting, *sources);
  }

  /// The items that the standby has no whole copy of, if it follows all others.
  [[nodiscard]] Items find_added() const {
    Items added;
    for (size_t i = 0;
         i < theirs_.size() && has_all() && order_.parts.empty() && order_.hand_over == 0; ++i) {
      if (!theirs_[i].whole())
        added.push_back(items_[i]);
      else if (!follows(i))
        return {};
    }
    return added == items_ ? Items{} : added;
  }

  Status check_sendable(size_t index, const Root& root) {
    const std::string name = items_[index].text();
    if (image_[index].file && !peer_has_manifests_)
      return fail(ErrorCode::kInvalid,
                  name + " is a single file, which needs kith 0.3.0 there. Upgrade that host");
    // Otherwise each try would send all that comes before that file.
    if (const std::string& path = unreadable_[index]; !path.empty() && !can_read(root, path))
      return at_path(
          path, fail(ErrorCode::kInvalid, errno_fault("read this file of", name).value().message +
                                              ". Check its disk, then replace or remove the file"));
    unreadable_[index].clear();
    return check_file_system(root.disk(), name, exact_);
  }

  /// Makes the manifests what the standby has.
  Status learn(const Message& greeting, Sources sources) {
    Message sizes{.kind = kSizes, .items = items_, .digests = digests()};
    sizes.arrivals = true;
    const bool measures = cramped_ && exact_ && left_out_.empty() && !displaced_;
    std::vector<Learner> learners;
    int64_t total = 0;
    for (size_t i = 0; i < items_.size(); ++i) {
      const bool has_it = i < greeting.digests.size() && greeting.digests[i] == sizes.digests[i] &&
                          !trackers_[i]->manifest.empty();
      const auto source =
          std::ranges::find_if(sources, [&](const Source& one) { return one.how.item == i; });
      const auto size = (has_it && exact_ && !measures) || source == sources.end()
                            ? TreeSize{}
                            : measure(source->root);
      if (!size) failed_item_ = i;
      if (!size) return fail(size.error().code, items_[i].text() + ": " + size.error().message);
      sizes.bytes.push_back(size->allocated);
      sizes.whiteouts.push_back(trackers_[i]->manifest.whiteouts());
      if (measures) sizes.names.push_back(size->names);
      total += sizes_[i] = size->bytes;
      learners.emplace_back(trackers_[i]->manifest);
    }
    if (shows_progress())
      update([&](CopyLink& link) { link.total_bytes = total, link.read_bytes = 0; });
    OpCallback list([&](const Op& op) {
      return op.item < learners.size() ? learners[op.item].put(op)
                                       : fail(ErrorCode::kInvalid, "damaged list of files");
    });
    const auto theirs = wire_->ask(sizes, kDone, &list);
    if (!theirs) return fail(theirs.error());
    if (!theirs_.empty()) theirs_ = theirs->copies;
    apart_ = theirs->apart;
    for (size_t i = 0; i < items_.size(); ++i) {
      if (!learners[i].begun()) continue;
      if (Status learned = learners[i].finish(); !learned) return learned;
      trackers_[i]->changes.suspect_all();
      trackers_[i]->manifest.commit();
    }
    if (refused_bytes_ == 0 && total != 0 && !cramped_)
      update([&](CopyLink& link) { clear_error(link); });
    return theirs->arrivals ? learn_arrivals() : Status{};
  }

  Status learn_arrivals() {
    arrived_.emplace();
    OpCallback list([this](const Op& op) { return arrived_->learn(op); });
    const auto end = wire_->receive(&list);
    if (!end) return fail(end.error());
    return end->kind == kDone ? Status{} : fail("its copier has sent something unexpected");
  }

  /// Scrubs until then, or until the order changes.
  Status rest(Instant until) {
    // A sleep within the round may have taken the wake-up of a new order.
    while (has_same_order() && !replaced()) {
      const auto wait = exact_ && !displaced_ ? scrubs_.advance() : Duration(1s);
      // The next round deals with an item that has just gone.
      if (!wait) return open_sources() && displaced_ ? Status{} : fail(wait.error());
      if (*wait != Scrubs::kIdle) still_.reset(), whole_round_at_ = Instant::min();
      if (const auto dozed = doze(); !dozed || *dozed)
        return dozed ? Status{} : fail(dozed.error());
      const Duration left = until - read_now().mono;
      if (left <= Duration{}) break;
      if (Status slept = session_.sleep(std::min(*wait, left)); !slept) return slept;
      if (Status silent = wire_->check_silent(); !silent) return silent;
    }
    return {};
  }

  [[nodiscard]] bool has_same_order() const { return current_order() == order_ && !share_.over; }

  /// Leaves the looks to the lookout, if the last one was quiet. True: a round is due now.
  Result<bool> doze() {
    for (bool dozed = false; still_; dozed = true) {
      // Between two looks, so that it misses none.
      const auto end = host_.lookout.doze({set_, items_, acknowledged_, *wire_, session_, stream_,
                                           order_.interval, answered_at_, marked_, *still_},
                                          confirm_at_ + order_.interval / 2,
                                          [this] { return has_same_order(); });
      if (!end) return still_.reset(), dozed;
      marked_ = end->current_at;
      if (Status silent = wire_->check_silent(); !silent) return fail(silent.error());
      const auto goes_on = end->timed_out ? renew_mark() : false;
      if (!goes_on) return fail(goes_on.error());
      if (!*goes_on) return true;
    }
    return false;
  }

  /// Has the standby show that it still follows this host. False: that takes a whole round.
  Result<bool> renew_mark() {
    const Instant now = read_now().mono;
    if (now >= whole_round_at_ || scrubs_.advance().value_or(Duration{}) != Scrubs::kIdle ||
        std::ranges::any_of(trackers_,
                            [](const TrackerHold& one) { return one->changes.has_unconfirmed(); }))
      return false;
    const std::string flaw = standby_flaw_;
    Status asked = hear_flaw(wire_->ask({.kind = kMark}, kDone));
    answered_at_ = read_now().mono;
    // No look has followed that answer yet.
    if (asked) asked = wire_->send({.kind = kCurrent, .behind = true});
    if (!asked) return fail(asked.error());
    if (standby_flaw_ != flaw) return false;
    confirm_at_ = next_confirmation(now);
    return true;
  }

  /// All sets together.
  [[nodiscard]] static Instant next_confirmation(Instant now) {
    return now + kConfirmEvery - now.time_since_epoch() % kConfirmEvery;
  }

  /// After a quiet look that began at `looked`.
  void note_stillness(Sources sources, WallTime looked) {
    if (stream_ == 0 || displaced_ ||
        std::ranges::count(order_.parts, items_, &LinkPart::items) == 0)
      return;
    Stillness still(looked);
    for (const Source& source : sources) {
      const StorageItem& item = items_[source.how.item];
      still.add_tree(source.changes, source.root,
                     is_volume(item) ? image_[source.how.item].path : item.name);
    }
    for (const std::string& path : clearance_files(items_)) still.add_name(path);
    if (still.possible()) still_ = std::move(still);
  }

  /// Of a move. Gives how long to wait.
  Result<Duration> loose_pass() {
    constexpr Duration kShort = 500ms;
    const auto sources = open_sources();
    if (!sources) return fail(sources.error());
    const Instant begun = read_now().mono;
    images_.confirm(*sources);
    if (const auto moved = images_.look(*sources); !moved) return fail(moved.error());
    if (Status sent = images_.pass(*sources, *this); !sent) return fail(sent.error());
    if (Status marked = attempt(false); !marked) return fail(marked.error());
    for (const TrackerHold& tracker : trackers_) tracker->changes.commit();
    const Duration took = read_now().mono - begun;
    // More passes help only while each is shorter than the one before.
    const bool caught_up = took < kShort || (!first_round_ && took > last_pass_ * 2 / 3);
    last_pass_ = took;
    update([&](CopyLink& link) {
      link.caught_up = has_all() && (link.caught_up || caught_up),
      link.read_bytes = link.total_bytes;
      link.error.clear();
    });
    return caught_up ? std::max(took, kShort) : Duration{};
  }

  /// False: it takes a whole round. So it does after a stall, or if the standby may be gone, since
  /// only an answer shows that the standby still follows this host.
  Result<bool> send_quiet(Instant now) {
    const WallTime looked = read_now().wall;
    if (first_round_ || quiet_under_ != order_ || now >= confirm_at_ ||
        now > marked_ + 2 * order_.interval || !wire_->delivered() || !still_cleared())
      return false;
    for (size_t i = 0; i < items_.size(); ++i)
      if (host_.ledger.find(items_[i]) != acknowledged_[i]) return false;
    const auto sources = open_sources();
    const auto moved = sources ? images_.look(*sources) : fail(sources.error());
    if (!moved) return fail(moved.error());
    if (moved->any || !quiet_under_ || !content_flaw_.empty()) return false;
    for (const Source& source : *sources) source.changes.commit(Manifest::Write::kLater);
    if (Status sent = wire_->send({.kind = kQuiet, .quiet = now - answered_at_}); !sent)
      return fail(sent.error());
    marked_ = now;
    if (has_all()) update([&](CopyLink& link) { link.current_at = now; });
    note_stillness(*sources, looked);
    return true;
  }

  /// The sets of a host wake together, so that they share a report to the agent, an answer from
  /// Docker and a flush on the standby.
  [[nodiscard]] Instant next_round(Instant begun) const {
    return begun + order_.interval -
           (order_.interval <= kLongestQuietInterval ? begun.time_since_epoch() % order_.interval
                                                     : Duration{});
  }

  /// `mv` to another disk and `rm -r` take a while, and the standby has no use for the remains.
  Result<bool> removal_goes_on(Instant now) {
    if (!stopped() || after_restore(0) ||
        (order_.max_lag != Duration{} && now > marked_ + order_.max_lag / 2))
      return false;
    const auto sources = open_sources();
    const auto moved = sources ? images_.look(*sources) : fail(sources.error());
    if (!moved) return fail(moved.error());
    int64_t removed = 0;
    for (const Source& source : *sources) removed += source.changes.last_look().removed;
    return std::exchange(removed_, removed) != removed && removed != 0;
  }

  [[nodiscard]] Duration rest_after(Instant begun, Duration work) {
    const Instant now = read_now().mono;
    const Instant next =
        std::max(next_round(begun), pacing_.after({begun, marked_, now, pause_, work}, order_));
    show_lag_cause(std::max(next, now));
    return next - now;
  }

  /// Gives how long to wait.
  Result<Duration> round() {
    const Instant begun = read_now().mono;
    const Duration before = thread_time();
    round_begun_ = begun;
    lag_cause_ = {};
    const auto quiet = send_quiet(begun);
    if (!quiet) return fail(quiet.error());
    pause_ = {};
    if (*quiet) return rest_after(begun, thread_time() - before);
    const auto waits = removal_goes_on(begun);
    if (!waits) return fail(waits.error());
    if (*waits) return kRemovalEnds;
    const bool verifies = order_.verify != verified_;
    const bool stops = order_.idle && !sent_idle_;
    if (Status read = verifies && left_out_.empty() ? scrubs_.run_all(session_) : Status{}; !read)
      return fail(read.error());
    if (Status sent = send_image(begun + 2 * order_.interval, false); !sent)
      return fail(sent.error());
    const Duration took = read_now().mono - begun;
    update([&](CopyLink& link) {
      link.caught_up = has_all() && left_out_.empty() && (!first_round_ || took < 1s);
      if (shows_progress()) link.read_bytes = link.total_bytes;
    });
    if (Status done = verifies ? verify() : Status{}; !done) return fail(done.error());
    if (stops && !first_round_) note_stop();
    if (first_round_ ? took >= 1s : stops) return Duration{};
    return rest_after(begun, verifies ? Duration{} : thread_time() - before);
  }

  /// The last writes have gone first. The next round walks the trees too, if there is time for it.
  void note_stop() {
    for (const TrackerHold& tracker : trackers_) tracker->changes.suspect_all();
    const auto roots = open_copies(host_, items_);
    if (!roots ||
        std::ranges::any_of(*roots, [](const Root& root) { return fsync(root.fd.get()) != 0; }))
      return;
    (void)host_.ledger.change([&](LedgerState& state) {
      if (Status same = check_primary(state); !same) return same;
      for (const StorageItem& item : items_) state.copies.at(item).boot.clear();
      return Status{};
    });
  }

  /// A refused freeze leaves the round open, so the standby keeps what it has got. The connection
  /// ends only when passes have made the standby's journal much larger.
  Status take_image(Sources sources, Instant overdue) {
    std::optional<int64_t> most_bytes;
    for (Duration retry = kFirstRetry;; retry = std::min(2 * retry, kLastRetry)) {
      const Duration before = thread_time() + pause_;
      pause_refused_ = false;
      Status imaged = images_.take(sources, *this, overdue);
      if (!most_bytes) most_bytes = round_bytes_ + std::max(round_bytes_, kSentWhileRefused);
      const auto latest = current_order();
      awaits_pause_ = !imaged && pause_refused_ && !sink_failed_ && latest && left_out_.empty() &&
                      order_.hand_over == 0 && round_bytes_ <= *most_bytes && !replaced() &&
                      !share_.over;
      if (!awaits_pause_) return imaged;
      order_.verify = latest->verify;
      if (!show_refused_pause(imaged.error())) show_failure(imaged.error(), false);
      const Duration work = thread_time() + pause_ - before;
      pause_refused_ = false;
      if (Status slept = session_.sleep(std::clamp<Duration>(kRetryPerWork * work, retry, 1min));
          !slept)
        return slept;
      meter_.begin_round(read_now().mono);
    }
  }

  Status send_image(Instant overdue, bool last) {
    const auto sources = open_sources();
    if (!sources) return fail(sources.error());
    if (last || (order_.idle && !sent_idle_) || (order_.frozen && !sent_frozen_)) {
      for (const TrackerHold& tracker : trackers_) tracker->changes.confirm_all();
    } else if (const Instant now = read_now().mono;
               now >= confirm_at_ || order_.verify != verified_) {
      images_.confirm(*sources, order_.verify != verified_ || displaced_
                                    ? Changes::Rereading::kInPass
                                    : Changes::Rereading::kBetweenRounds);
      confirm_at_ = next_confirmation(now);
      whole_round_at_ = now + kRoundAtRestEvery;
    }
    // The passes of a move may have sent all of half a transaction, so that no look finds it.
    for (const Source& source : *sources)
      if (const std::string why = last && !exact_ ? torn(source) : ""; !why.empty())
        return fail(ErrorCode::kInvalid, why);
    if (first_round_) unswept_ = *sources;
    const Status imaged = take_image(*sources, overdue);
    unswept_ = {};
    if (!imaged) return imaged;
    for (const Source& source : *sources)
      if (Status sent = source.changes.manifest().send_pending(source.how.item, *this); !sent)
        return sent;
    const bool routine = !first_round_ && !last && !order_.idle && round_bytes_ < kLargeRound;
    const bool commits = changed_ || last || image_ != acknowledged_;
    quiet_under_.reset();
    if (!commits && left_out_.empty() && peer_has_manifests_ &&
        order_.interval <= kLongestQuietInterval)
      quiet_under_ = order_;
    if (Status sent = commits ? commit(last) : wire_->send({.kind = kCurrent, .behind = behind()});
        !sent)
      return sent;
    std::string flaw = content_flaw_.empty() ? standby_flaw_ : content_flaw_;
    std::string slowed;
    std::string whole_reads;
    bool ranges = false;
    for (const Source& source : *sources) {
      const std::string miss = source.changes.ranges().miss();
      source.changes.commit(routine && miss.empty() ? Manifest::Write::kLater
                                                    : Manifest::Write::kNow);
      watches_[source.how.item].imaged(order_.idle);
      if (const std::string racer = watches_[source.how.item].racer(marked_); !racer.empty()) {
        flaw = items_[source.how.item].text() + " is not copied at one instant, because " + racer +
               " keeps writing to it";
        quiet_under_.reset();
      }
      if (const std::string own = source.changes.manifest().flaw(); !own.empty())
        flaw = items_[source.how.item].text() + ": " + own;
      if (const std::string name = database_without_log(source); !name.empty())
        flaw = name +
               " is an SQLite database in WAL mode, so its latest commits are not copied. Mount a "
               "folder that holds it";
      if (!miss.empty())
        flaw = items_[source.how.item].text() + ": " + miss + ", then run `kith volume verify " +
               shell_word(items_[source.how.item].name) + "`";
      if (slowed.empty()) slowed = source.changes.slowed();
      if (whole_reads.empty()) whole_reads = source.changes.ranges().obstacle();
      ranges = ranges || source.changes.ranges().in_use();
    }
    sent_idle_ = order_.idle;
    removed_ = 0;
    sent_frozen_ = order_.frozen;
    worked_ = true;
    update([&](CopyLink& link) {
      if (has_all() && !behind()) link.current_at = marked_;
      link.flaw = flaw, link.slowed = slowed;
      link.ranges = ranges, link.whole_reads = whole_reads;
      if (left_out_.empty()) return clear_error(link);
      const Error& why = left_out_.begin()->second;
      show(link,
           {why.code,
            why.message + ". Its copy stays as it was, and the other data is copied without it"});
    });
    scrubs_.settle();
    return {};
  }

  [[nodiscard]] std::string database_without_log(const Source& source) const {
    const std::string& name = items_[source.how.item].name;
    if (const std::string path = host_.file_mounts.without_log(source); !path.empty())
      return name + escape_controls("/" + path);
    return !source.root.only.empty() && is_sqlite_with_wal(name) &&
                   std::ranges::count(items_, name + "-wal", &StorageItem::name) == 0
               ? name
               : "";
  }

  Status commit(bool last) {
    const uint64_t round = random_number();
    std::vector<Copy> copies = image_;
    for (const auto& [index, why] : left_out_)
      copies[index] = theirs_[index], copies[index].rank = image_[index].rank;
    const Status durable = hear_flaw(wire_->ask({.kind = kCommit,
                                                 .items = items_,
                                                 .copies = copies,
                                                 .round = round,
                                                 .last = last,
                                                 .behind = behind()},
                                                kDone));
    commit_refused_ = !durable && durable.error().code == ErrorCode::kRefused;
    if (!durable) return durable;
    round_ = round;
    round_digests_ = digests();
    acknowledged_ = image_;
    for (Copy& copy : copies) copy.role = CopyRole::kStandby, copy.round = round;
    if (!theirs_.empty()) theirs_ = std::move(copies);
    changed_ = false;
    round_bytes_ = refused_bytes_ = 0;
    arrived_.reset();
    cramped_ = false;
    reopens_ = std::ranges::any_of(trackers_, [](const TrackerHold& one) {
      return one->manifest.database().can_return_to_disk();
    });
    return {};
  }

  Status verify() {
    const auto answer = wire_->ask({kVerify}, kDone);
    if (!answer) return fail(answer.error());
    std::string found;
    if (!answer->text.empty())
      found = "the copy of " + answer->text +
              " was changed or damaged there since the last verify. kith repairs that from the "
              "primary, and `kith conflicts` lists any file that it has set aside";
    else if (!left_out_.empty())
      found = left_out_.begin()->second.message;
    else if (silent_ != 0)
      found =
          "files seem damaged on the primary. The standby has kept its versions, and `kith "
          "conflicts` shows how to restore them";
    silent_ = 0;
    verified_ = order_.verify;
    update([&](CopyLink& link) {
      link.verified = verified_, link.difference = found.empty() ? link.flaw : found;
    });
    return answer->text.empty() ? Status{} : fail(found);
  }

  Status hand_over() {
    if (Status alone = writers_.check(true); !alone) return alone;
    for (const TrackerHold& tracker : trackers_)
      tracker->changes.suspect_all(), tracker->changes.ranges().forget();
    if (Status sent = send_image(Instant::min(), true); !sent) return sent;
    // No task starts while this is held, and none has since the order was given.
    const ItemLocks::Hold hold = host_.locks.hold(items_, nullptr);
    const uint64_t decisions = order_.hand_over;
    if (!read_order() || order_.hand_over != decisions) return {};
    const auto sources = open_sources();
    const auto moved = sources ? images_.look(*sources) : fail(sources.error());
    if (!moved || moved->any)
      return moved ? fail("something wrote to it after its service had stopped")
                   : fail(moved.error());
    const Status closed = host_.ledger.change([&](LedgerState& state) -> Status {
      if (Status same = check_primary(state); !same) return same;
      for (size_t i = 0; i < items_.size(); ++i) {
        Copy& copy = state.copies.at(items_[i]);
        hand_over_to(copy, to_, decisions, round_);
        copy.taken = read_now().wall;
        copy.boot.clear();
      }
      return {};
    });
    handed_over_ = closed.has_value();
    return closed;
  }

  CopyHost& host_;
  Session& session_;
  const Items& set_;
  const Share& share_;
  const Items& items_;
  NodeId to_;
  InstantImager images_;
  SendOrder order_;
  std::optional<Wire> wire_;
  std::vector<TrackerHold> trackers_;  ///< their manifests are what the standby has
  Scrubs scrubs_{host_, items_, trackers_};
  uint64_t round_ = 0;
  std::vector<Hash128> round_digests_;
  std::vector<Copy> image_;
  std::vector<Copy> acknowledged_;
  SetWriters writers_{host_.engine, host_.file_mounts, order_, image_};
  std::vector<std::string> unreadable_ =
      std::vector<std::string>(items_.size());  ///< a path, by item
  std::string standby_flaw_;
  int64_t round_bytes_ = 0;               ///< sent since the last commit
  int64_t refused_bytes_ = 0;             ///< of a round that the standby could not take
  bool cramped_ = false;                  ///< the standby has lacked room since the last commit
  Sources unswept_;                       ///< until the first pass of a connection
  std::optional<ArrivedBlocks> arrived_;  ///< until its first commit
  Instant confirm_at_ = read_now().mono + kConfirmEvery;
  Instant whole_round_at_ = read_now().mono + kRoundAtRestEvery;
  uint32_t stream_ = 0;             ///< as in Message
  std::optional<Stillness> still_;  ///< from a quiet look until the next round
  Pacing pacing_;
  LagCause lag_cause_;
  BacklogMeter meter_;
  std::vector<int64_t> sizes_ = std::vector<int64_t>(items_.size());  ///< at the last greeting
  int64_t error_ends_at_ = 0;  ///< the link's error is over once a round has sent more
  Instant round_begun_;
  std::vector<Copy> theirs_;  ///< the standby's records; empty if it is older than 0.4.0
  std::vector<ItemWatch> watches_ = std::vector<ItemWatch>(items_.size());
  std::map<size_t, Error> left_out_;  ///< of this round, by item
  std::optional<size_t> failed_item_;
  Items added_;
  Items apart_;                       ///< as in Message
  std::vector<uint64_t> clearances_;  ///< before the instant of this round
  std::string content_flaw_;
  std::string shown_;       ///< the last error that it gave the link
  int64_t removed_ = 0;     ///< names, at the last look of a stopped set
  bool displaced_ = false;  ///< an item is not at its path
  bool held_ = false;       ///< an item holds back the others
  bool sink_failed_ = false;
  bool pause_refused_ = false;
  Backlog::Cause pause_cause_ = Backlog::Cause::kLongFreeze;  ///< of the last refusal
  bool awaits_pause_ = false;  ///< this round was refused one, and goes on
  bool peer_has_manifests_ = false;
  bool commit_refused_ = false;
  bool reopens_ = false;
  bool exact_ = true;
  bool first_round_ = true;
  bool changed_ = false;  ///< ops were sent since the last commit
  bool sent_idle_ = false;
  bool sent_frozen_ = false;
  bool worked_ = false;
  bool handed_over_ = false;
  Instant marked_;
  Instant answered_at_;                   ///< the last mark
  std::optional<SendOrder> quiet_under_;  ///< the last round, if that found no change
  Duration pause_{};
  Duration last_pass_{};
  uint64_t verified_ = 0;
  uint64_t silent_ = 0;  ///< changes under an unchanged stamp, since the last verify
};

/// Each part of a unit has a connection, so that a download does not delay a database.
void send_parts(CopyHost& host, Session& session, const Items& items, const NodeId& to) {
  struct Connection {
    Session session;
    std::jthread thread;
  };
  std::atomic<bool> never = false;
  std::map<std::pair<Items, Share::Kind>, Connection> running;
  for (std::optional<SendOrder> order;; (void)session.sleep(1h)) {
    std::set<std::pair<Items, Share::Kind>> wanted;
    if (session.check() && (order = host.links.send_order(items, to)))
      for (Items& part : connections_of(*order))
        wanted.emplace(std::move(part), order->hand_over != 0 || order->interval == Duration{}
                                            ? Share::Kind::kAll
                                            : Share::Kind::kPart);
    for (auto& [key, one] : running) wanted.contains(key) ? one.session.wake() : one.session.stop();
    std::erase_if(running, [&](const auto& one) { return !wanted.contains(one.first); });
    if (wanted.empty()) return;
    for (const auto& key : wanted)
      if (const auto [at, added] = running.try_emplace(key); added)
        at->second.thread = std::jthread([&, &entry = *at] {
          const Share share{entry.first.second, entry.first.first, never};
          Sender(host, entry.second.session, items, to, share).run();
        });
  }
}

}  // namespace

void send_copies(CopyHost& host, Session& session, const Items& items, const NodeId& to) {
  if (std::ranges::any_of(items, is_definition)) return send_parts(host, session, items, to);
  while (true) {
    std::atomic<bool> over = false;
    const Share all{Share::Kind::kAll, items, over};
    const Share added{Share::Kind::kAdded, Sender(host, session, items, to, all).run(), over};
    if (added.items.empty()) return;
    Share others{Share::Kind::kOthers, items, over};
    for (const StorageItem& item : added.items) std::erase(others.items, item);
    host.links.update(items, to,
                      [](CopyLink& link) { link.error.clear(), link.caught_up = false; });
    Session beside;
    std::thread first_copy([&] {
      Sender(host, beside, items, to, added).run();
      session.wake();
    });
    Sender(host, session, items, to, others).run();
    beside.stop();
    first_copy.join();
    if (!session.check()) return;
  }
}

}  // namespace kith::volumes
