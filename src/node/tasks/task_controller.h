#pragma once

#include <chrono>
#include <map>
#include <string>

#include "node/controller.h"
#include "node/tasks/late_hosts.h"
#include "node/tasks/start_queue.h"

namespace kith {

/// Runs this host's share of the tasks: feeds the Reconciler with placement and engine events, and
/// publishes what it does.
class TaskController final : public Controller, public LocalTasks {
 public:
  static constexpr size_t kMaxTakeovers = 256;
  static constexpr Duration kTakeover = std::chrono::minutes(10);

  /// `work` is the context's, which this asks questions that fill its caches.
  TaskController(Context& ctx, Work& work);

  void handle(const HostEvent& event, Now now);
  /// Fires the reconciler's deadlines. Call it before any controller's `advance`.
  void run_timers(Now now);
  [[nodiscard]] Status take_over(const SlotKey& slot, Now now);
  void stalled() { reconciler_.stalled(); }
  /// Stops every task.
  void leave(Now now);
  [[nodiscard]] const Reconciler& reconciler() const { return reconciler_; }

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] bool inventory_listed(Now) const override { return listed(); }
  void report(StatusReport& report) const override;

  void each_task(const std::function<void(const TaskRecord&)>& visit) const override {
    reconciler_.each_task(std::cref(visit));
  }
  [[nodiscard]] uint64_t changes() const override { return reconciler_.changes(); }
  [[nodiscard]] bool listed() const override { return reconciler_.inventory_listed(); }
  [[nodiscard]] std::vector<RolloutNote> rollout_notes() const override {
    return reconciler_.rollout_notes();
  }
  void replace(std::span<const std::string> task_ids, std::string_view why, Now now) override;
  void attached(const std::string& task_id, const std::vector<Attachment>& attachments) override {
    reconciler_.attached(task_id, attachments);
  }
  [[nodiscard]] std::vector<LeaseWish> lease_wishes() const override {
    return reconciler_.lease_wishes();
  }
  void renewed(std::span<const Lease> leases, Now now) override;

 private:
  struct MadeWay {
    uint32_t attempts = 0;
    Instant not_before = Instant::min();
  };

  [[nodiscard]] std::string stays(const ServiceDoc& service, const SlotKey& slot) const;
  [[nodiscard]] bool awaits_volumes(const SlotKey& slot) const;
  void add_takeovers(Situation& situation, Now now);
  void make_way(Situation& situation, Instant now);
  /// Sets SlotFacts::moved of the slots that this host may start.
  void name_moves(Situation& situation, Now now) const;
  void carry_out(ReconcileEffects& effects, Now now);

  Context& ctx_;
  Work& work_;
  Reconciler reconciler_;
  StartQueue starts_;
  LateHosts late_hosts_;
  std::map<SlotKey, Instant> takeovers_;  ///< somebody asked for them; until when they are tried
  std::map<SlotKey, MadeWay> made_way_;
  Instant next_way_ = kNever;
};

}  // namespace kith
