#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "node/controller.h"
#include "node/copies/alone_runs.h"
#include "node/copies/attendance.h"
#include "node/copies/copies_record.h"
#include "node/copies/failover_report.h"
#include "node/copies/fitness.h"
#include "node/copies/part_checks.h"
#include "node/copies/primary_role.h"
#include "node/copies/promotion_log.h"
#include "node/copies/room_permits.h"
#include "node/copies/two_hosts.h"
#include "node/edits/edit.h"

namespace kith {

/// Tells this host's copier what the plan of each CopySet means for it, publishes what the copier
/// has, and holds tasks until their data is in place: docs/design/volumes.md.
class CopyController final : public Controller {
 public:
  static constexpr Duration kTick =
      std::chrono::seconds(1);  ///< while this host has a part in a set
  static constexpr Duration kRetry = std::chrono::seconds(3);

  CopyController(Context& ctx, const LocalTasks& tasks, const LocalLeases& leases)
      : ctx_(ctx), tasks_(tasks), record_(ctx), alone_(ctx, leases), promotions_(ctx, leases) {}

  void handle(const CopierFacts& facts);
  void handle(UnfitProjects unfit);
  void handle(const LanFacts& lan);
  void handle(const ArpAnswers& answers);

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void host_event(HostEvent& event, Now now) override;
  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override {
    return std::min(tick_at_, record_.next_deadline());
  }
  void amend(Situation& situation) const override;
  [[nodiscard]] Result<Reason> hold_start(StartTask& start) override;
  [[nodiscard]] bool hands_over() const override;
  void describe(NodeInfo& info) override;
  void report(StatusReport& report) const override;

 private:
  /// This host's part in one set.
  struct Part {
    std::optional<PrimaryRole> role;
    std::optional<Now> owner_lost;  ///< since when the host that should run it is down
    Instant owner_seen = Instant::min();
    Instant leased_since = kNever;    ///< as the heir
    Instant sent_all_since = kNever;  ///< while it leaves
    Instant stale_since = kNever;
    Instant serves_since = kNever;    ///< a task runs, and is not frozen
    Instant term_due_since = kNever;  ///< it serves, and the plan gives it a later term
    Instant killed_since = kNever;    ///< its tasks were killed for a takeover, and have not ended
    Fitness fitness;
    PartChecks checks;
    RoomPermits room;
    std::optional<FailoverReport> failover;
    std::optional<bool> absent;  ///< see PublishedCopy; none: as its record says
    Instant absent_at = Instant::min();
    Instant rival_since = kNever;
    OwnWrites writes = OwnWrites::kUnchecked;
    NodeId source;                        ///< that has just handed the set over to this host
    std::optional<Instant> promoted_at;   ///< by this agent
    uint64_t claimed_for = 0;             ///< the decisions of a move
    bool busy = false;                    ///< with a job or an edit
    std::vector<StorageItem> installing;  ///< its job promotes these beside a running task
    Instant retry_at = Instant::min();
    std::string error;  ///< of the last job
  };
  using JobDone = std::function<void(const CopyJobEnd&)>;

  [[nodiscard]] PrimaryRole::Tasks tasks_of(const CopySet& set) const;
  [[nodiscard]] bool has_part(const CopySet& set) const;
  [[nodiscard]] const Copy* own(const StorageItem& item) const;
  [[nodiscard]] bool all_primary(const std::vector<StorageItem>& items) const;
  [[nodiscard]] std::optional<Duration> own_lag(const CopySet& set, Now at) const;
  [[nodiscard]] LocalFacts facts_of(const CopySet& set, const Part& part) const;

  void mark(const CopySet& set);
  void watch_others(const CopySet& set, Part& part);
  void time_failover(const CopySet& set, Part& part);
  void watch_fitness(const CopySet& set, Part& part);
  [[nodiscard]] bool has_stopped(const CopySet& set, Part& part) const;
  [[nodiscard]] std::vector<Unfit> unfit() const;
  [[nodiscard]] bool steady(const CopySet& set, const Part& part) const;
  [[nodiscard]] bool holds_leave(const CopySet& set, const Part& part) const;
  void follow(const CopySet& set, Part& part, CopyOrders& orders);
  [[nodiscard]] RoomPermits::Facts room_facts(const CopySet& set) const;
  void add_to_record(const CopySet& set, Part& part, CopiesDoc& doc) const;
  [[nodiscard]] std::string trouble(const CopySet& set, const Part& part) const;

  void act(const CopySet& set, Part& part);
  void promote(const CopySet& set, Part& part, CopyJob job);
  void claim(const CopySet& set, Part& part, CopyJob job);
  void compare(const CopySet& set, Part& part, CopyJob job);
  [[nodiscard]] Result<Reason> promote_for(const StartTask& start, const CopySet& set, Part& part);
  void forget_deleted();
  void remove_old_transfers();

  void send(CopyJob job, JobDone done);
  [[nodiscard]] CopyJob job_for(const CopySet& set, CopyJob job) const;
  void run(const CopySet& set, Part& part, CopyJob job, std::function<void(Part&)> then = {});
  void submit(const CopySet& set, Part& part, Edit edit);

  Context& ctx_;
  const LocalTasks& tasks_;
  CopiesRecord record_;
  AloneRuns alone_;
  PromotionLog promotions_;
  CopierFacts facts_;
  UnfitProjects unfit_projects_;
  Attendance attendance_;
  TwoHosts two_hosts_{ctx_, tasks_};
  std::vector<Unfit> unfit_;           ///< as its info says
  std::optional<CopyOrders> orders_;   ///< that the copier has
  std::map<std::string, Part> parts_;  ///< by CopySet::name
  std::map<uint64_t, JobDone> jobs_;
  uint64_t last_job_ = 0;
  /// By task: why its data is not in place, or empty. Nothing while the copier looks.
  std::map<std::string, std::optional<std::string>> checks_;
  std::set<StorageItem> still_there_;        ///< although the host's storage does not list them
  std::map<std::string, Instant> orphaned_;  ///< transfers without a service, and since when
  Instant tick_at_ = kNever;
  /// While all sets are steady, ticks and routine facts need no pass before this.
  Instant steady_until_ = Instant::min();
};

}  // namespace kith
