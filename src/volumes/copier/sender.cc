#include "volumes/copier/sender.h"

#include <algorithm>
#include <ctime>

#include "io/loop.h"
#include "volumes/tree/instant_image.h"
#include "volumes/tree/rechecks.h"

namespace kith::volumes {
namespace {

using namespace std::chrono_literals;
using enum Message::Kind;

constexpr Duration kFirstRetry = 200ms;
constexpr Duration kLastRetry = 3s;
/// After a refusal that took a scan of both copies, or that only a user can fix.
constexpr int kRetryPerWork = 10;

class Sender final : public OpSink, public InstantImager::Owner {
 public:
  Sender(CopyHost& host, Session& session, const Items& items, const NodeId& to)
      : host_(host),
        session_(session),
        items_(items),
        to_(to),
        images_(host.freezer, host.places.folder()) {}

  void run() {
    for (Duration retry = kFirstRetry; !handed_over_; retry = std::min(2 * retry, kLastRetry)) {
      const Duration before = thread_time();
      worked_ = false;
      const Status done = connection();
      wire_.reset();
      if (manifest_) manifest_->roll_back();
      if (!session_.check()) return;
      if (!done)
        update([&](CopyLink& link) {
          link.error = done.error().message, link.lasting = is_lasting(done.error()),
          link.caught_up = false;
        });
      if (worked_) retry = kFirstRetry;
      const Duration wait =
          done ? Duration{}
          : worked_
              ? retry
              : std::max(retry, std::min<Duration>(kRetryPerWork * (thread_time() - before), 1min));
      if (!session_.sleep(wait)) return;
    }
  }

  // OpSink
  Status put(const Op& op) override {
    changed_ = true;
    return wire_->put(op);
  }
  Status progress(int64_t bytes) override {
    if (bytes != 0 && first_round_)
      update([&](CopyLink& link) {
        link.read_bytes = std::min(link.read_bytes + bytes, link.total_bytes);
      });
    return session_.check();
  }

