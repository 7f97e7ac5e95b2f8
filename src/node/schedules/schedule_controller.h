#pragma once

#include <map>
#include <string>

#include "node/controller.h"
#include "node/schedules/service_runner.h"

namespace kith {

/// Keeps a ServiceRunner for each service with a schedule. Without one it has no timer.
class ScheduleController final : public Controller {
 public:
  ScheduleController(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void host_event(HostEvent& event, Now now) override;
  void before_pass(Now now) override;
  void reconcile(Now now) override;
  [[nodiscard]] Instant next_deadline() const override { return wake_; }
  void amend(Situation& situation) const override;
  void report(StatusReport& report) const override;

 private:
  void load();
  void remove_old_records();

  Context& ctx_;
  const LocalTasks& tasks_;
  std::map<std::string, ServiceRunner> runners_;  ///< by the service's name
  bool loaded_ = false;
  bool tidy_ = false;
  Instant wake_ = kNever;
};

}  // namespace kith
