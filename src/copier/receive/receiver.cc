#include "copier/receive/receiver.h"

#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>

#include "base/listed.h"
#include "base/shell_word.h"
#include "copier/points/point_transfer.h"
#include "copier/privacy.h"
#include "copier/receive/departures.h"
#include "copier/receive/earlier.h"
#include "copier/receive/round.h"
#include "copier/receive/shortage.h"
#include "copier/receive/standby.h"
#include "copier/scrubs.h"
#include "copier/tree/capturer.h"
#include "copier/urgency.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

using enum Message::Kind;

constexpr Duration kCheckEvery = std::chrono::seconds(5);
/// How long a Stillness stands in for the checks of a unit's part.
constexpr Duration kStillnessLasts = std::chrono::minutes(5);
/// Beyond this, further folders to close are announced once the first ones are closed.
constexpr size_t kExposureBytes = 2500;

/// The receivers of a host wake together.
Instant next_check() {
  const Instant now = read_now().mono;
  return now + kCheckEvery - now.time_since_epoch() % kCheckEvery;
}

bool is_on_sd_card(const std::string& path) {
  constexpr unsigned kMmcDevices = 179;
  struct stat info {};
  return stat(path.c_str(), &info) == 0 && major(info.st_dev) == kMmcDevices;
}

class Receiver {
 public:
  Receiver(CopyHost& host, Session& session, Wire& wire, Message offer)
      : host_(host),
        session_(session),
        wire_(wire),
        offer_(std::move(offer)),
        items_(offer_.items),
        set_(offer_.set) {}

  void run() {
    ItemLocks::Hold hold = host_.locks.hold(items_, &session_);
    if (items_ != set_) stream_ = host_.quiet_streams.open(wire_.peer(), items_);
    Status done = begin();
    while (done) done = round();
    current_ = std::max(current_, host_.quiet_streams.current(stream_).wall);
    host_.quiet_streams.close(stream_);
    const Error why = end(done.error());
    note_age();
    if (session_.check())
      update([&](CopyLink& link) {
        link.error = why.message;
        // Its rules may have ended with it, while its containers go on.
        if (wire_.closed_by_peer) link.sender = 0;
      });
    if (round_ != 0) wait_for_next_tick();
    hold.reset();
    wire_.refuse(why);
  }

 private:
  /// What has arrived stays, unless it is in doubt or fills a disk. Gives the reason for the
  /// primary.
  Error end(Error why) {
    const bool full = why.code == ErrorCode::kTooLarge;
    // They may have taken the room for files that the primary no longer has.
    const bool had_arrivals = std::ranges::any_of(bases_.arrived, std::identity());
    Bases bases = std::exchange(bases_, {});
    std::vector<std::string> owed;
    for (const TrackerHold& tracker : bases.trackers)
      owed.push_back(tracker->manifest.note(kOwedNote));
    bases.trackers.clear();
    const Status finished = (full || in_doubt_ ? finish_journals : apply_journals)(host_, items_);
    if (!full || drop_departed_beside(host_, items_) ||
        (has_written_ && host_.points.drop_beside(items_)) || !measured_ || had_arrivals)
      return why;
    const auto index = finished ? copy_in_the_way(host_, items_, bases, changed_) : std::nullopt;
    const ReceiveOrder order =
        host_.links.receive_order(set_, wire_.peer()).value_or(ReceiveOrder{});
    const bool gave_up = index && session_.check() &&
                         std::ranges::count(order.expendable, items_[*index]) != 0 &&
                         give_up_copy(host_, items_[*index], owed[*index]);
    update([&](CopyLink& link) { link.wants_room = index && !gave_up; });
    if (gave_up)
      why.message = "the copy of " + items_[*index].text() +
                    " there was given up to make room, and is incomplete until it has caught up";
    else if (index)
      why.message += ", or have it copied again with `kith volume rm --force --node " +
                     order.own_name + " " + shell_word(items_[*index].name) + "`";
    return why;
  }

  void update(const std::function<void(CopyLink&)>& change) {
    host_.links.update(set_, wire_.peer(), change, items_);
  }

