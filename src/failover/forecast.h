#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "failover/input.h"

namespace kith {

/// What would become of one task if some hosts died.
struct TaskFate {
  enum class Kind : uint8_t {
    kMoves,             ///< it starts on `to` without anybody's help
    kMovesWithoutData,  ///< the same, but its volumes or folders stay behind
    kEnds,              ///< a task of a global service, which no other host replaces
    kWaits,             ///< it stays down until the host returns or a user acts
  };
  SlotKey slot;
  NodeId from;
  NodeId to;  ///< none unless it moves
  Kind kind = Kind::kMoves;
  std::string reason;  ///< completes "The task ...": `waits for nas, which has its data`
};

/// `moves`, `moves_without_data`, `ends`, `waits`
[[nodiscard]] std::string_view to_string(TaskFate::Kind kind);

/// Answers "what if these hosts die?" by running `plan_storage` and `assign` on a changed copy of
/// the input. Pure. The input must outlive it.
class HostLoss {
 public:
  explicit HostLoss(const FailoverInput& input);

  /// The tasks that would stop, ordered by slot. Tasks on other hosts are among them if their
  /// service would lose its majority of voters, or its floating address. Jobs are left out.
  [[nodiscard]] std::vector<TaskFate> without(const std::set<NodeId>& hosts);

 private:
  [[nodiscard]] std::set<std::string> with_storage_partners(std::set<std::string> services) const;
  [[nodiscard]] StoragePlan replan(const std::set<std::string>& services) const;
  [[nodiscard]] std::string stranded_data(const SlotKey& slot, const NodeId& from) const;

  const FailoverInput& input_;
  PlacementView view_;  ///< equal to the input's between calls
};

/// The worst that the loss of any one host would do to a service.
enum class Survival : uint8_t {
  kUnknown,    ///< nothing of it runs, it is a job, or no forecast was made
  kYes,        ///< every task is replaced, or a global service goes on elsewhere
  kDegraded,   ///< it goes on with fewer replicas
  kLosesData,  ///< a task is replaced, but without its data
  kNo,         ///< it is down until the host returns or a user acts
};

/// `unknown`, `yes`, `degraded`, `loses_data`, `no`
[[nodiscard]] std::string_view to_string(Survival survival);

struct ServiceForecast {
  Survival survival = Survival::kUnknown;
  std::vector<std::string> critical_hosts;  ///< whose loss has that result; sorted names
  std::string reason;                       ///< about the first of them
};

/// By name, for the services with a healthy replica. It runs placement once for every host that is
/// up.
[[nodiscard]] std::map<std::string, ServiceForecast> forecast_services(const FailoverInput& input);

}  // namespace kith