  // InstantImager::Owner
  Status attempt() override {
    marked_ = read_now().mono;
    return said(wire_->ask({kMark}, kDone));
  }
  Result<std::vector<std::string>> writers() override {
    const auto running = checked_containers(false);
    if (!running) return fail(running.error());
    std::vector<std::string> freezers;
    for (const Engine::Container& container : *running) {
      if (std::ranges::count(order_.services, container.service) == 0) continue;
      auto freezer = host_.engine.freezer(container);
      if (!freezer) return fail(freezer.error());
      freezers.push_back(std::move(*freezer));
    }
    return freezers;
  }
  Result<bool> taken(Instant at) override {
    bool latest = true;
    const auto note = [&](LedgerState& state) -> Status {
      if (Status same = check_primary(state); !same) return same;
      latest = std::ranges::all_of(
          items_, [&](const StorageItem& item) { return host_.imaged_at[item] <= at; });
      for (size_t i = 0; i < items_.size() && latest; ++i) {
        Copy& copy = state.copies.at(items_[i]);
        note_image(copy, manifest_->digest(static_cast<uint8_t>(i)));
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
  Status sleep(Duration time) override { return session_.sleep(time); }
  void paused(Duration time) override {
    pause_ += time;
    update([&](CopyLink& link) { ++link.pauses, link.last_pause = time; });
  }

 private:
  static Status said(const Result<Message>& answer) {
    return answer ? Status{} : fail(answer.error());
  }
  void update(const std::function<void(CopyLink&)>& change) {
    host_.links.update(items_, to_, change);
  }

  Status read_order() {
    const auto order = host_.links.send_order(items_, to_);
    if (!order) return fail("it was cancelled");
    order_ = *order;
    return {};
  }

  /// That they are still the branches which the standby was offered.
  Status check_primary(const LedgerState& state) const {
    for (size_t i = 0; i < items_.size(); ++i)
      if (const auto copy = state.copies.find(items_[i]);
          copy == state.copies.end() || copy->second.role != CopyRole::kPrimary ||
          copy->second.lineage.branch() != image_[i].lineage.branch())
        return fail("this host is not the primary of " + items_[i].text());
    return {};
  }

  /// All running containers. Fails if one writes to the set that may not.
  Result<std::vector<Engine::Container>> checked_containers(bool stopped) const {
    auto running = host_.engine.running();
    if (!running && order_.idle && !stopped) return std::vector<Engine::Container>{};
    for (size_t i = 0; running && i < items_.size(); ++i)
      for (const Engine::Container& container : *running)
        if (container.mounts(items_[i], image_[i].path, true) &&
            (stopped || std::ranges::count(order_.services, container.service) == 0))
          return fail(ErrorCode::kInvalid,
                      "container " + container.name + " writes to " + items_[i].text() +
                          (stopped ? "" : " and is not one of its services") + ". Stop it");
    return running;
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
      update([&](CopyLink& link) { link.sent_bytes += static_cast<int64_t>(bytes); });
      const Duration wait = host_.bandwidth.reserve(bytes);
      return wait > Duration{} ? session_.sleep(wait) : Status{};
    };
    if (Status connected = wire_->connect(order_.address, to_); !connected) return connected;
    if (Status begun = begin(); !begun) return begun;
    for (first_round_ = true;; first_round_ = false) {
      if (Status ordered = read_order(); !ordered) return ordered;
      if (exact_ != (order_.interval != Duration{})) return {};
      if (order_.hand_over != 0) return hand_over();
      const auto wait = exact_ ? round() : loose_pass();
      if (!wait) return fail(wait.error());
      // A sleep within the round may have taken the wake-up of a new order.
      if (host_.links.send_order(items_, to_) != order_) continue;
      if (Status slept = session_.sleep(*wait); !slept) return slept;
    }
  }

  Status begin() {
    if (!exact_ || !manifest_ || !manifest_->health()) round_ = 0;
    const auto greeting =
        wire_->ask({kOffer, host_.user_mapping(), items_, image_, {}, round_, exact_}, kGreeting);
    if (!greeting) return fail(greeting.error());
    update([&](CopyLink& link) {
      link.greeted = true;
      if (order_.idle) link.error.clear();  // the agent waits longer for a link that works
    });
    if (const auto running = checked_containers(false); !running) return fail(running.error());
    acknowledged_.clear();
    if (round_ != 0 && greeting->round == round_) return {};
    round_ = 0;
    const auto roots = open_copies(host_, items_);
    if (!roots) return fail(roots.error());
    Message sizes{.kind = kSizes, .items = items_};
    std::vector<uint64_t> seeds;
    int64_t total = 0;
    for (size_t i = 0; i < items_.size(); ++i) {
      Manifest empty({0});
      const auto all = Imager(empty, {(*roots)[i].get()}).look();
      if (!all) return fail(all.error().code, items_[i].text() + ": " + all.error().message);
      sizes.bytes.push_back(all->allocated);
      total += all->bytes;
      seeds.push_back(image_[i].lineage.seed);
    }
    update([&](CopyLink& link) { link.total_bytes = total, link.read_bytes = 0; });
    struct Learner final : OpSink {
      explicit Learner(Manifest& into) : manifest(into) {}
      Status put(const Op& op) override { return manifest.learn(op); }
      Manifest& manifest;
    } learner(manifest_.emplace(std::move(seeds)));
    if (Status listed = said(wire_->ask(sizes, kDone, &learner)); !listed) return listed;
    manifest_->commit();
    rechecks_.restart(read_now());
    update([](CopyLink& link) { link.error.clear(); });
    return {};
  }

  /// Of a move. Gives how long to wait.
  Result<Duration> loose_pass() {
    constexpr Duration kShort = 500ms;
    const auto roots = open_copies(host_, items_);
    if (!roots) return fail(roots.error());
    const Instant begun = read_now().mono;
    if (Status sent =
            Imager(*manifest_, borrowed(*roots)).pass(*this, rechecks_.for_move(read_now()));
        !sent)
      return fail(sent.error());
    rechecks_.commit();  // after a failure, a move begins with a new manifest
    if (Status marked = attempt(); !marked) return fail(marked.error());
    const Duration took = read_now().mono - begun;
    // More passes help only while each is shorter than the one before.
    const bool caught_up = took < kShort || (!first_round_ && took > last_pass_ * 2 / 3);
    last_pass_ = took;
    update([&](CopyLink& link) {
      link.caught_up = link.caught_up || caught_up, link.read_bytes = link.total_bytes;
    });
    return caught_up ? std::max(took, kShort) : Duration{};
  }

  /// Gives how long to wait.
  Result<Duration> round() {
    const Instant begun = read_now().mono;
    const Duration before = thread_time();
    const bool verifies = order_.verify != verified_;
    pause_ = {};
    const auto silent = send_image(begun + 2 * order_.interval, verifies, false);
    if (!silent) return fail(silent.error());
    const Duration took = read_now().mono - begun;
    update([&](CopyLink& link) {
      link.caught_up = !first_round_ || took < 1s, link.read_bytes = link.total_bytes;
    });
    silent_ += *silent;
    if (verifies) {
      if (Status done = verify(); !done) return fail(done.error());
    } else if (*silent != 0) {
      update([&](CopyLink& link) { link.difference = silent_text(); });
    }
    if (first_round_ && took >= 1s) return Duration{};
    // Pauses take at most 1% of the time, and reading at most a tenth of a core.
    return std::max({order_.interval, 100 * pause_,
                     verifies ? Duration{} : 10 * (thread_time() - before)}) -
           took;
  }

  /// Gives how many files had changed under an unchanged stamp.
  Result<uint64_t> send_image(Instant overdue, bool recheck_all, bool last) {
    const auto roots = open_copies(host_, items_);
    if (!roots) return fail(roots.error());
    Imager imager(*manifest_, borrowed(*roots));
    const bool stopped = last || (order_.idle && !sent_idle_ && !recheck_all);
    if (Status imaged = images_.take(imager, *this, *this, overdue,
                                     stopped ? rechecks_.for_handover(read_now())
                                             : rechecks_.for_round(read_now(), recheck_all));
        !imaged)
      return fail(imaged.error());
    if (Status sent = manifest_->send_pending(*this); !sent) return fail(sent.error());
    if (changed_ || last || image_ != acknowledged_) {
      const uint64_t round = random_number();
      const Message commit{
          .kind = kCommit, .items = items_, .copies = image_, .round = round, .last = last};
      if (Status durable = said(wire_->ask(commit, kDone)); !durable) return fail(durable.error());
      round_ = round;
      acknowledged_ = image_;
      changed_ = false;
    } else if (Status sent = wire_->send({kCurrent}); !sent) {
      return fail(sent.error());
    }
    manifest_->commit();
    if (!stopped) rechecks_.commit();
    sent_idle_ = order_.idle;
    worked_ = true;
    update([&](CopyLink& link) { link.current_at = marked_, link.error.clear(); });
    return imager.silent_changes();
  }

  [[nodiscard]] std::string silent_text() const {
    return std::to_string(silent_) +
           " files had changed on the primary without a new timestamp, which can be a failing "
           "disk; the copy now has those changes";
  }

  Status verify() {
    const auto answer = wire_->ask({kVerify}, kDone);
    if (!answer) return fail(answer.error());
    std::string found = answer->text.empty()
                            ? ""
                            : "the copy of " + answer->text +
                                  " was changed or damaged there; it is set aside and made again";
    if (found.empty() && silent_ != 0) found = silent_text();
    silent_ = 0;
    verified_ = order_.verify;
    update([&](CopyLink& link) { link.verified = verified_, link.difference = found; });
    return answer->text.empty() ? Status{} : fail(found);
  }

  Status hand_over() {
    if (const auto running = checked_containers(true); !running) return fail(running.error());
    if (const auto sent = send_image(Instant::min(), false, true); !sent) return fail(sent.error());
    // No task starts while this is held, and none has since the order was given.
    const ItemLocks::Hold hold = host_.locks.hold(items_, nullptr);
    const uint64_t decisions = order_.hand_over;
    if (!read_order() || order_.hand_over != decisions) return {};
    const auto roots = open_copies(host_, items_);
    const auto moved = roots ? Imager(*manifest_, borrowed(*roots)).look() : fail(roots.error());
    if (!moved || moved->any)
      return moved ? fail("something wrote to it after its service had stopped")
                   : fail(moved.error());
    const Status closed = host_.ledger.change([&](LedgerState& state) -> Status {
      if (Status same = check_primary(state); !same) return same;
      for (size_t i = 0; i < items_.size(); ++i) {
        Copy& copy = state.copies.at(items_[i]);
        hand_over_to(copy, to_, decisions, round_);
        copy.taken = read_now().wall;
      }
      return {};
    });
    handed_over_ = closed.has_value();
    return closed;
  }

  CopyHost& host_;
  Session& session_;
  const Items& items_;
  NodeId to_;
  InstantImager images_;
  Rechecks rechecks_{read_now()};
  SendOrder order_;
  std::optional<Wire> wire_;
  std::optional<Manifest> manifest_;  ///< what the standby has, as of `round_`
  uint64_t round_ = 0;
  std::vector<Copy> image_;
  std::vector<Copy> acknowledged_;
  bool exact_ = true;
  bool first_round_ = true;
  bool changed_ = false;  ///< ops were sent since the last commit
  bool sent_idle_ = false;
  bool worked_ = false;
  bool handed_over_ = false;
  Instant marked_;
  Duration pause_{};
  Duration last_pass_{};
  uint64_t verified_ = 0;
  uint64_t silent_ = 0;  ///< changes under an unchanged stamp, since the last verify
};

}  // namespace

void send_copies(CopyHost& host, Session& session, const Items& items, const NodeId& to) {
  Sender(host, session, items, to).run();
}

}  // namespace kith::volumes
