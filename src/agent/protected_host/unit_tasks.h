#pragma once

#include <functional>
#include <map>

#include "engine/guard/guard_link.h"
#include "engine/host.h"
#include "protected_host/orders.h"

namespace kith {

/// The driver behind engine/host.h for the tasks of units. Such a task is a permit for the gate,
/// which the watchdog takes away when the lease ends.
class UnitTasks {
 public:
  struct Task {
    enum class Phase : uint8_t { kPreparing, kOpening, kServing, kStopping, kEnding };
    ContainerInfo info;
    Phase phase = Phase::kPreparing;
    bool announced = false;  ///< as running
  };
  using Tell = std::function<void(HostEvent)>;

  /// Finds the tasks of an earlier agent. `tell` is never called from within a call.
  UnitTasks(Loop& loop, GuardLink& guard, Tell tell, std::function<void()> changed);

  /// False: the command is for another driver.
  [[nodiscard]] bool run(const HostCommand& command);
  /// Adds its tasks to an event of that driver.
  void amend(HostEvent& event);
  /// The unit's keeper has carried out that order, or has failed to.
  void carried_out(const std::string& unit, const protected_host::UnitOrder& order,
                   const Status& done);
  /// Ends the task, and leaves its containers running.
  void release(const std::string& unit);

  [[nodiscard]] const std::map<std::string, Task>& by_unit() const { return tasks_; }

 private:
  [[nodiscard]] std::string unit_of(const std::string& task_id) const;
  [[nodiscard]] Guarded group_of(const std::string& unit) const;
  void begin(const std::string& unit, const StartTask& start);
  void keep(const std::string& unit, const KeepTask& command);
  void open(const std::string& unit, bool announces);
  void announce(Task& task);
  void forget(const std::string& unit, HostEvent last);
  void watch();
  void tell(HostEvent event);

  Loop& loop_;
  GuardLink& guard_;
  Tell tell_;
  std::function<void()> changed_;
  std::map<std::string, Task> tasks_;  ///< by unit
  std::optional<EngineDown> down_;     ///< as the other driver has told it
  Timer watch_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace kith
