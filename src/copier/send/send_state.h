#pragma once

#include <chrono>
#include <optional>
#include <vector>

#include "copier/scrubs.h"
#include "copier/send/link_report.h"
#include "copier/send/pacing.h"
#include "copier/send/round_budget.h"
#include "copier/urgency.h"
#include "io/loop.h"

namespace kith::copier {

constexpr Duration kFirstRetry = std::chrono::milliseconds(200);
constexpr Duration kLastRetry = std::chrono::seconds(3);
/// After a refusal that took a scan of both copies, or that only a user can fix.
constexpr int kRetryPerWork = 10;
/// How often files are read again that were read right after a change.
constexpr Duration kConfirmEvery = std::chrono::seconds(30);
/// How often a part at rest gets a whole round, and not only a mark.
constexpr Duration kRoundAtRestEvery = std::chrono::minutes(5);

/// Why a round or a connection has failed, beyond what its error says.
struct Setback {
  std::optional<size_t> item = {};  ///< that was being read or sent
  bool at_sink = false;
  bool no_room = false;
  std::optional<Backlog::Cause> refused_pause = {};
};

/// What a sender keeps from one connection to the next. Its parts refer to each other, so it stays
/// in its place.
struct SendState {
  explicit SendState(Assignment given) : job(std::move(given)) {}
  SendState(const SendState&) = delete;
  SendState& operator=(const SendState&) = delete;

  /// Fails once the order is cancelled.
  [[nodiscard]] Status read_order();
  /// The standby has the services' last writes, so any further change is the owner's.
  [[nodiscard]] bool stopped() const;
  /// Replies wait for a round.
  [[nodiscard]] bool is_awaited() const { return job.host.output.wants_round(job.items, job.to); }
  void report_failure(const Error& error, const Setback& setback);
  /// Sets `confirm_at`, for all sets together.
  void confirmed(Instant now);

  Assignment job;
  SentItems items{job};
  LinkReport report{job, items};
  Scrubs scrubs{job.host, job.items, items.trackers};
  Pacing pacing;
  RoundBudget budget;
  InstantCapturer::Experience experience;
  Instant confirm_at = read_now().mono + kConfirmEvery;
  Instant whole_round_at = read_now().mono + kRoundAtRestEvery;
  Instant settle_at = kNever;               ///< a whole round is due, after brief ones
  const uint64_t id = random_number() | 1;  ///< CopyLink::sender
  Urgency urgency;
  Instant marked;  ///< the standby's lag counts from here, once it has the capture

  uint64_t committed_round = 0;
  /// What the standby has refused since then.
  struct Refusals {
    int64_t bytes = 0;     ///< of the largest round that it could not take
    bool cramped = false;  ///< it has lacked room
    bool commit = false;   ///< perhaps for a wrong digest, so the manifests need a check
  } refused;
  /// Of the order under which the last capture was sent.
  struct Capture {
    bool idle = false;
    bool frozen = false;
    uint32_t freeze_alarms = 0;
    int64_t removed_since = 0;  ///< names, at the last look of a stopped set
  } last_capture;
};

}  // namespace kith::copier
