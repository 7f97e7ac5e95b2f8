#pragma once

#include <string>
#include <vector>

#include "schedules/schedule.h"
#include "state/service_spec.h"

namespace kith {

constexpr Duration kDefaultRunTimeout = std::chrono::hours(1);
constexpr Duration kMaxRunTimeout = std::chrono::hours(7 * 24);

/// What a service's labels ask for.
struct ServiceSchedule {
  Schedule times;
  Duration timeout = kDefaultRunTimeout;
  std::vector<std::string> command = {};  ///< to run in its task; empty: the task is the run
};

/// The error names the label, and has the code of Schedule::parse.
[[nodiscard]] Result<ServiceSchedule> service_schedule(const ServiceSpec& spec,
                                                       const TimeZones& zones);

/// Nothing is due while its service is stopped.
[[nodiscard]] bool schedule_stopped(const ServiceSpec& spec);

}  // namespace kith
