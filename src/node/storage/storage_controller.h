#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "node/controller.h"
#include "node/edits/edit.h"
#include "node/storage/restore_watch.h"
#include "node/storage/storage_memory.h"
#include "node/store/homes.h"

namespace kith {

/// Tells the cluster which of the volumes, paths and networks that services name this host has. It
/// looks when a service changes, before each start, when Docker creates or removes a volume, and
/// while a service waits for storage. An idle host looks only at the paths that a failover to it
/// would need.
class StorageController final : public Controller {
 public:
  /// Between looks while a service waits.
  static constexpr Duration kLookAgain = std::chrono::seconds(5);
  /// Between measurements of the copies that a user has to choose from.
  static constexpr Duration kMeasureAgain = std::chrono::minutes(1);
  /// Between looks at the paths that a failover would need, which no event reports.
  static constexpr Duration kWatchPaths = std::chrono::seconds(20);
  /// The stock client creates a stack's services one by one, and a later one may decide the host.
  static constexpr Duration kStackSettles = std::chrono::seconds(1);
  /// Five rounds of gossip, in which two hosts that have placed one slot hear of each other.
  static constexpr Duration kStartSpreads = std::chrono::milliseconds(500);
  static constexpr size_t kMaxPlanned = 1'024;  ///< services whose previewed homes are kept

  StorageController(Context& ctx, const LocalTasks& tasks)
      : ctx_(ctx), tasks_(tasks), writes_(ctx), memory_(ctx, facts_, writes_) {}

  [[nodiscard]] Result<std::vector<ServicePreview>> preview(std::span<const std::string> specs,
                                                            const StorageSurvey& survey);

  /// A restore has made this host's data the latest, although no task has used it yet.
  void data_replaced(const std::vector<StorageItem>& items);

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void host_event(HostEvent& event, Now now) override;
  void amend(Situation& situation) const override;
  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;
  [[nodiscard]] Result<Reason> hold_start(StartTask& start) override;
  [[nodiscard]] bool inventory_listed(Now now) const override;
  void describe_drafting(Drafting& host) const override { host.planned = &planned_; }
  void report(StatusReport& report) const override;

 private:
  /// One look at the host.
  struct Probe {
    std::set<std::string> services;  ///< all of their items
    std::set<StorageItem> items;     ///< and these
    std::set<std::string> tasks;     ///< whose starts wait for it
    bool list = false;
    bool measure = false;
    [[nodiscard]] bool empty() const { return services.empty() && items.empty() && !list; }
  };
  /// A service, and what this host has looked at since it learnt of it.
  struct Looked {
    std::string id;
    std::set<StorageItem> items;
    Instant hold_until = Instant::min();
    Instant placed_from = Instant::min();  ///< by then, reports that changed with its own are here
  };
  struct Start {
    bool probed = false;
    std::optional<Instant> known_at;  ///< to the other hosts; only if it decides where data lives
  };

  [[nodiscard]] bool places_data(const SlotKey& slot) const;
  [[nodiscard]] const TaskRecord* rival_of(const StartTask& start) const;
  void send_probe();
  void take_answer(const StorageFound& found, Now now);
  void storage_changed();
  void note_primaries();
  void task_runs(const std::string& task_id);
  void publish(const std::string& service, Now now);
  void look_for_the_waiting();
  [[nodiscard]] std::set<StorageItem> failover_paths() const;
  [[nodiscard]] std::vector<const StorageNeed*> needs_of(const std::string& service) const;

  Context& ctx_;
  const LocalTasks& tasks_;
  StorageMemory::Facts facts_;
  std::map<StorageItem, uint64_t> found_by_;  ///< the probe of each of `facts_`
  RestoreWatch restores_;
  WriteWatch writes_;
  StorageMemory memory_;
  std::map<std::string, Looked> looked_;
  Probe next_;
  std::map<uint64_t, Probe> probes_;  ///< unanswered
  uint64_t last_probe_ = 0;
  uint64_t listed_by_ = 0;  ///< the probe of the latest list of volumes
  Instant probe_not_before_ = Instant::min();
  std::map<std::string, Start> starts_;  ///< by task id
  std::set<std::string> running_;        ///< tasks that `memory_` knows of
  std::set<std::string> waiting_;        ///< services that wait for storage
  Instant look_again_at_ = kNever;
  Instant measure_at_ = Instant::min();
  Instant watch_at_ = kNever;
  Instant wake_at_ = kNever;  ///< when a held start may go on
  PlannedHomes planned_;
};

}  // namespace kith
