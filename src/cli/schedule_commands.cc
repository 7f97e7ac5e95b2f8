#include "cli/schedule_commands.h"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <thread>

#include "base/json.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/stack_commands.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "compose/stack.h"
#include "io/loop.h"
#include "schedules/cron.h"
#include "state/schedule_labels.h"

namespace kith {
namespace {

constexpr const char* kSchedulesRoute = "/kith/v1/schedules";
constexpr Duration kRunPoll = std::chrono::milliseconds(300);
constexpr Duration kRunBegins = std::chrono::minutes(2);
constexpr Duration kBetweenWaitChecks = std::chrono::seconds(3);

/// An empty `project` means all.
Result<Json> schedules_of(const AgentClient& agent, const std::string& project) {
  auto all = ask_list(agent, kSchedulesRoute);
  if (!all || project.empty()) return all;
  std::erase_if(all->get_ref<Json::array_t&>(),
                [&](const Json& one) { return text(one, "project") != project; });
  if (all->empty())
    return fail("no project named '" + project + "' has a schedule. See `kith schedule ls`");
  return all;
}

Result<Json> find_schedule(const AgentClient& agent, const StackChoice& stack,
                           const std::string& name) {
  auto all = schedules_of(agent, stack.name);
  if (!all) return all;
  std::vector<Json> found;
  for (const Json& one : *all) {
    if (text(one, "service") == name) return one;
    if (text(one, "service") == text(one, "project") + "_" + name) found.push_back(one);
  }
  if (found.size() == 1) return found.front();
  const std::string here = found.empty() ? "" : project_name(agent, stack).value_or("");
  for (const Json& one : found)
    if (text(one, "project") == here) return one;
  return fail((found.empty() ? "no service with a schedule is named '"
                             : "several projects have a schedule for '") +
              name + "'. Use a name from `kith schedule ls`");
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
            from_now(field(run, {"started"})).c_str());
  return status;
}

std::string why_run_waits(const AgentClient& agent, const std::string& service) {
  const Json status = ask_json(agent, "/kith/v1/status").value_or(Json());
  for (const Json& problem : field(status, {"problems"}))
    if ((text(problem, "slot") + ".").starts_with(service + "."))
      return service + " " + text(problem, "text");
  return "Waiting for a host to begin the run";
}

std::string both_days_warning(const std::string& cron) {
  return "'" + cron +
         "' runs only on days that match both day fields, because one begins with *. If either is "
         "enough, write that one as a range, such as 1-31/2";
}

/// Empty if this host keeps UTC all year.
std::string local_zone_name() {
  constexpr std::time_t kHalfYear = std::time_t{182} * 86'400;
  tzset();
  bool differs = false;
  for (const std::time_t quarter : {0, 1, 2, 3}) {
    const std::time_t time = std::time(nullptr) + quarter * kHalfYear / 2;
    std::tm parts{};
    differs = differs || (localtime_r(&time, &parts) != nullptr && parts.tm_gmtoff != 0);
  }
  if (!differs) return {};
  constexpr std::string_view kFolder = "zoneinfo/";
  std::error_code ignored;
  const char* given = std::getenv("TZ");
  std::string name =
      given != nullptr ? given : std::filesystem::read_symlink("/etc/localtime", ignored).string();
  if (const size_t at = name.find(kFolder); at != name.npos) name.erase(0, at + kFolder.size());
  const bool named = name.find('/') != name.npos && name.find_first_of(":,") == name.npos;
  return named ? name : "AREA/CITY";
}

std::string schedule_label(const compose::StackService& service, const std::string& label) {
  for (const char* labels : {"/Labels/", "/TaskTemplate/ContainerSpec/Labels/"})
    if (const Json::json_pointer at(labels + label); service.spec.contains(at))
      return service.spec.at(at).get<std::string>();
  return {};
}

}  // namespace

