#include "cli/projects/alone_command.h"

#include <chrono>
#include <thread>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

/// A host that has just booted first looks for the others, and then starts its copier.
Result<Json> ask_alone_plan(const AgentClient& agent, const std::string& project) {
  const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(500))) {
    auto plan = ask_json(agent, "/kith/v1/projects/alone?name=" + percent_encode(project));
    if (!plan || field(*plan, {"ready"}) == true) return plan;
    if (std::chrono::steady_clock::now() >= until)
      return fail("this host's Docker or copier does not answer. `kith doctor` says why");
  }
}

std::string own_copy_words(const Json& copy) {
  if (text(copy, "role") == "none") return "has no data";
  const std::string replaced = text(copy, "replaced");
  const std::string half = text(copy, "half_copied");
  if (const Json& age = field(copy, {"age_ms"}); text(copy, "role") != "primary")
    return "would start on this host's standby copy, " +
           (age.is_number() ? "which was last updated " +
                                  span_text(std::chrono::milliseconds(age.get<int64_t>())) + " ago"
                            : "whose age is not known") +
           ". It lacks any later writes" +
           (replaced.empty() ? "" : ", and is from before " + replaced + " was replaced") +
           (half.empty() ? "" : ". " + half);
  return "would start on this host's primary copy, which has every write up to its last stop here. "
         "No copy is newer, unless another host has taken over since";
}

}  // namespace

int start_services_alone(const AgentClient& agent, const StackChoice& stack,
                         const LifecycleChoice& choice, bool yes) {
  const std::string unit = unit_meant(agent, stack);
  AwaitedProjects awaited;
  const auto start = [&] {
    if (unit.empty()) return start_services(agent, stack, choice);
    const Status up = await_containers(agent, unit, awaited);
    return up ? 0 : fail_with(up.error());
  };
  const auto project =
      unit.empty() ? DeployedProject::chosen(agent, stack) : DeployedProject::read(agent, unit);
  if (!project) return fail_with(project.error());
  if (const auto named = project->select(choice.services, DeployedProject::Dependencies::kWith);
      !named)
    return fail_with(named.error());
  const auto plan = ask_alone_plan(agent, project->name);
  if (!plan) return fail_with(plan.error());
  const Json& copies = field(*plan, {"copies"});
  if (copies.empty()) return start();

  const std::string subject = Subject::of_project(project->name, !unit.empty()).text();
  for (const Json& copy : copies)
    print((copies.size() == 1 ? subject : text(copy, "slot")) + " " + own_copy_words(copy) + ".\n");
  for (const Json& copy : copies) {
    for (const Json& sentence : field(copy, {"stays"})) print(text_of(&sentence) + ".\n");
    awaited.staying.merge(staying_projects(copy));
  }
  const auto others = plan->value("unreachable", std::vector<std::string>{});
  if (!others.empty())
    print("This host cannot reach " + listed(others) + ". If " + subject +
          " runs there too, there will be two histories of its data, and only "
          "one can stay in use.\n");
  const std::string question =
      others.empty() ? "Start it without a majority?"
                     : (others.size() == 1 ? "Is " : "Are ") + listed(others) + " switched off?";
  if (!confirm(question, yes)) return 1;
  for (const Json& copy : copies)
    if (const auto begun =
            agent.ask("POST", "/kith/v1/projects/alone?slot=" + percent_encode(text(copy, "slot")));
        !begun)
      return fail_with(begun.error());
  const int status = start();
  if (status == 0)
    print(subject + " runs alone. Its protection resumes when the other hosts are back.\n");
  return status;
}

}  // namespace kith