  /// The journal of a handover concerns every part of a unit.
  Status finish_old_journals() {
    std::unique_lock alone(host_.parts_begin, std::defer_lock);
    if (items_ != set_) alone.lock();
    return apply_journals(host_, items_);
  }

  Status begin() {
    if (offer_.text != host_.user_mapping())
      return fail(ErrorCode::kInvalid,
                  "Docker's userns-remap differs there, so files would get other owners. Configure "
                  "both hosts alike");
    if (Status finished = finish_old_journals(); !finished) return finished;
    Message greeting{.kind = kGreeting,
                     .items = items_,
                     .copies = own_copies(),
                     .manifests = true,
                     .parts = true};
    greeting.stream = stream_;
    greeting.sd_card = is_on_sd_card(host_.places.folder());
    for (size_t i = 0; i < items_.size(); ++i) {
      const auto own = host_.ledger.find(items_[i]);
      if (own && !may_follow(*own, offer_.copies[i].rank))
        return fail("it has a copy of " + items_[i].text() + " from a later primary");
      const std::string place = own ? host_.places.locate(items_[i], *own) : "";
      greeting.sd_card = greeting.sd_card || is_on_sd_card(place);
      const bool whole = !place.empty() && own->whole();
      greeting.digests.push_back(whole ? own->digest : Hash128{});
    }
    update([&](CopyLink& link) { link.greeted = true, link.sender = offer_.sender; });
    const auto sizes = wire_.ask(greeting, kSizes);
    if (!sizes) return fail(sizes.error());
    if (sizes->items != items_) return fail(ErrorCode::kInvalid, "damaged copy data: the sizes");
    if (sizes->digests.empty() || sizes->whiteouts.empty())
      return fail(ErrorCode::kInvalid, "the primary's kith is older than 0.6.0. Upgrade it");
    measured_ = !sizes->names.empty();
    auto bases = prepare_standby(host_, offer_, *sizes, wire_);
    if (!bases) return fail(bases.error());
    bases_ = std::move(*bases);
    const auto stages = gather_stages();
    if (!stages) return fail(stages.error());
    Message done{.kind = kDone, .items = items_, .copies = own_copies()};
    done.arrivals = std::ranges::any_of(*stages, std::not_fn(&std::string::empty));
    for (size_t i = 0; i < items_.size(); ++i) {
      Manifest& manifest = bases_.trackers[i]->manifest;
      done.digests.push_back(manifest.digest());
      done.whiteouts.push_back(manifest.whiteouts());
      if (bases_.apart[i])
        done.apart.push_back(items_[i]);
      else if (sizes->digests[i] != manifest.digest() ||
               sizes->whiteouts[i] != manifest.whiteouts())
        if (Status sent = manifest.describe(static_cast<uint8_t>(i), wire_); !sent) return sent;
    }
    const Status sent = wire_.send(done);
    return sent && done.arrivals ? offer_arrivals(*stages) : sent;
  }

  /// By item: the stage if it has arrivals, or else nothing. All other stages are removed.
  Result<std::vector<std::string>> gather_stages() {
    std::vector<std::string> stages;
    for (size_t i = 0; i < items_.size(); ++i) {
      const Copy copy = *host_.ledger.find(items_[i]);
      const bool journaled =
          !bases_.apart[i] && (copy.whole() || copy.at_own_path || bases_.rewinds[i]);
      stages.push_back(journaled ? host_.places.stage(items_[i], copy) : "");
    }
    if (!gather_arrivals(stages, Journal::draft(journal_path(host_, items_))))
      std::ranges::fill(stages, "");
    for (size_t i = 0; i < items_.size(); ++i) {
      unlink(Journal::draft(journal_path(host_, {items_[i]})).c_str());
      if (!stages[i].empty() && Arrival::open_all(stages[i])) continue;
      stages[i].clear();
      if (Status removed = remove_stages(host_, {items_[i]}); !removed)
        return fail(removed.error());
    }
    return stages;
  }

