#pragma once

#include <future>
#include <memory>
#include <optional>

#include "cluster/cluster.h"
#include "cluster/host_calls.h"
#include "io/http_server.h"
#include "io/timer.h"
#include "projects/update_schedule.h"

namespace kith {

[[nodiscard]] std::vector<Symptom> update_symptoms(const Cluster& cluster);

/// Runs this host's scheduled updates, and logs its updates and deploys. It answers the routes
/// `updates/schedules` and `updates/history`: docs/reference/http-api.md.
class UpdateDuties {
 public:
  UpdateDuties(Loop& loop, Cluster& cluster);

  void schedules(const ExchangePtr& exchange);
  void history(const ExchangePtr& exchange) const;

 private:
  struct Running {
    ScheduledUpdate update;
    std::future<std::string> error = {};  ///< valid once the run is on record
  };

  void look();
  void log_operations();
  void begin_run();
  void run_command_of(Running& running);

  Cluster& cluster_;
  std::vector<ActionRecord> logged_;  ///< the operations at the last look
  bool has_active_ = false;
  std::optional<Running> running_;
  Instant schedules_at_ = Instant::min();
  Timer timer_;
  std::unique_ptr<Cluster::Subscription> events_;
  CallbackGuard guard_;
};

}  // namespace kith
