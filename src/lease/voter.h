#pragma once

#include <map>
#include <memory>
#include <utility>

#include "lease/lease.h"

namespace kith {

/// What one voter has promised and granted. In memory only: after a start it promises nothing for
/// kLeaseTime, by when all that it may have granted has run out. It renews at once, since a renewal
/// counts only for a holder whose lease has not lapsed.
class LeaseVoter {
 public:
  static constexpr size_t kMaxGrants = 10'000;  ///< beyond, nothing new is promised
  static constexpr size_t kMaxBatches = 1'000;
  /// A voter that was cut off itself keeps a frozen holder's lease for it this long.
  static constexpr Duration kFavour = std::chrono::seconds(30);

  struct Sender {
    NodeId host;
    uint64_t epoch = 0;
  };

  LeaseVoter(uint64_t boot, Instant started);

  /// The answer to a word of who asks; none to a release, while it is silent, and to whatever else
  /// is not a voter's to answer.
  [[nodiscard]] std::optional<LeaseWord> hear(const Sender& from, const LeaseWord& word,
                                              Instant now);
  [[nodiscard]] std::optional<Renewal> renew(const Sender& from, const Renewal& asked, Instant now);
  /// The newest of the slot's last term. Empty if this voter may have missed one that it has
  /// confirmed.
  [[nodiscard]] LeaseAnnouncement announced(LeaseKey slot) const;
  [[nodiscard]] bool silent(Instant now) const { return now < silent_until_; }
  /// Terms may have begun until now without this voter, as under another list.
  void vouch_from(Instant now);
  /// This host reaches no majority now.
  void cut_off(Instant now) { cut_off_at_ = now; }

 private:
  struct Batch {
    std::vector<LeaseKey> slots;
    std::shared_ptr<const LeaseAnnouncement> announced;
  };
  struct Grant {
    Ballot promised;
    Ballot accepted;     ///< of the last holder, with its highest counter
    uint64_t epoch = 0;  ///< of that holder
    Instant granted = Instant::min();
    Instant expires = Instant::min();
    Instant term_began = Instant::min();
    Instant touched;
    bool released = false;
    bool freezes = false;
    std::shared_ptr<const LeaseAnnouncement> announced;
    NodeId announcer;
    std::pair<uint64_t, uint64_t> announced_at;  ///< its epoch and its counter

    /// Datagrams can overtake each other, so an earlier one than the last leaves no list.
    void announce(const Sender& from, uint64_t counter,
                  std::shared_ptr<const LeaseAnnouncement> list);
    [[nodiscard]] bool runs(Instant now) const;
    void give(const Ballot& ballot, uint64_t sender_epoch, Duration length, Instant now);
  };
  /// Null if there is no room for it.
  [[nodiscard]] Grant* grant_of(LeaseKey slot, Instant now);
  /// Until when the slot is not to be had under this ballot.
  [[nodiscard]] Instant barred_until(const Grant& grant, const Ballot& ballot, bool resumes,
                                     Instant now) const;
  void prepare(Grant& grant, const Ballot& ballot, Instant now, LeaseWord& word) const;
  void propose(Grant& grant, const Sender& from, Instant now, LeaseWord& word) const;
  [[nodiscard]] static bool extend(Grant& grant, const Sender& from, const Renewal& asked,
                                   Instant now);
  void release(const NodeId& from, const LeaseWord& word);

  uint64_t boot_;
  Instant silent_until_;
  Instant vouches_since_;
  Instant cut_off_at_ = Instant::min();
  std::map<LeaseKey, Grant> grants_;
  std::map<std::pair<NodeId, uint64_t>, Batch> batches_;
};

}  // namespace kith