  Status offer_arrivals(const std::vector<std::string>& stages) {
    bool sent = true;
    OpCallback list(
        [&](const Op& op) {
          const Status put = wire_.put(op);
          return sent = put.has_value(), put;
        },
        &wire_);
    for (size_t i = 0; i < items_.size(); ++i) {
      if (stages[i].empty()) continue;
      const auto bytes = describe_arrivals(stages[i], static_cast<uint8_t>(i),
                                           bases_.trackers[i]->manifest.seed(), list);
      in_doubt_ = !bytes && sent && session_.check();
      if (!bytes) return fail(bytes.error());
      bases_.arrived[i] = std::max<int64_t>(*bytes, 1);
    }
    return wire_.send({kDone});
  }

  [[nodiscard]] std::vector<Copy> own_copies() const {
    std::vector<Copy> out;
    for (const StorageItem& item : items_) out.push_back(host_.ledger.find(item).value_or(Copy{}));
    return out;
  }

  /// Before the first op of a round.
  Status keep_replaced(const Message& mark) {
    for (size_t i = 0; i < items_.size(); ++i) {
      if (bases_.apart[i]) continue;
      const uint64_t content = offer_.copies[i].content;
      if (std::ranges::count(mark.keep, items_[i]) != 0 ||
          (content != 0 && content != host_.ledger.find(items_[i]).value_or(Copy{}).content)) {
        const auto point = take_point(Points::Occasion::kReplacement);
        if (!point) return fail(point.error());
        if (Status kept =
                keep_earlier(host_, items_[i], bases_.trackers[i]->manifest, offer_.copies[i].disk,
                             std::ranges::count(*point, items_[i]) != 0);
            !kept)
          return kept;
      }
      note_primarys_disk(bases_.trackers[i]->manifest, offer_.copies[i].disk);
    }
    return {};
  }

  [[nodiscard]] bool all_whole() const {
    return std::ranges::all_of(items_, [&](const StorageItem& item) {
      return host_.ledger.find(item).value_or(Copy{}).whole();
    });
  }

  /// Between rounds. Gives the items of the point, if it has taken one.
  Result<Items> take_point(Points::Occasion occasion = Points::Occasion::kDue) {
    using enum Points::Occasion;
    const auto is_rewound = [](const auto& rewind) { return rewind.has_value(); };
    const std::vector<Points::Demand> demands = host_.points.demands_of(*bell_);
    if (occasion == kDue && !demands.empty()) occasion = kDemand;
    if (!offer_.exact || (occasion == kDue && !host_.points.is_due(items_, point_taken_)) ||
        !all_whole() || std::ranges::any_of(bases_.rewinds, is_rewound)) {
      for (const auto& one : demands) one->set_value(fail("its copy is catching up"));
      return Items{};
    }
    point_taken_ = read_now().mono;
    // After a crash, logged rounds are applied again, and must not lead back before the point.
    if (Status settled = settle_log(host_, items_.front()); !settled) return fail(settled.error());
    const auto taken = host_.points.take(items_, occasion);
    for (const auto& one : demands) one->set_value(taken);
    return taken.value_or(PointSeries{}).items;
  }

  /// Between rounds: that no other program has touched a whole copy. `walks`: also without an
  /// event.
  Status check_copies(bool walks) {
    if (read_now().mono >= release_at_) {
      for (const StorageItem& item : items_) release_departed(host_, item);
      release_at_ = next_check();
    }
    if (!walks && is_still()) return scrubs_.settle(), check_at_ = next_check(), Status{};
    still_.reset();
    Stillness still(read_now().wall);
    const auto roots = open_bases(host_, items_, bases_);
    if (!roots) return fail(roots.error().message);  // the next connection says whether it lasts
    for (size_t i = 0; i < items_.size(); ++i) {
      Tracker& tracker = *bases_.trackers[i];
      const Copy copy = *host_.ledger.find(items_[i]);
      const Instant begun = read_now().mono;
      if (!bases_.missing[i].empty() && !is_missing(host_, items_[i], copy))
        return fail(items_[i].text() + " is there again, so its copier reconnects");
      if (!copy.whole() || copy.at_own_path ||
          (!walks && !tracker.changes.watched() && begun < tracker.next_walk))
        continue;
      if (walks) tracker.changes.suspect_all();
      const auto intact = rescan(tracker, (*roots)[i], copy, wire_, true);
      if (!intact || !*intact) return intact ? changed_by_others() : fail(intact.error());
      tracker.next_walk = begun + 100 * (read_now().mono - begun);
      update([&](CopyLink& link) {
        if (i == 0 || link.slowed.empty()) link.slowed = tracker.changes.slowed();
      });
    }
    for (size_t i = 0; i < items_.size() && stream_ != 0 && still.possible(); ++i) {
      const Copy copy = *host_.ledger.find(items_[i]);
      if (!is_volume(items_[i])) still.add_name(items_[i].name);
      if (!copy.at_own_path)
        still.add_tree(bases_.trackers[i]->changes, (*roots)[i],
                       host_.places.locate(items_[i], copy));
    }
    if (stream_ != 0 && still.possible() && all_whole() && missing().empty())
      still_ = std::move(still), still_until_ = read_now().mono + kStillnessLasts;
    scrubs_.settle();
    check_at_ = next_check();
    return {};
  }

