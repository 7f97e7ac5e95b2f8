#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "lease/wire.h"

namespace kith {

/// Chooses what list of voters follows the present one, once and for all: single-decree Paxos
/// among the present voters, both parts of it.
class Succession {
 public:
  struct Outgoing {
    NodeId to;
    SuccessionWord word;
  };

  Succession(NodeId self, uint64_t boot, const VoterList& base, Rng rng);

  /// Another list is the present one: what was said about its own successor is void.
  void begin(const VoterList& base);
  /// What this voter kept of an earlier life, about the present list.
  void restore(const SuccessionState& state) { state_ = state; }
  [[nodiscard]] const SuccessionState& state() const { return state_; }
  /// Of a founding, which has no present list: who stands for its voters. What was said holds.
  void ask_among(std::vector<NodeId> hosts) { state_.base.voters = std::move(hosts); }

  /// A voter's answer to a prepare, or to an accept of what may be chosen. It may leave only once
  /// `state()` is on disk.
  [[nodiscard]] SuccessionWord answer(const NodeId& from, const SuccessionWord& word);
  /// Of who proposes; what was chosen, if this settled it: then the proposal is over.
  [[nodiscard]] std::optional<VoterList> hear(const NodeId& from, const SuccessionWord& word,
                                              Instant now, std::vector<Outgoing>& out);
  void propose(std::vector<NodeId> next, Instant now, std::vector<Outgoing>& out);
  /// Of the proposal under way: none of those who promised had accepted another before.
  [[nodiscard]] bool first() const { return proposal_ && proposal_->newest == Ballot{}; }
  void advance(Instant now, std::vector<Outgoing>& out);
  [[nodiscard]] bool proposing() const { return proposal_.has_value(); }
  [[nodiscard]] Instant next_deadline() const;

 private:
  struct Proposal {
    std::vector<NodeId> wish;
    std::vector<NodeId> next;  ///< what is proposed: the wish, or what may have been chosen already
    uint64_t counter = 0;
    Instant since;
    Instant asked;
    Instant sent;
    bool accepting = false;
    bool refused = false;  ///< by anybody. Else there is no new ballot: answers may be slow
    Ballot newest;         ///< of what was accepted before
    std::set<NodeId> answered;
  };
  void ask(Instant now, std::vector<Outgoing>& out);
  void send(Instant now, std::vector<Outgoing>& out);

  NodeId self_;
  uint64_t boot_;
  SuccessionState state_;
  std::optional<Proposal> proposal_;
  uint64_t highest_ = 0;
  Rng rng_;
};

/// Whether `next` may follow: the same, or one voter more or one less, and not too few or too many.
[[nodiscard]] bool may_follow(const VoterList& base, const std::vector<NodeId>& next);

}  // namespace kith
