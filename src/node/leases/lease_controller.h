#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "lease/founding.h"
#include "lease/leases.h"
#include "node/controller.h"
#include "node/edits/edit_queue.h"
#include "node/leases/holdings.h"

namespace kith {

/// The leases of majority services, as a voter and as a host that runs them. The first such service
/// waits at its gate until the hosts have agreed on the voters.
class LeaseController final : public Controller,
                              public LocalLeases,
                              public Announcer,
                              private EditGate {
 public:
  /// Reads the votes in `ctx.setup.loaded`.
  LeaseController(Context& ctx, LocalTasks& tasks, Now now);

  /// The body of a lease datagram that is fresh and authentic.
  void receive(const NodeId& from, ByteView bytes, Now now);
  void stalled(Duration lag, Now now) { facts_.stalls.note(lag, now.mono); }
  void handle(const CopierFacts& copier);
  /// Asks for the longest grants, so that nothing freezes before the next agent runs. True once it
  /// has them, or has waited long enough.
  [[nodiscard]] bool ready_to_stop(Now now);

  /// Whether voters that shut down are about to end the majority for a lease that cannot freeze.
  [[nodiscard]] bool loses_majority(const SlotKey& slot) const;

  /// Whether most voters do not answer, and a task here is about to freeze.
  [[nodiscard]] bool is_cut_off(Now now) const;

  /// A task whose lease is known to end stops while that is still renewed, with its whole grace
  /// period.
  void amend(Situation& situation) const override;
  [[nodiscard]] bool hands_over() const override;
  void document_changed(const std::string& key, const ServiceDoc*, Now now) override {
    voters_changed(key, now);
  }
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] std::string explain(const ServiceDoc& service, bool waits) const override;
  void describe(NodeInfo& info) override;
  void describe_failover(FailoverInput& input) const override;
  void describe_drafting(Drafting& host) const override;
  void report(StatusReport& report) const override;

  [[nodiscard]] std::span<const NodeId> voters_of(const CopySet& set) const override;
  [[nodiscard]] bool waived(const CopySet& set) const override { return holdings_.waived(set); }
  [[nodiscard]] bool was_synchronous(const CopySet& set, uint64_t sender) const override {
    return holdings_.was_synchronous(set, sender);
  }

  void announce(Senders senders, Now now) override;
  [[nodiscard]] bool is_announced(const SlotKey& slot) const override;
  [[nodiscard]] bool holds(const SlotKey& slot) const override;
  [[nodiscard]] bool can_spare_a_voter(const SlotKey& slot) const override;
  [[nodiscard]] bool inherits_announcement() const override;

 private:
  [[nodiscard]] bool blocks(const Edit& edit) const override;
  void begin_opening(Now now) override;
  [[nodiscard]] std::optional<Result<Opened>> poll(Now now) override;
  [[nodiscard]] Instant next_poll() const override { return founding_->next_deadline(); }
  Founding& founding();

  void voters_changed(const std::string& key, Now now);
  void hear_lease(const NodeId& from, const LeaseMessage& message, Now now);
  void renew_leases(Now now);
  void note_isolation(Now now);
  [[nodiscard]] const VoterList* stopping_voters(const SlotKey& slot) const;
  [[nodiscard]] bool lease_ends(const SlotKey& slot) const;
  [[nodiscard]] LeaseChoice choice_for(const ServiceDoc& service) const;
  [[nodiscard]] Instant remembers_since() const;
  void tend_voters(Now now);
  void carry_out(const LeaseEffects& effects, uint64_t group, Now now);
  void send_lease(const LeaseSend& sending, Now now);
  void keep_vote(const LeaseEffects::Keep& keep, uint64_t group, Now now);
  void lease_written(uint64_t persist, const Status& status, Now now);
  [[nodiscard]] bool votes() const;
  [[nodiscard]] bool silent() const;
  [[nodiscard]] uint64_t usable_voters() const;

  Context& ctx_;
  LocalTasks& tasks_;
  std::map<uint64_t, Leases> leases_;     ///< by group of voters
  std::map<uint64_t, Bytes> votes_kept_;  ///< by group or founding, as on disk
  Holdings holdings_{ctx_, leases_};
  LeaseFacts facts_;
  std::optional<uint64_t> planned_at_;       ///< the reconciler's changes then
  bool answered_ = false;                    ///< a datagram has come since the tasks were told
  std::map<uint64_t, Instant> alone_since_;  ///< by group of which it reaches no majority
  Instant stopping_since_ = kNever;
  std::map<uint64_t, uint64_t> voters_on_record_;  ///< the number of each group's document
  struct VoteWrite {
    uint64_t group = 0;
    LeaseEffects::Keep keep;
  };
  std::map<uint64_t, VoteWrite> votes_being_saved_;
  std::optional<Founding> founding_;  ///< of the next group, once anybody asked for one
  Instant voters_not_before_ = Instant::min();
  bool votes_ = false;   ///< as its info says
  bool silent_ = false;  ///< likewise
};

}  // namespace kith
