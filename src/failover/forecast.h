#pragma once

// What would happen if a host were lost: docs/design/failover.md. Pure. Deploy, status, doctor, the
// metrics, the dashboard and the image prefetch all ask here.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "failover/input.h"

namespace kith {

/// What would become of one task.
struct TaskFate {
  /// From the best to the worst.
  enum class Kind : uint8_t {
    kMoves,             ///< it starts on `to` with all of its data, without anybody's help
    kEnds,              ///< a task of a global service, which no other host replaces
    kUnsure,            ///< it is placed on `to`, but something that it needs there is not known
    kMovesWithoutData,  ///< it starts on `to`, but some of its data stays behind
    kWaits,             ///< it stays down until the host returns or a user acts
  };
  SlotKey slot;
  NodeId from;
  NodeId to = {};  ///< where placement would put it, even if it then waits; none: nowhere
  Kind kind = Kind::kMoves;
  Reason reason = {};  ///< its text completes "The task ..."

  [[nodiscard]] bool replaced() const { return kind != Kind::kEnds && kind != Kind::kWaits; }
};

/// `moves`, `ends`, `unknown`, `moves_without_data`, `waits`
[[nodiscard]] std::string_view to_string(TaskFate::Kind kind);

/// Runs `plan_storage` and `assign` on a changed copy of the input, which must outlive it.
class HostLoss {
 public:
  explicit HostLoss(const FailoverInput& input);

  /// The tasks that would stop, ordered by slot. Tasks on other hosts are among them if their
  /// service would lose its majority of voters, its floating address or a port, or if a more
  /// important task would take their room.
  [[nodiscard]] std::vector<TaskFate> without(const NodeId& host);

 private:
  /// By service: why it would be down wherever its tasks run.
  [[nodiscard]] std::map<std::string, Reason> shut_out(const NodeId& lost) const;
  [[nodiscard]] Reason outvoted(const ServiceDoc& doc) const;
  [[nodiscard]] std::set<std::string> with_storage_partners(std::set<std::string> services) const;
  [[nodiscard]] StoragePlan replan(const std::set<std::string>& services) const;
  void add_seats(const std::vector<Seat>& started);
  bool displace(const NodeId& lost, const StoragePlan& plan, std::vector<TaskFate>& fates);

  const FailoverInput& input_;
  PlacementView view_;                            ///< between calls the input's
  std::map<std::string_view, size_t> positions_;  ///< in `view_.services`, by name
};

/// The worst that the loss of any one host would do to a service, from the best to the worst.
enum class Survival : uint8_t {
  kUnknown,    ///< nothing of it runs, it is a job, or no forecast was made
  kYes,        ///< every task is replaced, or a global service goes on elsewhere
  kDegraded,   ///< it goes on with fewer replicas
  kUnsure,     ///< something that a replacement needs is not known
  kLosesData,  ///< a task is replaced, but without some of its data
  kNo,         ///< it is down until the host returns or a user acts
};

/// `unknown`, also for kUnsure, `yes`, `degraded`, `loses_data`, `no`
[[nodiscard]] std::string_view to_string(Survival survival);

struct ServiceForecast {
  Survival survival = Survival::kUnknown;
  std::vector<std::string> critical_hosts = {};  ///< whose loss has that result; sorted names
  // Of the first host with that result:
  std::string host = {};
  SlotKey slot = {};
  Reason reason = {};
  bool promised = false;  ///< its labels ask for an automatic failover with its data
  /// The sentence about a host whose loss would displace it, if `reason` is another one.
  std::string displacement = {};

  /// `If nas fails, db.1 waits for nas, which has its volume db.` Empty for kUnknown.
  [[nodiscard]] std::string sentence() const;
};
using Forecasts = std::map<std::string, ServiceForecast>;

/// For the services with a healthy replica; jobs only in a draft. It runs placement once for every
/// host that is up.
[[nodiscard]] Forecasts forecast_services(const FailoverInput& input);

}  // namespace kith
