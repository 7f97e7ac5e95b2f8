#pragma once

#include <string>

#include "lease/asker.h"
#include "lease/succession.h"
#include "lease/voter.h"

namespace kith {

struct LeaseSend {
  NodeId to;  ///< may be this node: hand it back to `hear`
  LeaseMessage message;
};

/// What the caller does after each call.
struct LeaseEffects {
  std::vector<LeaseSend> sends;
  struct Keep {
    Bytes state;
    std::vector<LeaseSend> then;  ///< to be sent once `state` is on disk, and only then
  };
  std::vector<Keep> keeps;
  /// What came of `propose`.
  std::optional<Status> proposed;
};

/// One group of voters as one node sees it: a voter's part if it is one of them, and the part of
/// who asks for leases.
class Leases {
 public:
  struct Voter {
    uint64_t group = 0;
    NodeId self;
    uint64_t boot = 0;   ///< drawn anew at each start
    Instant started;     ///< since when nothing it granted was forgotten
    uint64_t epoch = 0;  ///< higher at each start
  };
  /// `kept`: the last `Keep::state`; empty: none. One that does not decode was lost: then this
  /// voter says nothing until the others have chosen their list anew.
  Leases(const Voter& self, VoterList list, ByteView kept, Rng rng, Instant now);

  void hear(const NodeId& from, const LeaseMessage& message, Instant now, LeaseEffects& out);
  /// LeaseAsker::want.
  void want(const std::map<LeaseKey, LeaseWant>& slots, LeaseEffects& out);
  void advance(Instant now, LeaseEffects& out);
  [[nodiscard]] Instant next_deadline() const;
  [[nodiscard]] Instant until(LeaseKey slot) const { return asker_.until(slot); }
  [[nodiscard]] bool lost(LeaseKey slot) const { return asker_.lost(slot); }
  // As in LeaseAsker.
  void announce(LeaseAnnouncement announced) { asker_.announce(std::move(announced)); }
  [[nodiscard]] bool is_announced(LeaseKey slot) const { return asker_.is_announced(slot); }
  [[nodiscard]] bool lags(LeaseKey slot, const NodeId& to) const { return asker_.lags(slot, to); }
  [[nodiscard]] bool inherits(LeaseKey slot, uint64_t announced) const {
    return asker_.inherits(slot, announced);
  }
  void cut_off(Instant now) { voter_.cut_off(now); }

  /// Whether this node, if it is a voter, answers those who ask for a lease.
  [[nodiscard]] bool grants(Instant now) const {
    return !voter_.silent(now) && ask_anew_ == kNever;
  }
  [[nodiscard]] const VoterList& list() const { return list_; }
  /// A list that was chosen; an earlier one than the present changes nothing.
  void adopt(const VoterList& list, Instant now);
  /// Has the present voters choose `next` as the next list. `LeaseEffects::proposed` follows.
  /// kConflict: another is being proposed here. kInvalid: it may not follow.
  [[nodiscard]] Status propose(std::vector<NodeId> next, Instant now, LeaseEffects& out);
  [[nodiscard]] bool proposing() const { return succession_.proposing(); }

 private:
  void hear_words(const NodeId& from, const LeaseMessage& message, Instant now, LeaseEffects& out);
  void hear_succession(const NodeId& from, const SuccessionWord& word, Instant now,
                       LeaseEffects& out);
  void settle(const VoterList& chosen, Instant now, LeaseEffects& out);
  void remember(Instant now, LeaseEffects& out);
  void conclude(LeaseEffects& out);
  [[nodiscard]] LeaseMessage message() const { return {group_, list_.number, {}, {}, {}, epoch_}; }
  void send(const LeaseAsker::Outgoing& asked, LeaseEffects& out) const;
  void send(const std::vector<Succession::Outgoing>& words, LeaseEffects& out) const;

  uint64_t group_;
  NodeId self_;
  uint64_t epoch_;
  VoterList list_;
  Instant list_since_;
  LeaseVoter voter_;
  LeaseAsker asker_;
  Succession succession_;
  Instant ask_anew_ = kNever;            ///< the voters for their list, by who forgot; else never
  std::vector<NodeId> wish_;             ///< what `propose` was given
  std::optional<uint64_t> proposed_to_;  ///< the present list then, until the outcome was told
};

}  // namespace kith
