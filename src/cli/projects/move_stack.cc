#include "cli/projects/move_stack.h"

#include "base/json.h"
#include "cli/move_consent.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {

Result<Json> ask_places(const AgentClient& agent, const std::string& name, const std::string& to,
                        const std::string& viewer) {
  return ask_json(agent, "/kith/v1/projects/places?name=" + percent_encode(name) +
                             "&to=" + percent_encode(to) + "&node=" + percent_encode(viewer));
}

MoveOrder move_order(const Json& places) {
  return {.to = NodeId::from_hex(text_at(places, "to_key")).value_or(NodeId{}),
          .to_name = text_at(places, "to")};
}

namespace {

bool any_out_of_reach(const Json& places) {
  const Json& all = field(places, {"services"});
  return std::any_of(all.begin(), all.end(),
                     [](const Json& place) { return !text_at(place, "out_of_reach").empty(); });
}

/// In place of MoveOrder::loss, for an agent before 0.6.0.
Status check_hosts_answer(const AgentClient& agent, const std::string& name, const Json& places) {
  std::set<std::string> hosts;
  for (const Json& place : field(places, {"services"}))
    if (field(place, {"has_data"}) == true) hosts.insert(text_at(place, "host"));
  for (const std::string& host : hosts)
    if (!ask_places(agent, name, {}, host))
      return fail(host + " has the newest data, and does not answer. Nothing was moved. Run the " +
                  "command again once `kith status` shows that host as up or down");
  return {};
}

}  // namespace

Status fetch_project_data(const AgentClient& agent, const Operation& within) {
  const auto places = ask_places(agent, within.project);
  if (!places) return fail(places.error());
  const Json& all = field(*places, {"services"});
  if (std::all_of(all.begin(), all.end(), [&](const Json& place) {
        return place["has_data"] != true || place["movable"] != true ||
               (place["host"] == (*places)["to"] && place["state"] == "steady");
      }))
    return {};
  Operation move{.project = within.project,
                 .kind = Operation::Kind::kMove,
                 .within = within.id,
                 .move = move_order(*places)};
  move.move.data_only = true;
  return run_operation(agent, move);
}

int move_stack(const AgentClient& agent, const std::string& name, const std::string& node,
               bool home, bool yes, const std::set<std::string>& leaves) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  if (node.empty())
    return fail_with("name the host after the project. `kith node ls` lists the hosts");
  const auto places = ask_places(agent, name, node);
  if (!places) return fail_with(places.error());
  if (field(*places, {"services"}).empty()) {
    const Status own = check_not_in_place(agent, name, "`kith move --all " + node + "`");
    return fail_with(own ? "there is no stack " + name + "; `docker stack ls` lists them"
                         : own.error().message);
  }
  if (home && !read_protection(agent, name).value_or(std::nullopt))
    return fail_with(name + " is not protected, so it has no home. Leave out --home");
  std::vector<std::string> slots;
  for (const Json& place : field(*places, {"services"}))
    if (place["movable"] == true && place["spread"] != true)
      slots.push_back(text_at(place, "slot"));
  if (consent_to_move(agent, slots, node, false, yes, leaves) == MoveConsent::kNone) return 1;
  Operation move{
      .project = name,
      .kind = Operation::Kind::kMove,
      .of_host = Subject::of(text_at(field(*places, {"services"}).front(), "name")).is_host(),
      .patience = std::chrono::minutes(10),
      .move = move_order(*places)};
  move.move.sets_home = home;
  move.move.leaves = leaves;
  // The user has seen only a loss that was known before the question.
  const bool accepted = yes || any_out_of_reach(*places);
  move.move.loss = accepted ? MoveOrder::Loss::kAccepted : MoveOrder::Loss::kRefused;
  if (!accepted && field(*places, {"checks_loss"}) != true)
    if (const Status up = check_hosts_answer(agent, name, *places); !up)
      return fail_with(up.error());
  // It takes the place of an earlier move, and finds what that has done.
  if (const Status moved = run_operation(agent, move); !moved)
    return fail_with(moved.error().message);
  print(move.subject().text() + " is on " + move.move.to_name +
        (home ? ", which is its home now\n" : "\n"));
  return 0;
}

}  // namespace kith
