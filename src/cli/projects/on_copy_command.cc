#include "cli/projects/on_copy_command.h"

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

std::string on_copy_words(const Json& plan) {
  const std::string node = text_at(plan, "node");
  const std::string holder = text_at(plan, "data_on");
  const Json& age = field(plan, {"age_ms"});
  std::string out =
      listed(strings_in(field(plan, {"projects"}))) + " would start on the copy on " + node +
      (age.is_number()
           ? ", which is " + span_text(std::chrono::milliseconds(age.get<int64_t>())) + " old.\n"
           : ", whose age is not known.\n");
  if (const auto empty = strings_in(field(plan, {"empty"})); !empty.empty())
    out += node + " has no complete copy of " + listed(empty) +
           ". That starts empty, unless the host has other data under that name.\n";
  if (const std::string half = text_at(plan, "half_copied"); !half.empty()) out += half + ".\n";
  if (!holder.empty())
    out += "The newer data on " + holder +
           " is no longer used. It becomes kept data there, which `kith volume prune --dry-run` "
           "lists.\n";
  if (field(plan, {"data_reachable"}) == true)
    out += holder + " is up. To lose no write, run `kith move --all -p " + text_at(plan, "unit") +
           " " + holder + "` instead.\n";
  return out;
}

}  // namespace

int start_project_on_copy(const AgentClient& agent, const StackChoice& choice, bool yes) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  const auto project = running_project(agent, choice);
  if (!project) return fail_with(project.error());
  const std::string route = "/kith/v1/hosts/on-copy?project=" + percent_encode(*project);
  const auto plan = ask_json(agent, route);
  if (!plan) return fail_with(plan.error());
  print(on_copy_words(*plan));
  if (!confirm("Start it on that copy?", yes)) return 1;
  const std::string node = text_at(*plan, "node");
  if (const auto begun = agent.ask("POST", route + "&on=" + percent_encode(node)); !begun)
    return fail_with(begun.error());
  const std::vector<std::string> names = strings_in(field(*plan, {"projects"}));
  if (const Status up =
          await_containers(agent, text_at(*plan, "unit"), {.only = {names.begin(), names.end()}});
      !up)
    return fail_with(up.error());
  for (const std::string& name : names) {
    const Json state = project_state(agent, name).value_or(Json());
    print(name + (field(state, {"not_up"}).size() == field(state, {"containers"}).size()
                      ? " is on " + node +
                            ". Its containers were stopped in that copy, and stay so. Start them "
                            "there with `docker compose up -d`.\n"
                      : " runs on " + node + ".\n"));
  }
  return 0;
}

}  // namespace kith
