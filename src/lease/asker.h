#pragma once

#include <deque>
#include <map>
#include <set>
#include <vector>

#include "base/rng.h"
#include "lease/lease.h"

namespace kith {

struct LeaseWant {
  /// The deadline that an earlier agent gave its watchdog; Instant::min(): none.
  Instant until = Instant::min();
  /// A container of the present term exists, perhaps frozen. No new term begins meanwhile.
  bool occupied = false;
  LeaseKind kind = {};
};

/// The leases that one host has or asks for, of one group of voters. A term is one host's time with
/// a lease, with no other holder in between.
class LeaseAsker {
 public:
  /// A lapsed term ends once a majority has answered for this long without confirming it.
  static constexpr Duration kDoubt = std::chrono::seconds(10);

  struct Outgoing {
    std::vector<std::pair<NodeId, LeaseWord>> words;
    std::vector<std::pair<NodeId, Renewal>> renewals;
  };

  LeaseAsker(uint64_t boot, Rng rng) : boot_(boot), rng_(rng) {}

  /// From now on these. Of any other nothing runs here any more: its lease is given back.
  void want(const std::map<LeaseKey, LeaseWant>& slots, const VoterList& list, Outgoing& out);
  /// `announced`: as in LeaseMessage.
  void hear(const NodeId& from, const LeaseWord& word, const VoterList& list, Instant now,
            Outgoing& out, const LeaseAnnouncement& announced = {});
  void hear(const NodeId& from, const Renewal& answer, const VoterList& list, Instant now,
            Outgoing& out);
  void advance(const VoterList& list, Instant now, Outgoing& out);
  [[nodiscard]] Instant next_deadline() const;
  /// Another list: answers to what was asked under the one before count no more.
  void begin_anew();
  /// Until when its containers may run. While they exist, it grows only within their term.
  /// Instant::min(): this host has no term.
  [[nodiscard]] Instant until(LeaseKey slot) const;
  /// The term of its containers is over, whatever the clock of this host says: that of a virtual
  /// machine stands still while it is paused.
  [[nodiscard]] bool lost(LeaseKey slot) const;

  /// With each renewal from now on. The next one is due at once.
  void announce(LeaseAnnouncement announced);
  /// A majority has renewed that lease with the last announcement, or with none if there was none.
  [[nodiscard]] bool is_announced(LeaseKey slot) const;
  /// That voter has granted none of the last renewals of that lease, though it was asked before.
  [[nodiscard]] bool lags(LeaseKey slot, const NodeId& voter) const;
  /// What all the voters that have begun this host's term knew of the holder before it.
  [[nodiscard]] bool inherits(LeaseKey slot, uint64_t announced) const;

 private:
  enum class Standing : uint8_t { kSeeking, kHeld, kLapsed, kLost };
  /// A prepare and a proposal, to begin a term, to confirm a lapsed one, or to renew with voters
  /// before 0.3.0.
  struct Round {
    Standing standing = Standing::kSeeking;  ///< it is void under any other
    uint64_t counter = 0;
    Duration length{};
    Instant sent;
    std::optional<Instant> proposed;
    std::map<NodeId, uint64_t> promises;  ///< with the voter's start
    std::set<NodeId> accepts;
    std::set<NodeId> doubters;                   ///< know of another term, or cannot rule one out
    size_t replies = 0;                          ///< of this phase, repeated ones too
    std::optional<LeaseAnnouncement> announced;  ///< in each promise
  };
  /// A voter's last answer to a renewal. Both are Instant::min() if it has refused.
  struct Vote {
    NodeId voter;
    Instant asked;
    Instant until;
    uint64_t counter = 0;  ///< of the renewal; 0 if it has refused
  };
  struct Slot {
    LeaseKind kind;
    bool occupied = false;
    Instant until = Instant::min();
    Instant renewed = Instant::min();  ///< when it asked for what a majority granted last
    uint64_t held_from = 0;            ///< renewals up to this counter are of an earlier time
    std::vector<Vote> votes;
    std::optional<Round> round;
    Instant next_try = Instant::min();
    bool outbid = false;  ///< its last round was, and has been repeated at once
    Instant doubted_since = kNever;
    uint64_t confirmed = 0;  ///< a majority has granted a renewal with at least this counter
    LeaseAnnouncement inherited;

    [[nodiscard]] Standing standing(Instant now) const;
    [[nodiscard]] Instant round_due(Instant now) const;
    [[nodiscard]] Instant resend_due() const;
    void end_term();
    void count(const Vote& vote, const VoterList& list);
  };
  struct Sent {
    Instant at;
    Renewal renewal;
  };

  void ask(LeaseKey key, Slot& slot, const VoterList& list, Instant now, Outgoing& out);
  void send(LeaseKey key, Slot& slot, const VoterList& list, Instant now, Outgoing& out) const;
  [[nodiscard]] Duration pause();
  static void refused(Slot& slot, const LeaseWord& word, Instant now);
  static void judge_doubts(Slot& slot, const VoterList& list, Instant now);
  void won(Slot& slot, Instant now) const;
  [[nodiscard]] Instant renewal_due(Instant now) const;
  void renew(const VoterList& list, Instant now, Outgoing& out);

  uint64_t boot_;
  Rng rng_;
  std::map<LeaseKey, Slot> slots_;
  uint64_t counter_ = 0;   ///< of the last ballot or renewal
  std::deque<Sent> sent_;  ///< renewals whose answers would still count, the oldest first
  Instant seen_ = Instant::min();
  LeaseAnnouncement announced_;
  uint64_t announced_from_ = 0;  ///< the first counter after `announce`
};

}  // namespace kith
