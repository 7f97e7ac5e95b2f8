#include "copier/send/sender.h"

#include <algorithm>
#include <atomic>
#include <thread>

#include "copier/send/send_round.h"

namespace kith::copier {
namespace {

using namespace std::chrono_literals;

/// With the notifier's own delay, this lets the writes of one transaction leave in one round.
constexpr Duration kTransactionEnds = 5ms;

/// Makes one connection after another, and runs rounds on each: src/copier/rounds.md.
class Sender {
 public:
  explicit Sender(const Assignment& job) : state_(job) {}

  /// Returns the added items, if it has ended because they need a connection of their own.
  Items run() {
    for (Duration retry = kFirstRetry; !handed_over_ && added_.empty() && !job_.share.over;
         retry = std::min(2 * retry, kLastRetry)) {
      const Duration before = thread_time();
      const End end = connect();
      state_.items.close();
      if (!job_.session.check()) return {};
      if (!end.status) state_.report_failure(end.status.error(), end.setback);
      if (end.retries_soon) retry = kFirstRetry;
      const Duration work = end.retries_soon ? Duration{} : thread_time() - before;
      const Duration wait = std::max(retry, std::min<Duration>(kRetryPerWork * work, 1min));
      if (!job_.session.sleep(end.status ? Duration{} : wait)) return {};
    }
    return added_;
  }

 private:
  /// Of a connection.
  struct End {
    Status status;
    Setback setback;
    bool retries_soon;
  };

  End connect() {
    SendConnection connection(state_);
    End end{serve(connection), connection.setback, connection.worked()};
    if (state_.items.replaced()) end.status = {};
    end.setback.no_room = connection.refused_for_room();
    state_.refused.cramped = state_.refused.cramped || end.setback.no_room;
    if (end.status) return end;
    const Error& error = end.status.error();
    if (is_lasting(error))
      state_.refused.bytes = std::max(state_.refused.bytes, connection.round_bytes());
    if (const auto item = end.setback.item; item && !end.setback.at_sink && job_.items.size() > 1) {
      state_.items.watches[*item].failed(
          {is_lasting(error) ? ErrorCode::kInvalid : ErrorCode::kFailed,
           job_.items[*item].text() + ": " + error.message},
          read_now().mono);
      // The others need not wait.
      end.retries_soon = end.retries_soon || state_.items.follows(*item);
    }
    return end;
  }

  /// Returns without an error when it has to begin again for a changed order.
  Status serve(SendConnection& connection) {
    if (Status ordered = state_.read_order(); !ordered) return ordered;
    if (Status primary = state_.items.read_ledger(); !primary) return primary;
    auto added = connection.open();
    if (!added) return fail(added.error());
    added_ = std::move(*added);
    return added_.empty() ? run_rounds(connection) : Status{};
  }

  Status run_rounds(SendConnection& connection) {
    const bool exact = job_.exact();
    Duration last_pass{};
    using enum SendRound::Cause;
    for (SendRound::Cause cause = kConnection;;) {
      if (Status ordered = state_.read_order(); !ordered) return ordered;
      if (exact != job_.exact() || state_.items.replaced() || job_.share.over) return {};
      SendRound round(state_, connection, cause);
      if (job_.order.hand_over != 0) {
        const auto closed = round.hand_over();
        handed_over_ = closed.value_or(false);
        return closed ? Status{} : fail(closed.error());
      }
      state_.urgency.note_round(cause == kReplies, read_now().mono);
      state_.report.begin_round(read_now().mono);
      auto plan = exact ? round.update() : round.pass(last_pass);
      if (!plan) return fail(plan.error());
      state_.report.end_round(cause == kConnection);
      if (job_.share.kind == Share::Kind::kAdded) return job_.share.over = true, Status{};
      if (connection.reopens()) return {};
      Rest rest(state_, connection, std::move(*plan));
      if (Status rested = rest.run(); !rested) return rested;
      cause = state_.is_awaited() ? kReplies : rest.ended_at_write() ? kWrite : kTimer;
      if (cause == kWrite) std::this_thread::sleep_for(kTransactionEnds);
    }
  }

  SendState state_;
  const Assignment& job_ = state_.job;
  const std::shared_ptr<void> woken_ = job_.host.output.wake(job_.items, job_.session);
  Items added_;
  bool handed_over_ = false;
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
          Sender({host, entry.second.session, items, share, to}).run();
        });
  }
}

}  // namespace

void send_copies(CopyHost& host, Session& session, const Items& items, const NodeId& to) {
  if (std::ranges::any_of(items, is_definition)) return send_parts(host, session, items, to);
  while (true) {
    std::atomic<bool> over = false;
    const Share all{Share::Kind::kAll, items, over};
    const Share added{Share::Kind::kAdded, Sender({host, session, items, all, to}).run(), over};
    if (added.items.empty()) return;
    Share others{Share::Kind::kOthers, items, over};
    for (const StorageItem& item : added.items) std::erase(others.items, item);
    host.links.update(items, to,
                      [](CopyLink& link) { link.error.clear(), link.caught_up = false; });
    Session beside;
    std::thread first_copy([&] {
      Sender({host, beside, items, added, to}).run();
      session.wake();
    });
    Sender({host, session, items, others, to}).run();
    beside.stop();
    first_copy.join();
    if (!session.check()) return;
  }
}

}  // namespace kith::copier