  [[nodiscard]] bool is_still() const {
    if (!still_ || read_now().mono >= still_until_) return false;
    host_.trackers.notifier().catch_up();
    return still_->undisturbed() && still_->same_stamps();
  }

  /// Until the primary sends something.
  Status idle() {
    while (all_whole()) {
      if (Status intact = read_now().mono < check_at_ ? Status{} : check_copies(false); !intact)
        return intact;
      if (read_now().mono >= settle_at_) {
        settle_at_ = kNever;
        if (Status settled = settle_log(host_, items_.front()); !settled) return settled;
      }
      const auto wait = scrubs_.advance();
      if (!wait) return fail(wait.error().message);
      if (*wait != Scrubs::kIdle) still_.reset();
      if (const Now at = host_.quiet_streams.current(stream_); at.wall > current_)
        current_ = at.wall, note_age_if_due(at.mono);
      const bool goes_on = wire_.readable(
          std::clamp(check_at_ - read_now().mono, Duration{}, *wait), bell_->fd.get());
      if (const auto taken = take_point(); !taken) return fail(taken.error());
      if (goes_on) break;
    }
    return {};
  }

  [[nodiscard]] std::string missing() const {
    const auto at = std::ranges::find_if_not(bases_.missing, &std::string::empty);
    return at == bases_.missing.end() ? "" : *at;
  }

  [[nodiscard]] std::string flaw() const {
    if (std::string why = missing(); !why.empty()) return why;
    for (size_t i = 0; i < items_.size(); ++i)
      if (const std::string text = bases_.trackers[i]->manifest.flaw(); !text.empty())
        return items_[i].text() + ": " + text;
    return offer_.exact ? disputed_ : "";
  }

  /// The answer to a mark or a commit.
  Status answer() {
    if (const Instant now = read_now().mono; offer_.exact && all_whole() && now >= privacy_at_) {
      CopyTops tops(host_);
      exposure_.clear();
      for (const StorageItem& item : items_) {
        note_parents(host_, item, offer_.parents);
        const std::string why = exposure_.size() < kExposureBytes ? tops.exposure(item, true) : "";
        // One command often serves many items.
        if (!why.empty() && exposure_.find(why.substr(why.find('`'))) == std::string::npos)
          exposure_ += (exposure_.empty() ? "" : ". Also, ") + why;
      }
      privacy_at_ = now + (exposure_.empty() ? kStillnessLasts : kCheckEvery);
    }
    return wire_.send({.kind = kDone, .text = flaw(), .exposure = exposure_});
  }

  Status round() {
    if (Status waited = idle(); !waited) return waited;
    Round round(host_, items_, bases_, round_);
    has_written_ = true;
    const Status done = follow(round);
    in_doubt_ = round.failed();
    if (!done) round.interrupt();
    return done;
  }

