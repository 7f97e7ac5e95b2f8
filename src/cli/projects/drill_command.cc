#include "cli/projects/drill_command.h"

#include <thread>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

std::string drill_route(const std::string& name) {
  return "/kith/v1/projects/drill?name=" + percent_encode(name);
}

/// Prints each step, and returns the drill once it has ended.
Result<Json> follow_drill(const AgentClient& agent, const std::string& name, Json drill) {
  constexpr Duration kAgentReturns = std::chrono::minutes(1);
  std::string shown;
  for (Instant heard = read_now().mono; text_at(drill, "result") == "running";) {
    if (const std::string step = text_at(drill, "summary"); std::exchange(shown, step) != step)
      print(one_line(step, 0, Format::kFullTable) + "\n");
    std::this_thread::sleep_for(std::chrono::milliseconds(250));
    auto now = ask_json(agent, drill_route(name));
    if (now && field(*now, {"id"}) >= drill["id"]) {
      drill = std::move(*now);
      heard = read_now().mono;
    } else if (read_now().mono - heard >= kAgentReturns) {
      return fail((now ? "this host has no record of the drill" : now.error().message) +
                  ". The drill may go on; run the command again to follow it");
    }
  }
  return drill;
}

Result<Json> run_drill(const AgentClient& agent, const std::string& name, const Subject& subject) {
  const auto begun = agent.ask("POST", drill_route(name));
  if (!begun) return fail(begun.error());
  auto drill = parse_json(*begun);
  if (!drill) return drill;
  print(subject.text() + " restarts on " + text_at(*drill, "to") + ", and again on " +
        text_at(*drill, "from") + ". The drill goes on without this command.\n");
  explain_interrupt(
      {.project = name, .kind = Operation::Kind::kDrill, .of_host = subject.is_host()});
  return follow_drill(agent, name, std::move(*drill));
}

void print_drilled_ports(const Json& drill) {
  std::vector<std::string> open;
  std::vector<std::string> closed;
  std::vector<std::string> silent;
  for (const Json& port : field(drill, {"ports"})) {
    const std::string address = text_at(port, "address");
    const std::string site = text_at(port, "site");
    (text_at(port, "before") != "closed" ? open
     : site.empty()                      ? closed
                                         : silent)
        .push_back(!site.empty()
                       ? site
                       : (address.empty() ? "port " : address + ":") + text(port, "port"));
  }
  print(open.empty() ? "It was healthy on both hosts. It publishes no TCP port to try.\n"
                     : "It was healthy on both hosts, and answered at " + listed(open) + ".\n");
  if (!closed.empty())
    print("Not tried, because closed before the drill: " + listed(closed) + ".\n");
  if (!silent.empty())
    print("Not tried, because curl is missing or got no page before the drill: " + listed(silent) +
          ".\n");
}

}  // namespace

int drill_project(const AgentClient& agent, const StackChoice& choice) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  const std::string unit = unit_meant(agent, choice);
  const auto name = unit.empty() ? project_name(agent, choice) : unit;
  if (const auto host = name ? Result<Json>() : chosen_host(agent, choice);
      !host && host.error().code == ErrorCode::kConflict)
    return fail_with(host.error());
  if (!name) return fail_with(name.error(), name.error().code == ErrorCode::kInvalid);
  const Subject subject = Subject::of_project(*name, !unit.empty());
  const Json earlier = ask_json(agent, drill_route(*name)).value_or(Json());
  auto drill = run_drill(agent, *name, subject);
  // The rest of an interrupted drill only brings the project home, and proves nothing.
  if (drill && field(*drill, {"id"}) == field(earlier, {"id"}) &&
      field(*drill, {"interrupted"}) == true) {
    print("That drill was interrupted: " + text_at(*drill, "error") + ". A new one follows.\n");
    if (const auto ready = await_protected(agent, *name); !ready) return fail_with(ready.error());
    drill = run_drill(agent, *name, subject);
  }
  if (!drill) return fail_with(drill.error().message);
  if (text_at(*drill, "result") != "passed") {
    const std::string home = text_at(*drill, "from");
    const std::string host = text_at(project_state(agent, *name).value_or(Json()), "primary");
    return fail_with("the drill of " + subject.text() + " has failed: " + text_at(*drill, "error") +
                     (host.empty() ? "" : ". Its data is on " + host) +
                     (host.empty() || host == home
                          ? ""
                          : ". Once that is repaired, run " + subject.move_command(home)));
  }
  print_drilled_ports(*drill);
  print(text_at(*drill, "summary") + ".\n");
  const auto again = await_protected(agent, *name);
  return again ? 0 : fail_with(again.error());
}

}  // namespace kith
