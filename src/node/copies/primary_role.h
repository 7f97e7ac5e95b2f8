#pragma once

#include <map>
#include <set>
#include <string>

#include "failover/next_step.h"
#include "node/context.h"

namespace kith {

/// What a host decides while it is the primary of one set: which hosts are its standbys, when it
/// may start after a boot, and when it stops for a handover.
class PrimaryRole {
 public:
  /// Documents reach a host that is in touch with the others well within this.
  static constexpr Duration kToHear = std::chrono::seconds(10);

  /// The set's tasks on this host.
  struct Tasks {
    bool running = false;
    bool any = false;     ///< that have not ended
    bool writes = false;  ///< a container may be running, even if it was told to stop
    bool frozen = false;
  };

  /// `promoted`: by this agent, so nobody else can have been. `source`: the host that has just
  /// handed the set over, and so has a current copy.
  PrimaryRole(const Context& ctx, const CopySet& set, bool promoted, const NodeId& source);

  void update(const CopySet& set, const CopierFacts& facts, const Tasks& tasks);
  void add_orders(const CopySet& set, CopyOrders& orders) const;
  /// `gave_up`: it has stopped for a takeover, which must lose no write.
  void describe(const CopySet& set, const StorageItem& item, PublishedCopy& record,
                bool gave_up) const;

  [[nodiscard]] bool may_start() const { return heard_ && !catches_up_ && successor_.none(); }
  [[nodiscard]] bool stopping() const { return !successor_.none(); }
  /// The lasting error of the last round of a move. Its link forgets that when the tasks
  /// start again.
  [[nodiscard]] std::string handover_error(const CopySet& set) const;
  /// The standby that it would hand over to; none if no standby could run the set now.
  [[nodiscard]] NodeId fit_standby(const CopySet& set) const;
  /// Whether it hands the set over before its agent ends.
  [[nodiscard]] bool hands_over(const CopySet& set) const;
  /// No task runs, and each standby has the last writes or cannot get them.
  [[nodiscard]] bool sent_all() const;
  /// The workloads whose last writes each standby has acknowledged.
  [[nodiscard]] std::vector<std::string> complete(const CopySet& set) const;
  /// The published record lets a standby take over that lacks the last writes.
  [[nodiscard]] bool takeover_loses_writes(const CopySet& set) const;
  /// A standby has missed rounds, and may soon count as lagging.
  [[nodiscard]] bool falls_behind(const CopySet& set) const;

 private:
  /// Of one standby's copy of the whole set, or of one item in a set with fates.
  struct Progress {
    StandbyState state = StandbyState::kCopying;
    Instant current_at =
        Instant::min();    ///< until it is known: when it was chosen, or the agent started
    bool ready = false;    ///< a handover would be short
    bool has_all = false;  ///< that the tasks wrote before they stopped
    bool failing = false;
    /// It was current before this agent started, and neither a task nor the copier has run since.
    bool as_at_boot = false;
    /// It lagged before this agent started, by an unknown time, and has had no round since.
    bool lagged_before = false;
    bool flawed = false;  ///< as in CopyLink, at its last round

    [[nodiscard]] bool lacks_writes() const { return !has_all && !as_at_boot; }
  };
  struct Standby {
    Progress lead;                               ///< of CopySet::lead
    std::map<StorageItem, Progress> items = {};  ///< the others
    bool greeted = false;
    Instant unfit_since = kNever;
  };
  /// When the owner has put other content in the place of an item.
  struct Replacement {
    Instant since = Instant::min();        ///< when it learnt of that
    bool while_idle = false;               ///< and no task has started since
    Instant edits_ended = Instant::min();  ///< when the first task started on such content
    std::set<StorageItem> edited = {};     ///< as in PublishedCopy
  };

  [[nodiscard]] Standby new_standby(const CopySet& set, const NodeId& node,
                                    StandbyState state) const;
  [[nodiscard]] bool is_excused(const CopySet& set, const StorageItem& item) const;
  [[nodiscard]] bool runs_tasks(const NodeId& node, bool active) const;
  void watch_content(const CopySet& set, const CopierFacts& facts, const Tasks& tasks);
  void confirm_edits();
  [[nodiscard]] bool has_content(const std::vector<StorageItem>& items, const NodeId& node) const;
  void follow_standby(const CopySet& set, const NodeId& node, const CopierFacts& facts,
                      Standby& standby) const;
  /// `item`: null for the lead.
  void follow_link(const CopySet& set, const NodeId& node, const CopierFacts& facts,
                   const StorageItem* item, Progress& standby) const;
  void listen_for_rivals(const CopySet& set, const Tasks& tasks);
  void choose_standbys(const CopySet& set, const CopierFacts& facts);
  [[nodiscard]] NodeId spare(const CopySet& set) const;
  [[nodiscard]] bool choose_staying(const CopySet& set);
  [[nodiscard]] bool awaits_image(const CopySet& set, const Tasks& tasks);
  void plan_handover(const CopySet& set, const CopierFacts& facts, const Tasks& tasks);

  const Context& ctx_;
  Instant since_;
  std::map<NodeId, Standby> standbys_;
  std::map<NodeId, Instant> replaced_;        ///< when: they are not chosen again soon
  std::map<StorageItem, uint64_t> contents_;  ///< tells each item's content from earlier ones
  /// By item in a set with fates, and under an empty one for the lead.
  std::map<StorageItem, Replacement> replacements_;
  bool had_fates_;
  bool heard_;
  NodeId source_;
  Instant idle_since_ = kNever;
  bool has_run_ = false;
  bool frozen_ = false;
  Instant in_company_since_ = kNever;
  Instant cut_off_at_ = Instant::min();  ///< the last time, after its tasks had run
  bool catches_up_ = false;              ///< with what the others have done meanwhile
  NodeId successor_;                     ///< its tasks stop for a handover to this host
  uint64_t hand_over_ = 0;               ///< see SendOrder
  std::set<StorageItem> staying_;        ///< here, while the others are handed over
  uint64_t failed_move_ = 0;             ///< by its decisions
  std::string handover_error_;           ///< of that move
  Instant image_awaited_since_ = kNever;
  Instant handover_not_before_ = Instant::min();
  Duration handover_retry_ = std::chrono::seconds(5);
};

}  // namespace kith