  Status follow(Round& round) {
    for (bool checked = false;; checked = true) {
      const auto message = wire_.receive(&round);
      if (!message) return fail(message.error());
      // A round without a mark is one that replies wait for.
      if (!checked) urgency_.note_round(message->kind == kCommit, read_now().mono);
      if (message->kind == kCommit && !checked) {
        const RoutineChanges routine;
        return commit(round, *message);
      }
      if (message->kind == kCommit) {
        const Status committed = commit(round, *message);
        return committed ? check_copies(false) : committed;
      }
      if (message->kind == kVerify && round.empty()) return verify();
      if (message->kind == kCurrent && round.empty() && all_whole())
        return message->behind ? void() : stays_current(marked_), Status{};
      if (message->kind == kQuiet && round.empty() && all_whole() && current_ != WallTime{})
        return hear_quiet(*message), Status{};
      if (message->kind != kMark) return fail("the primary has sent something unexpected");
      if (Status intact = !checked && round.empty() ? check_copies(message->last) : Status{};
          !intact)
        return intact;
      if (Status kept = round.empty() ? keep_replaced(*message) : Status{}; !kept) return kept;
      if (round.empty()) changed_ = message->changed;
      if (!message->parents.empty() &&
          (std::exchange(offer_.parents, message->parents) != message->parents || message->last))
        privacy_at_ = Instant::min();
      if (Status fits = round.check_room(*message); !fits) return has_written_ = false, fits;
      // A move must not leave the write-back of all that it has copied to the time when the service
      // is down.
      if (Status synced = offer_.exact ? Status{} : round.checkpoint(); !synced) return synced;
      if (!offer_.exact && !flaw().empty()) return fail(ErrorCode::kInvalid, flaw());
      marked_ = read_now();
      if (Status sent = answer(); !sent) return sent;
    }
  }

  /// A copy that is apart stays the capture that it was, and is of each round all the same.
  void leave_out_apart(Message& commit) {
    disputed_.clear();
    for (size_t i = 0; i < std::min(items_.size(), commit.copies.size()); ++i) {
      if (!bases_.apart[i]) continue;
      const Copy own = *host_.ledger.find(items_[i]);
      commit.copies[i].lineage = own.lineage;
      // If the primary's has been replaced meanwhile, the files here are kept when they are back.
      if (!bases_.missing[i].empty()) commit.copies[i].content = own.content;
      if (std::exchange(commit.copies[i].digest, own.digest) != own.digest)
        disputed_ =
            items_[i].text() + " was changed on both hosts, and is not copied. `kith move --all " +
            host_.links.source_of(items_[i]).own_name +
            "` uses the files there, and `kith volume prune --dry-run` then lists the others";
    }
  }

  /// The answer to the last commit closes the primary's copies, and nothing can undo a move then.
  Status apply_and_answer(Round& round, const Items& must_follow) {
    const Status sent = must_follow.empty() ? answer() : Status{};
    if (Status applied = round.apply(); !applied) return applied;
    if (must_follow.empty()) return sent;
    const Status fit = host_.rehearsal.confirm(must_follow, read_now().mono);
    return fit ? answer() : fail(ErrorCode::kInvalid, fit.error().message);
  }

  Status commit(Round& round, Message message) {
    leave_out_apart(message);
    const Items must_follow = std::exchange(message.must_follow, {});
    const WallTime taken =
        message.behind ? std::max(current_, own_copies().front().taken) : marked_.wall;
    if (Status durable = round.commit(message, taken); !durable) return durable;
    if (!offer_.exact && !flaw().empty()) return fail(ErrorCode::kInvalid, flaw());
    if (std::exchange(round_, message.round) == 0) {
      host_.links.revoke_permits(items_);
      update([](CopyLink& link) { link.wants_room = false; });
    }
    measured_ = false;
    still_.reset();
    settle_at_ = std::min(settle_at_, read_now().mono + Database::kGatherFor);
    if (!message.behind) is_current(marked_);
    noted_at_ = marked_.mono;
    if (Status answered = apply_and_answer(round, must_follow); !answered) return answered;
    if (std::ranges::any_of(bases_.trackers, [](const TrackerHold& one) {
          return one->manifest.database().can_return_to_disk();
        }))
      return fail("its disk takes writes again, so its copier reconnects");
    return {};
  }

  /// `time` is by the primary's clock. NTP slews each clock by 0.05% at most.
  [[nodiscard]] Now after_mark(Duration time) const {
    const Duration passed = std::min(time - time / 1000, read_now().mono - marked_.mono);
    return {marked_.mono + passed,
            WallTime{marked_.wall.ms + passed / std::chrono::milliseconds(1)}};
  }

