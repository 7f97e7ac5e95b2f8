#pragma once

#include <array>
#include <string>
#include <utility>

#include "state/service_spec.h"

namespace kith {

constexpr const char* kScheduleLabel = "io.kith.schedule";
constexpr const char* kTimeZoneLabel = "io.kith.timezone";
constexpr const char* kScheduleExecLabel = "io.kith.schedule-exec";
constexpr const char* kScheduleUserLabel = "io.kith.schedule-user";
constexpr const char* kScheduleTimeoutLabel = "io.kith.schedule-timeout";

/// Each may be a label of the service or of its containers. The service's takes precedence.
inline constexpr std::array kScheduleLabels = {
    std::pair(kScheduleLabel, &ScheduleLabels::cron),
    std::pair(kTimeZoneLabel, &ScheduleLabels::zone),
    std::pair(kScheduleExecLabel, &ScheduleLabels::exec),
    std::pair(kScheduleUserLabel, &ScheduleLabels::user),
    std::pair(kScheduleTimeoutLabel, &ScheduleLabels::timeout),
};

}  // namespace kith
