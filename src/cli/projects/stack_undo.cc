#include "cli/projects/stack_undo.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <thread>

#include "base/json_path.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr auto kPoll = std::chrono::milliseconds(200);
/// Besides a container's own grace period.
constexpr auto kPatience = std::chrono::seconds(60);

Status eventually(Duration limit, const std::function<Status()>& attempt) {
  for (const auto end = std::chrono::steady_clock::now() + limit;;
       std::this_thread::sleep_for(kPoll))
    if (Status done = attempt(); done || std::chrono::steady_clock::now() >= end) return done;
}

bool not_found(const Result<std::string>& answer) {
  return !answer && answer.error().message.ends_with("not found");
}

/// By name, because a create whose answer was lost has left no id.
Status remove(const AgentClient& agent, const Change& change) {
  return eventually(kPatience, [&]() -> Status {
    const auto answer = agent.ask("DELETE", "/" + change.what + "s/" + percent_encode(change.name));
    if (answer) print_out("Removing %s %s\n", change.what.c_str(), change.name.c_str());
    return answer || not_found(answer) ? Status{} : fail(answer.error());
  });
}

Status no_container_of(const AgentClient& agent, const std::string& service) {
  const auto tasks = ask_list(agent, "/kith/v1/tasks");
  if (!tasks) return fail(tasks.error());
  for (const Json& task : *tasks)
    if (text_at(task, "service") == service && text_at(task, "state") == "running")
      return fail(text_at(task, "slot") + " still runs on " + text_at(task, "node"));
  const Json filter = {{"label", Json::array({"com.docker.swarm.service.name=" + service})}};
  const auto here =
      ask_list(agent, "/containers/json?all=1&filters=" + percent_encode(dump(filter)));
  if (!here) return fail(here.error());
  return here->empty() ? Status{} : fail("a container of " + service + " is still on this host");
}

Status no_network_named(const AgentClient& agent, const std::string& name) {
  return not_found(agent.ask("GET", "/networks/" + percent_encode(name)))
             ? Status{}
             : fail("network " + name + " is still on this host");
}

}  // namespace

Status await_containers_gone(const AgentClient& agent, const Change& service) {
  const Json& grace = field(service.body, {"TaskTemplate", "ContainerSpec", "StopGracePeriod"});
  const Duration limit =
      kPatience + std::chrono::nanoseconds(grace.is_number() ? grace.get<int64_t>() : 0);
  return eventually(limit, [&] { return no_container_of(agent, service.name); });
}

Status remove_created(const AgentClient& agent, const StackPlan& plan) {
  std::vector<const Change*> services;
  std::vector<const Change*> rest;
  for (auto change = plan.changes.rbegin(); change != plan.changes.rend(); ++change)
    if (change->kind == ChangeKind::kCreate)
      (change->service != nullptr ? services : rest).push_back(&*change);
  for (const Change* service : services)
    if (auto done = remove(agent, *service); !done) return done;
  for (const Change* service : services)
    if (auto gone = await_containers_gone(agent, *service); !gone) return gone;
  for (const Change* change : rest) {
    if (auto done = remove(agent, *change); !done) return done;
    if (change->what != "network") continue;
    if (auto gone = eventually(kPatience, [&] { return no_network_named(agent, change->name); });
        !gone)
      return gone;
  }
  return {};
}

}  // namespace kith
