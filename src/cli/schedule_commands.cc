#include "cli/schedule_commands.h"

#include <algorithm>
#include <thread>

#include "api/time_text.h"
#include "base/size_text.h"
#include "cli/json_path.h"
#include "cli/report.h"
#include "cli/stack_commands.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/loop.h"

namespace kith {
namespace {

constexpr const char* kSchedulesRoute = "/kith/v1/schedules";
constexpr Duration kRunPoll = std::chrono::milliseconds(300);
constexpr Duration kRunBegins = std::chrono::minutes(2);

Result<Json> find_schedule(const AgentClient& agent, const std::string& name) {
  auto all = ask_list(agent, kSchedulesRoute);
  if (!all) return all;
  std::vector<Json> found;
  for (const Json& one : *all) {
    if (text(one, "service") == name) return one;
    if (text(one, "service") == text(one, "project") + "_" + name) found.push_back(one);
  }
  if (found.size() == 1) return found.front();
  return fail((found.empty() ? "no service with a schedule is named '"
                             : "several projects have a schedule for '") +
              name + "'. Use a name from `kith schedule ls`");
}

/// `5 min ago`, `in 3 h`
std::string run_time_text(const Json& object, const char* key) {
  const WallTime now = read_now().wall;
  const auto time = parse_time(text(object, key), now);
  if (!time) return "-";
  const std::string span = span_text(std::min<std::chrono::milliseconds>(
      std::chrono::milliseconds(std::abs(time->ms - now.ms)), std::chrono::years(100)));
  return *time > now ? "in " + span : span + " ago";
}

std::string run_outcome_text(const Json& run) {
  std::string outcome = text(run, "outcome");
  std::ranges::replace(outcome, '_', ' ');
  if (outcome == "failed" && field(run, {"exit_code"}) != 0)
    outcome += " with status " + text(run, "exit_code");
  return outcome + " on " + text(run, "node");
}

int print_run_log(const AgentClient& agent, const Json& schedule) {
  const Json& run = field(schedule, {"last"});
  const std::string output = text(run, "output");
  const std::string task = text(run, "task");
  const int status = task.empty() ? 0 : show_logs(agent, {}, {task}, {});
  if (!output.empty())
    print(output + (output.ends_with('\n') ? "" : "\n"), task.empty() ? stdout : stderr);
  (void)std::fflush(stdout);
  print_err("%s: %s, begun %s\n", text(schedule, "service").c_str(), run_outcome_text(run).c_str(),
            run_time_text(run, "started").c_str());
  return status;
}

}  // namespace

int list_schedules(const AgentClient& agent, Format format) {
  const auto all = ask_list(agent, kSchedulesRoute);
  if (!all) return fail_with(all.error());
  if (format == Format::kJson) return report_json(*all);
  Table table({"SERVICE", "SCHEDULE", "TIME ZONE", "LAST RUN", "RESULT", "NEXT RUN"});
  for (const Json& one : *all) {
    const Json& run = field(one, {field(one, {"running"}).is_null() ? "last" : "running"});
    table.add({text(one, "service"), text(one, "schedule"), text(one, "timezone"),
               run_time_text(run, "started"), run.is_null() ? "-" : run_outcome_text(run),
               field(one, {"stopped"}) == true ? "stopped"
               : text(one, "overdue").empty()  ? run_time_text(one, "next")
                                               : "overdue"});
  }
  print(table.text());
  return 0;
}

int show_run_log(const AgentClient& agent, const std::string& service) {
  const auto schedule = find_schedule(agent, service);
  if (!schedule) return fail_with(schedule.error());
  // A task that runs has replaced the last one's container.
  if (const Json& run = field(*schedule, {"running"});
      text(run, "outcome") == "running" && !text(run, "task").empty())
    return show_logs(agent, {}, {text(run, "task")}, {});
  if (field(*schedule, {"last"}).is_null())
    return fail_with("no run of " + service + " has ended yet. `kith schedule run " + service +
                     "` runs it now");
  return print_run_log(agent, *schedule);
}

int run_schedule_now(const AgentClient& agent, const std::string& service, bool detach) {
  auto schedule = find_schedule(agent, service);
  if (!schedule) return fail_with(schedule.error());
  const std::string name = text(*schedule, "service");
  const auto asked = agent.ask("POST", kSchedulesRoute + ("/" + name) + "/run");
  if (!asked) return fail_with(asked.error());
  if (detach) return 0;
  const Json request = parse_json(*asked).value_or(Json());
  if (!field(*schedule, {"running"}).is_null())
    print_err("Waiting for the run that is under way\n");
  for (Instant busy = read_now().mono; read_now().mono - busy < kRunBegins;
       std::this_thread::sleep_for(kRunPoll)) {
    schedule = find_schedule(agent, name);
    if (!schedule) return fail_with(schedule.error().message + ". The run may go on");
    if (const Json& number = field(*schedule, {"last", "number"});
        number.is_number() && number >= field(request, {"number"})) {
      (void)print_run_log(agent, *schedule);
      return field(*schedule, {"last", "outcome"}) == "succeeded" ? 0 : 1;
    }
    if (!field(*schedule, {"running"}).is_null()) busy = read_now().mono;
  }
  return fail_with("no host has begun the run yet. It runs once one can; see `kith explain " +
                   name + (field(*schedule, {"exec"}) == true ? "`" : ".1`"));
}

}  // namespace kith
