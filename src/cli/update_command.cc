#include "cli/update_command.h"

#include <cstdlib>
#include <map>
#include <ranges>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "cli/snapshots/restore_time.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "cli/update_pins.h"
#include "io/http.h"
#include "io/loop.h"
#include "projects/update_schedule.h"

namespace kith {
namespace {

/// What `docker login` has left for each image. A helper may prompt, so each registry counts once.
Json logins_for(const Json& images) {
  Json out = Json::object();
  std::map<std::string, std::string> by_registry;
  for (const Json& one : images) {
    if (text_at(one, "state") != "unchecked") continue;
    const std::string image = text_at(one, "image");
    const auto [at, first] = by_registry.try_emplace(registry_key(image));
    if (first) {
      const auto login = registry_login(image);
      if (!login) print_err("warning: %s\n", login.error().message.c_str());
      at->second = login.value_or("");
    }
    if (!at->second.empty()) out[image] = at->second;
  }
  return out;
}

void print_updates(const Json& images) {
  const std::map<std::string, const char*> words = {{"newer", "newer image"},
                                                    {"digest", "pinned by digest"},
                                                    {"build", "local build"},
                                                    {"unknown", "not checked"}};
  Table table({"PROJECT", "SERVICE", "IMAGE", "UPDATE"});
  std::map<std::string, size_t> counts;
  for (const Json& one : images) {
    const auto cell = [&](const char* key) {
      return text_at(one, key).empty() ? "-" : text_at(one, key);
    };
    ++counts[cell("state")];
    if (const auto word = words.find(cell("state")); word != words.end())
      table.add({cell("project"), cell("service"), cell("image"), word->second});
  }
  if (counts["current"] != images.size()) print(table.text() + "\n");
  print(images.empty() ? "kith runs no service and protects no project.\n"
                       : counted(counts["newer"], "update") + " available, and " +
                             counted(counts["current"], "image") + " up to date.\n");
}

constexpr const char* kUpdateSchedulesRoute = "/kith/v1/updates/schedules";

void print_update_schedules(const Json& schedules) {
  Table table({"PROJECT", "SCHEDULE", "MINIMUM AGE", "NEXT UPDATE"});
  for (const Json& one : schedules)
    table.add({text_at(one, "project"),
               text_at(one, "cron") + " (" + text_at(one, "timezone") + ")",
               count_at(one, "min_age_s") == 0
                   ? "-"
                   : span_text(std::chrono::seconds(count_at(one, "min_age_s"))),
               from_now(field(one, {"next"}))});
  print(schedules.empty() ? "No project is updated on a schedule.\n" : table.text());
}

std::string environment_value(const char* key) {
  const char* value = std::getenv(key);
  return value == nullptr ? "" : value;
}

Result<uint32_t> min_age_seconds(const std::string& text) {
  constexpr int64_t kYearS = int64_t{366} * 86'400;
  if (text.empty() || text == "0s") return 0;
  const WallTime now = read_now().wall;
  const auto then = parse_restore_time(text, now);
  if (then && std::string_view("smhd").find(text.back()) != std::string_view::npos &&
      (now.ms - then->ms) / 1000 <= kYearS)
    return static_cast<uint32_t>((now.ms - then->ms) / 1000);
  return fail("--min-age " + text + ": write a time of up to a year, such as 12h or 3d");
}

/// `asked` has all but the name.
Status set_update_schedules(const AgentClient& agent, const std::vector<std::string>& names,
                            UpdateSchedule asked) {
  Json all;
  for (const std::string& name : names.empty() ? std::vector<std::string>{kAllProjects} : names) {
    asked.name = name;
    const auto answer = agent.ask("POST", kUpdateSchedulesRoute, to_json(asked));
    if (!answer) return fail(answer.error());
    all = parse_json(*answer, SIZE_MAX).value_or(Json());
  }
  print_update_schedules(all);
  return {};
}

std::string updates_route(const std::vector<std::string>& names, bool daily) {
  std::string target = daily ? "/kith/v1/updates?daily=1&" : "/kith/v1/updates?";
  for (const std::string& name : names) target += "name=" + percent_encode(name) + "&";
  target.pop_back();
  return target;
}

/// The project's latest, once this host has heard of the one with that ID.
std::optional<Operation> update_after(const AgentClient& agent, const std::string& id) {
  std::optional<Operation> found;
  await_late_news([&] {
    for (const Json& entry : ask_list(agent, "/kith/v1/operations").value_or(Json::array()))
      if (const auto one = operation_from_json(text_at(entry, "record"));
          one && (one->id == id || (found && one->project == found->project &&
                                    one->update.member == found->update.member)))
        found = *one;
    return found.has_value();
  });
  return found;
}

/// Also on the host that takes the project over.
Result<Operation> follow_update(const AgentClient& agent, const std::string& id) {
  std::optional<Operation> update = update_after(agent, id);
  if (!update)
    return fail("the update has begun, but this host has not heard of it. See `kith operation`");
  explain_interrupt(*update);
  for (;;) {
    if (Status known = follow_operations(agent, {&*update, 1}); !known) return fail(known.error());
    auto next = update_after(agent, update->id);
    if (!next || next->id == update->id || next->update.taken_from.empty()) return *update;
    update = std::move(next);
  }
}

/// With the registries' verdicts.
Result<Json> checked_images(const AgentClient& agent, const std::vector<std::string>& names,
                            bool daily = false) {
  const std::string target = updates_route(names, daily);
  const auto images = ask_list(agent, target);
  if (!images) return images;
  const auto answer = agent.ask("POST", target, dump(logins_for(*images)), std::chrono::hours(1));
  return answer ? parse_json(*answer, SIZE_MAX) : fail(answer.error());
}

/// None, with a line that says why, if nothing is to be done.
Result<std::vector<Json>> newer_images(const std::string& name, const std::vector<Json>& images) {
  std::vector<Json> out;
  bool can_move = false;
  for (const Json& one : images) {
    const std::string state = text_at(one, "state");
    if (state == "unknown")
      return fail(name + " was not updated: cannot check " + text_at(one, "image") + ": " +
                  text_at(one, "error"));
    if (state == "newer") out.push_back(one);
    can_move = can_move || state == "current";
  }
  if (out.empty())
    print(name + (can_move
                      ? " is up to date.\n"
                      : " has only local builds and images with a digest, and is left alone.\n"));
  return out;
}

std::string update_route(const std::string& name, const std::vector<Json>& images,
                         const UpdateSchedule& choice) {
  std::string route =
      "/kith/v1/projects/update?name=" + percent_encode(name) +
      "&watch=" + std::to_string(choice.watch_s) + "&timeout=" + std::to_string(choice.timeout_s) +
      "&min_age=" + std::to_string(choice.min_age_s) + "&home=" + percent_encode(choice.home) +
      "&docker_config=" + percent_encode(choice.docker_config);
  for (const Json& one : images) route += "&image=" + percent_encode(text_at(one, "image"));
  return route;
}

Result<Operation> run_update(const AgentClient& agent, const std::string& route, const Json& pins) {
  Result<std::string> begun;
  await_late_news([&] {
    begun = agent.ask("POST", route, dump(pins));
    return begun || begun.error().code != ErrorCode::kConflict;
  });
  return begun ? follow_update(agent, text_at(parse_json(*begun).value_or(Json()), "id"))
               : fail(begun.error());
}

Status report_update(const Operation& ended) {
  const UpdateOrder& order = ended.update;
  const std::string& name = order.member;
  if (!order.log.empty())
    for (const auto line : std::views::split(order.log, '\n'))
      print(one_line(std::string(line.begin(), line.end()), 0, Format::kFullTable) + "\n");
  const bool is_undone = ended.state == Operation::State::kUndone;
  if (ended.state != Operation::State::kFinished && !order.stopped && order.point == 0)
    return fail(name + " was not updated: " + ended.error);
  if (Status outcome = outcome_of(ended); !outcome)
    return fail(outcome.error().message +
                (is_undone && order.stopped ? ". The old version runs again" : ""));
  std::vector<std::string> tags;
  for (const auto& [tag, image] : order.pulled.newer) tags.push_back(tag);
  if (order.point == 0) return {};
  print(name + " runs the new " + listed(tags) + ".");
  if (!order.snapshot.empty())
    print((order.backup == UpdateOrder::Backup::kPoint ? " For a day, " : " ") +
          order.restore_command() + " brings back the old version with its data.");
  print("\n");
  return {};
}

Status update_project(const AgentClient& agent, const std::string& name, std::string route,
                      const std::vector<Json>& images, const UpdateChoice& choice) {
  const bool of_host = text_at(images.front(), "service").empty();
  const auto pins = of_host ? Result<Json>(Json()) : new_pins(agent, images);
  if (!pins) return fail(name + " was not updated: " + pins.error().message);
  if (!of_host) route += "&services=1";
  auto ended = run_update(agent, route, *pins);
  if (ended && ended->update.awaits_consent && !choice.unattended) {
    print("kith could not undo an update of " + name + ", because " + ended->update.lacks + ".\n");
    if (choice.all && !choice.yes)
      return print("It is left alone. Name it, or add --yes.\n"), Status{};
    if (!confirm("Update it without a way back?", choice.yes))
      return fail(name + " was not updated");
    ended = run_update(agent, route + "&without_backup=1", *pins);
  }
  return ended ? report_update(*ended) : fail(ended.error());
}

}  // namespace

int update_projects(const AgentClient& agent, const std::vector<std::string>& names,
                    const UpdateChoice& choice) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  if (names.empty() && !choice.all) return fail_with("name a project, or add --all or --check");
  const auto min_age = min_age_seconds(choice.min_age);
  if (!min_age) return fail_with(min_age.error());
  const std::string cron = choice.schedule.value_or("off");
  if (cron.empty()) return fail_with("--schedule: write a time such as '0 4 * * *', or off");
  const UpdateSchedule asked{.cron = cron == "off" ? "" : cron,
                             .timezone = choice.timezone,
                             .min_age_s = *min_age,
                             .watch_s = choice.watch_s,
                             .timeout_s = choice.timeout_s,
                             .home = environment_value("HOME"),
                             .docker_config = environment_value("DOCKER_CONFIG")};
  if (choice.schedule) {
    const Status set = set_update_schedules(agent, names, asked);
    return set ? 0 : fail_with(set.error());
  }
  const auto images = checked_images(agent, names, choice.unattended);
  if (!images) return fail_with(images.error());
  // A stack and a project of a host can have the same name.
  std::map<std::pair<std::string, bool>, std::vector<Json>> projects;
  for (const Json& one : *images)
    projects[{text_at(one, text_at(one, "project").empty() ? "service" : "project"),
              text_at(one, "service").empty()}]
        .push_back(one);
  if (projects.empty()) print("kith runs no service and protects no project.\n");
  int status = 0;
  for (const auto& [key, own] : projects) {
    const std::string& name = key.first;
    const auto newer = newer_images(name, own);
    const bool is_named =
        std::ranges::count(names, name) != 0 || std::ranges::any_of(own, [&](const Json& row) {
          return std::ranges::count(names, text_at(row, "service")) != 0;
        });
    const char* retry = is_named && !choice.unattended ? "&retry=1" : "";
    const Status done = !newer ? fail(newer.error())
                        : newer->empty()
                            ? Status{}
                            : update_project(agent, name, update_route(name, *newer, asked) + retry,
                                             *newer, choice);
    if (!done) status = fail_with(done.error());
  }
  return status;
}

