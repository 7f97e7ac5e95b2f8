#include "schedules/service_schedule.h"

#include <algorithm>

#include "base/json.h"
#include "state/daily_labels.h"
#include "state/json_read.h"
#include "state/schedule_labels.h"

namespace kith {
namespace {

/// As in a Dockerfile, but `[ -e file ] && ...` is for the shell. Empty: the list is malformed.
std::vector<std::string> exec_arguments(const std::string& text) {
  const size_t second = text.find_first_not_of(' ', 1);
  const bool like_list = text.starts_with('[') && second != std::string::npos &&
                         (text[second] == '"' || text[second] == ']');
  const auto json = like_list ? parse_object("{\"list\":" + text + "}") : std::nullopt;
  if (!like_list || (!json && second > 1)) return {"/bin/sh", "-c", text};
  std::vector<std::string> words;
  json_read::Fault fault;
  json_read::Value(json ? &*json : nullptr, "", fault)["list"].for_each(
      [&](const json_read::Value& word) { word.read(words.emplace_back()); });
  return fault.any() ? std::vector<std::string>{} : words;
}

}  // namespace

Result<ServiceSchedule> service_schedule(const ServiceSpec& spec, const TimeZones& zones) {
  const ScheduleLabels& labels = spec.schedule;
  const auto bad = [](const char* label, const std::string& why,
                      ErrorCode code = ErrorCode::kInvalid) {
    return fail(code, std::string("label ") + label + ": " + why);
  };
  if (const auto cron = parse_cron(labels.cron); !cron)
    return bad(kScheduleLabel, cron.error().message);
  auto times = Schedule::parse(labels.cron, labels.zone, zones);
  if (!times) return bad(kTimeZoneLabel, times.error().message, times.error().code);
  ServiceSchedule out{std::move(*times)};
  if (!labels.timeout.empty()) out.timeout = duration_from(labels.timeout).value_or(Duration{});
  if (out.timeout < std::chrono::seconds(1) || out.timeout > kMaxRunTimeout)
    return bad(kScheduleTimeoutLabel,
               "'" + labels.timeout + "' must be a time from 1s to 168h, such as 30m");
  if (is_job(spec))
    return bad(
        kScheduleLabel,
        "a job runs when it is deployed. Remove the mode to run it at its due times instead");
  if (!labels.exec.empty()) {
    out.command = exec_arguments(labels.exec);
    if (out.command.empty())
      return bad(kScheduleExecLabel, "must be a shell command, or a JSON list of strings");
  } else if (!labels.user.empty()) {
    return bad(kScheduleUserLabel,
               std::string("needs ") + kScheduleExecLabel + ". Set the service's own user instead");
  } else if (is_global(spec) || spec.replicas > 1) {
    return bad(kScheduleLabel, std::string("a run is a single task. Use one replica, or ") +
                                   kScheduleExecLabel + " for a command in a running task");
  }
  return out;
}

bool schedule_stopped(const ServiceSpec& spec) {
  return is_global(spec) ? std::ranges::count(spec.constraints, kStoppedConstraint) != 0
                         : spec.replicas == 0;
}

}  // namespace kith