std::vector<std::string> schedule_warnings(const compose::Stack& stack) {
  std::vector<std::string> out;
  for (const compose::StackService& service : stack.services) {
    const std::string times = schedule_label(service, kScheduleLabel);
    const auto cron = parse_cron(times);
    if (!cron) continue;  // the agent says why
    if (cron->needs_both_days()) out.push_back(service.at + ": " + both_days_warning(times));
    if (cron->every_hour() || !schedule_label(service, kTimeZoneLabel).empty()) continue;
    if (const std::string zone = local_zone_name(); !zone.empty())
      out.push_back(service.at + ": '" + times +
                    "' is in UTC, and not in this host's time as under cron. Add the label `" +
                    kTimeZoneLabel + ": " + zone + "`, or set that to UTC");
  }
  return out;
}

int list_schedules(const AgentClient& agent, const std::string& project, Format format) {
  const auto all = schedules_of(agent, project);
  if (!all) return fail_with(all.error());
  if (format == Format::kJson) return report_json(*all);
  Table table({"SERVICE", "SCHEDULE", "TIME ZONE", "LAST RUN", "RESULT", "NEXT RUN"});
  for (const Json& one : *all) {
    const Json& run = field(one, {field(one, {"running"}).is_null() ? "last" : "running"});
    table.add({text(one, "service"), text(one, "schedule"), text(one, "timezone"),
               from_now(field(run, {"started"})), run.is_null() ? "-" : run_outcome_text(run),
               field(one, {"stopped"}) == true ? "stopped"
               : text(one, "overdue").empty()  ? from_now(field(one, {"next"}))
                                               : "overdue"});
  }
  print(table.text());
  (void)std::fflush(stdout);
  for (const Json& one : *all)
    if (const auto cron = parse_cron(text(one, "schedule")); cron && cron->needs_both_days())
      print_err("warning: %s: %s\n", text(one, "service").c_str(),
                both_days_warning(text(one, "schedule")).c_str());
  return 0;
}

int show_run_log(const AgentClient& agent, const StackChoice& stack, const std::string& service) {
  const auto schedule = find_schedule(agent, stack, service);
  if (!schedule) return fail_with(schedule.error());
  // A task that runs has replaced the last one's container.
  if (const Json& run = field(*schedule, {"running"});
      text(run, "outcome") == "running" && !text(run, "task").empty())
    return show_logs(agent, {}, {text(run, "task")}, {});
  if (field(*schedule, {"last"}).is_null())
    return fail_with("no run of " + service + " has ended yet. `kith schedule run " +
                     text(*schedule, "service") + "` runs it now");
  return print_run_log(agent, *schedule);
}

int run_schedule_now(const AgentClient& agent, const StackChoice& stack, const std::string& service,
                     bool detach) {
  auto schedule = find_schedule(agent, stack, service);
  if (!schedule) return fail_with(schedule.error());
  const std::string name = text(*schedule, "service");
  const auto asked = agent.ask("POST", kSchedulesRoute + ("/" + name) + "/run");
  if (!asked) return fail_with(asked.error());
  if (detach) return 0;
  const Json request = parse_json(*asked).value_or(Json());
  if (!field(*schedule, {"running"}).is_null())
    print_err("Waiting for the run that is under way\n");
  std::string said;
  Instant checked = read_now().mono;
  for (Instant busy = read_now().mono; read_now().mono - busy < kRunBegins;
       std::this_thread::sleep_for(kRunPoll)) {
    schedule = find_schedule(agent, stack, name);
    if (!schedule) return fail_with(schedule.error().message + ". The run may go on");
    if (const Json& number = field(*schedule, {"last", "number"});
        number.is_number() && number >= field(request, {"number"})) {
      (void)print_run_log(agent, *schedule);
      return field(*schedule, {"last", "outcome"}) == "succeeded" ? 0 : 1;
    }
    if (!field(*schedule, {"running"}).is_null()) busy = checked = read_now().mono;
    if (read_now().mono - checked < kBetweenWaitChecks) continue;
    if (std::string why = why_run_waits(agent, name); why != said)
      print_err("%s\n", (said = std::move(why)).c_str());
    checked = read_now().mono;
  }
  return fail_with("no host has begun the run yet. It runs once one can; see `kith explain " +
                   name + (field(*schedule, {"exec"}) == true ? "`" : ".1`"));
}

}  // namespace kith