int show_update_history(const AgentClient& agent, Format format) {
  const auto entries = ask_list(agent, "/kith/v1/updates/history");
  if (!entries) return fail_with(entries.error());
  if (format == Format::kJson) return report_json(*entries);
  if (entries->empty()) print("No update or deploy was recorded.\n");
  for (const Json& one : *entries) {
    const std::string error = text_at(one, "error");
    print(local_time_text(WallTime{count_at(one, "began_ms")}) + "\n  " +
          one_line("The " + text_at(one, "kind") + " of " + text_at(one, "project") + " on " +
                       text_at(one, "host") + ": " + text_at(one, "result") +
                       (error.empty() ? "" : ", because " + error),
                   kWarningWidth, format) +
          "\n");
    Table table({"IMAGE", "ID"});
    for (const auto& image : field(one, {"images"}).items())
      table.add({image.key(), text_of(&image.value())});
    print(table.indented());
  }
  return 0;
}

int check_updates(const AgentClient& agent, const std::vector<std::string>& names, Format format) {
  const auto checked = checked_images(agent, names);
  if (!checked) return fail_with(checked.error());
  format == Format::kJson ? void(report_json(*checked)) : print_updates(*checked);
  if (const Json schedules = ask_list(agent, kUpdateSchedulesRoute).value_or(Json());
      format != Format::kJson && !schedules.empty())
    print("\n"), print_update_schedules(schedules);
  std::map<std::string, std::string> errors;
  for (const Json& one : *checked)
    if (text_at(one, "state") == "unknown") errors[text_at(one, "image")] = text_at(one, "error");
  for (const auto& [image, error] : errors)
    (void)fail_with(one_line("cannot check " + image + ": " + error, kWarningWidth, format));
  return errors.empty() ? 0 : 1;
}

}  // namespace kith