  void is_current(Now at) {
    current_ = at.wall;
    update([&](CopyLink& link) {
      link.current_at = at.mono;
      link.error.clear();
    });
  }

  void hear_quiet(const Message& quiet) {
    const Now at = after_mark(quiet.quiet);
    quiet.streams.empty() ? stays_current(at)
                          : host_.quiet_streams.stay_current(quiet.streams, set_, wire_.peer(), at);
  }

  void stays_current(Now at) {
    is_current(at);
    note_age_if_due(at.mono);
  }

  void note_age_if_due(Instant at) {
    const auto order = host_.links.receive_order(set_, wire_.peer());
    if (!order || order->note_every == Duration{} || at < noted_at_ + order->note_every) return;
    noted_at_ = at;
    note_age();
  }

  /// An idle set writes nothing, so the ledger's time falls behind. It is all that a reboot leaves.
  void note_age() {
    if (current_ == WallTime{} || round_ == 0) return;
    (void)host_.ledger.change([&](LedgerState& state) {
      for (const StorageItem& item : items_)
        if (const auto copy = state.copies.find(item);
            copy != state.copies.end() && copy->second.round == round_)
          copy->second.taken = current_;
      return Status{};
    });
  }

  Status verify() {
    if (Status read = scrubs_.run_all(session_); !read) return read;
    const Status intact = check_copies(true);
    if (!intact && intact.error().code != ErrorCode::kConflict) return intact;
    std::vector<std::string> differing;
    for (size_t i = 0; i < items_.size(); ++i)
      if (std::exchange(bases_.trackers[i]->damaged, false)) differing.push_back(items_[i].text());
    const Status sent = wire_.send({kDone, listed(differing)});
    return intact ? sent : intact;
  }

  CopyHost& host_;
  Session& session_;
  Wire& wire_;
  Message offer_;
  const Items& items_;
  const Items& set_;  ///< of the order
  Now marked_{Instant::min(), {}};
  Urgency urgency_;
  Bases bases_;
  Scrubs scrubs_{host_, items_, bases_.trackers};
  uint64_t round_ = 0;  ///< the last one that was committed
  WallTime current_;
  std::string exposure_;  ///< as in Message
  Instant privacy_at_ = Instant::min();
  std::string disputed_;  ///< a flaw: the primary has changes of an item that is apart
  Instant check_at_ = read_now().mono + kCheckEvery;
  Instant release_at_ = check_at_;
  uint32_t stream_ = 0;             ///< as in Message
  std::optional<Stillness> still_;  ///< since the last check
  Instant still_until_;
  Instant settle_at_ = kNever;
  Instant noted_at_ = Instant::min();
  bool has_written_ =
      false;  ///< a lack of room is not that of a check, to which points have yielded
  Instant point_taken_ = Instant::min();
  const std::shared_ptr<Points::Bell> bell_ = host_.points.bell_for(items_);
  bool in_doubt_ = false;         ///< what has arrived
  bool measured_ = false;         ///< as in Message::names, until the first commit
  std::vector<int64_t> changed_;  ///< as in Message, before the round's first op
};

}  // namespace

void receive_copies(CopyHost& host, Session& session, Fd socket,
                    const std::function<void(const ReceiveOrder&)>& serves) {
  Wire wire(session, host.links.credentials());
  if (!wire.accept(std::move(socket), [&](const NodeId& peer) { return host.links.expects(peer); }))
    return;
  auto offer = wire.receive();
  if (offer && offer->kind == kPoint) return serve_points(host, wire, std::move(*offer));
  if (!offer || offer->kind != kOffer) return;
  if (offer->set.empty()) offer->set = offer->items;
  const auto ordered = [&](const StorageItem& item) {
    return std::ranges::count(offer->set, item) != 0 && std::ranges::count(offer->items, item) == 1;
  };
  if (offer->items.empty() || !host.links.expects(wire.peer(), offer->set) ||
      !std::ranges::all_of(offer->items, ordered))
    return wire.refuse({ErrorCode::kUnavailable, "its copier does not expect this copy yet"});
  serves({.items = offer->set, .from = wire.peer(), .parts = {{offer->items}}});
  Receiver(host, session, wire, std::move(*offer)).run();
}

}  // namespace kith::copier
