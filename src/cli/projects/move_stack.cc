#include "cli/projects/move_stack.h"

#include "base/json_path.h"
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
    if (place["has_data"] == true && place["movable"] == true && place["spread"] != true)
      slots.push_back(text_at(place, "slot"));
  if (!consent_to_move(agent, slots, node, false, yes, leaves)) return 1;
  Operation move{
      .project = name,
      .kind = Operation::Kind::kMove,
      .of_host = Subject::of(text_at(field(*places, {"services"}).front(), "name")).is_host(),
      .patience = std::chrono::minutes(10),
      .move = move_order(*places)};
  move.move.sets_home = home;
  move.move.leaves = leaves;
  // It takes the place of an earlier move, and finds what that has done.
  if (const Status moved = run_operation(agent, move); !moved)
    return fail_with(moved.error().message);
  print(move.subject().text() + " is on " + move.move.to_name +
        (home ? ", which is its home now\n" : "\n"));
  return 0;
}

}  // namespace kith
