#include "schedules/runs.h"

#include <algorithm>
#include <array>

#include "base/json.h"
#include "schedules/service_schedule.h"
#include "state/json_read.h"

namespace kith {
namespace {

constexpr auto kOutcomeWords = std::to_array<std::string_view>(
    {"starting", "running", "succeeded", "failed", "timed_out", "interrupted"});
constexpr int64_t kMaxRunNumber = int64_t{1} << 53;  ///< also of a time

Json run_json(const std::optional<ScheduledRun>& run) {
  if (!run) return nullptr;
  return {{"number", run->number},
          {"id", run->id},
          {"due", run->due.ms},
          {"started", run->started.ms},
          {"timeout_ns", run->timeout.count()},
          {"command", run->command},
          {"outcome", to_string(run->outcome)},
          {"ended", run->ended.ms},
          {"exit_code", run->exit_code},
          {"exec_id", run->exec_id},
          {"output", run->output}};
}

void read_wall(const json_read::Value& from, WallTime& out) {
  from.read_number(out.ms, -kMaxRunNumber, kMaxRunNumber);
}

std::optional<ScheduledRun> read_run(const json_read::Value& from, const NodeId& host) {
  if (!from.present()) return std::nullopt;
  ScheduledRun run{.host = host};
  from["number"].read_number(run.number, 0, kMaxRunNumber);
  from["id"].read(run.id);
  read_wall(from["due"], run.due);
  read_wall(from["started"], run.started);
  read_wall(from["ended"], run.ended);
  from["timeout_ns"].read_number(run.timeout, 0, kMaxRunTimeout.count());
  from["command"].read(run.command);
  from["exit_code"].read_number(run.exit_code, INT32_MIN, INT32_MAX);
  from["exec_id"].read(run.exec_id);
  from["output"].read(run.output);
  std::string word;
  from["outcome"].read(word);
  const auto* known = std::ranges::find(kOutcomeWords, word);
  run.outcome = known == kOutcomeWords.end()
                    ? RunOutcome::kFailed
                    : static_cast<RunOutcome>(known - kOutcomeWords.begin());
  return run;
}

}  // namespace

std::string_view to_string(RunOutcome outcome) {
  return kOutcomeWords.at(static_cast<size_t>(outcome));
}

Duration ScheduledRun::time_left(WallTime now) const {
  const int64_t whole = timeout / std::chrono::milliseconds(1);
  return std::chrono::milliseconds(whole - std::clamp<int64_t>(now.ms - started.ms, 0, whole));
}

uint64_t ServiceRuns::count() const {
  uint64_t most = 0;
  for (const auto& [host, runs] : hosts)
    for (const auto* run : {&runs.active, &runs.last})
      if (*run) most = std::max(most, (*run)->number);
  return most;
}

const HostRuns* ServiceRuns::latest() const {
  const auto order = [](const HostRuns& of) {
    return std::pair(of.last->number, of.last->started);
  };
  const HostRuns* found = nullptr;
  for (const auto& [host, runs] : hosts)
    if (runs.last && (found == nullptr || order(runs) > order(*found))) found = &runs;
  return found;
}

std::vector<WallTime> ServiceRuns::handled() const {
  std::vector<WallTime> times = {since};
  for (const auto& [host, runs] : hosts) {
    times.insert(times.end(), runs.handled.begin(), runs.handled.end());
    if (runs.active && runs.active->due != WallTime{}) times.push_back(runs.active->due);
  }
  return times;
}

std::string service_of_runs(std::string_view action) {
  action.remove_prefix(std::min(action.size(), kScheduleActions.size()));
  return std::string(action.substr(0, action.find('/')));
}

ServiceRuns service_runs(const ServiceDoc& service, std::span<const ActionRecord> records) {
  ServiceRuns out;
  out.since = service.updated;
  for (const ActionRecord& record : records) {
    if (service_of_runs(record.name) != service.name) continue;
    const auto json = parse_object(record.body);
    json_read::Fault fault;
    const json_read::Value top(json ? &*json : nullptr, "", fault);
    if (std::string id; !top["service"].read(id) || id != service.id) continue;
    if (uint64_t number = 0; top["requested"].read_number(number, 0, kMaxRunNumber)) {
      out.requested = std::max(out.requested, number);
      continue;
    }
    if (WallTime update; top["since"].present()) {
      read_wall(top["update"], update);
      if (update == service.updated) read_wall(top["since"], out.since);
      continue;
    }
    HostRuns runs{read_run(top["active"], record.host), read_run(top["last"], record.host)};
    read_wall(top["last_success"], runs.last_success);
    top["handled"].for_each(
        [&](const json_read::Value& time) { read_wall(time, runs.handled.emplace_back()); });
    if (!fault.any()) out.hosts[record.host] = std::move(runs);
  }
  return out;
}

ActionRecord runs_record(const ServiceDoc& service, const NodeId& host, const HostRuns& runs) {
  Json body = {{"service", service.id},
               {"active", run_json(runs.active)},
               {"last", run_json(runs.last)},
               {"last_success", runs.last_success.ms}};
  for (const WallTime time : runs.handled) body["handled"].push_back(time.ms);
  return {std::string(kScheduleActions) + service.name, host, dump_sorted(body)};
}

ActionRecord run_request(const ServiceDoc& service, const NodeId& host, uint64_t number) {
  return {std::string(kScheduleActions) + service.name + "/request", host,
          dump_sorted({{"service", service.id}, {"requested", number}})};
}

std::optional<ActionRecord> since_record(const ServiceDoc& old, const ServiceDoc& updated,
                                         const NodeId& host, const DocStore& docs) {
  const ScheduleLabels& was = old.spec.schedule;
  const ScheduleLabels& is = updated.spec.schedule;
  if (is.cron.empty() || is.cron != was.cron || is.zone != was.zone || schedule_stopped(old.spec))
    return std::nullopt;
  const WallTime since = service_runs(old, action_records(docs, kScheduleActions)).since;
  return ActionRecord{
      std::string(kScheduleActions) + old.name + "/since", host,
      dump_sorted({{"service", old.id}, {"update", updated.updated.ms}, {"since", since.ms}})};
}

}  // namespace kith
