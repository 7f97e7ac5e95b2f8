#include "cli/projects/move_stack.h"

#include <algorithm>
#include <thread>

#include "base/json_path.h"
#include "cli/move_progress.h"
#include "cli/projects/drill_command.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr Duration kStackMoveStep = std::chrono::minutes(10);

/// Moves the services of one project to one host, each with its storage group.
class StackMove {
 public:
  StackMove(const AgentClient& agent, std::string name, const Json& places, bool lossless)
      : agent_(agent),
        name_(std::move(name)),
        to_(text_at(places, "to")),
        to_id_(text_at(places, "to_id")),
        lossless_(lossless) {}

  /// Returns once its data is there. It may have come with an earlier service.
  Status bring(const std::string& service) const {
    const auto place = await_place(service, [this](const Json& now) { return source_known(now); });
    if (!place) return fail(place.error());
    if (Status known = lossless_ ? check_in_reach(*place, name_) : Status{}; !known) return known;
    if (arrived(*place) && text_at(*place, "doubt").empty()) return {};
    const std::string slot = text_at(*place, "slot");
    std::string route = "/kith/v1/move?slot=" + percent_encode(slot) + "&to=" + to_id_;
    for (const std::string& bind : strings_in(field(*place, {"binds"})))
      route += "&bind=" + percent_encode(bind);
    const auto asked = request_move(agent_, route, to_);
    if (!asked) return fail(asked.error());
    const Json answer = Json::parse(*asked, nullptr, false);
    const Json& data = field(answer, {"data"});
    if (data.is_null()) return {};
    if (Status there = follow_transfer(agent_, slot, to_, data, name_); !there) return there;
    if (lossless_ && text_at(data, "mode") != "copy" && text_at(data, "from") != to_)
      return fail(text_at(data, "from") +
                  " failed just then, and may have later writes. Run the "
                  "command again to go on without them");
    return {};
  }

  /// Until this host's agent knows of it too.
  Status await_arrival(const std::string& service) const {
    const auto place = await_place(
        service, [&](const Json& now) { return arrived(now) || text_at(now, "host").empty(); });
    return place ? Status{} : fail(place.error());
  }

  /// A task without data runs on its old host until the new one is up.
  Status await_replacement(const std::string& service) const {
    const auto tasks = ask_list(agent_, "/kith/v1/tasks");
    if (!tasks) return fail(tasks.error());
    for (const Json& task : *tasks)
      if (task["service"] == service && task["state"] == "running" &&
          task["desired"] == "running" && task["node"] != to_)
        return follow_start(agent_, text_at(task, "slot"), to_);
    return {};
  }

 private:
  /// A host that has just lost its power still counts as up, and a move would wait for its data.
  bool source_known(const Json& place) const {
    constexpr Duration kHostAnswers = std::chrono::seconds(3);
    const std::string host = text_at(place, "host");
    if (text_at(place, "state") == "switching") return false;
    if (host.empty() || !text_at(place, "doubt").empty()) return true;
    const auto answer = agent_.ask("GET", "/kith/v1/projects/places?node=" + percent_encode(host),
                                   {}, kHostAnswers);
    return answer || unknown_route(answer.error());
  }

  bool arrived(const Json& place) const {
    return text_at(place, "host") == to_ && text_at(place, "state") == "steady";
  }

  Result<Json> await_place(const std::string& service,
                           const std::function<bool(const Json&)>& ready) const {
    for (const Instant end = read_now().mono + kStackMoveStep; read_now().mono < end;
         std::this_thread::sleep_for(std::chrono::milliseconds(200))) {
      auto places = ask_places(agent_, name_, to_id_);
      if (!places) return places;
      const Json& all = field(*places, {"services"});
      const auto place = std::find_if(
          all.begin(), all.end(), [&](const Json& one) { return text_at(one, "name") == service; });
      if (place == all.end()) return fail("service " + service + " was removed meanwhile");
      if (ready(*place)) return *place;
    }
    return fail(service + " has not reached " + to_ + "; `kith explain " + service + "` shows why");
  }

  const AgentClient& agent_;
  std::string name_;
  std::string to_;
  std::string to_id_;
  bool lossless_;
};

/// Those with data come first, since the others may follow them.
Result<std::vector<std::string>> services_to_move(const Json& places) {
  std::vector<std::string> out;
  for (const bool with_data : {true, false})
    for (const Json& place : field(places, {"services"})) {
      const std::string service = text_at(place, "name");
      if (place["has_data"] != with_data) continue;
      if (place["spread"] == true)
        print_err("%s stays as it is, because its replicas may run on several hosts\n",
                  service.c_str());
      else if (place["movable"] == true && (with_data || !text_at(place, "host").empty()))
        out.push_back(service);
      else if (with_data && place["job"] != true && place["host"] != places["to"])
        return fail("the data of " + service +
                    " cannot move, because it is stopped and not protected. Run `kith "
                    "deploy` or `kith protect` first");
    }
  return out;
}

Status move_services(const AgentClient& agent, const std::string& name, const Json& places) {
  const auto services = services_to_move(places);
  if (!services) return fail(services.error());
  const StackMove move(agent, name, places, false);
  for (const std::string& service : *services) {
    if (Status there = move.bring(service); !there) return there;
    if (Status known = move.await_replacement(service); !known) return known;
    if (Status known = move.await_arrival(service); !known) return known;
  }
  const Deadline deadline = std::chrono::steady_clock::now() + kStackMoveStep;
  for (const std::string& service : *services)
    if (const auto runs =
            wait_for_service(agent, service, {compose::Condition::kStarted, true, false, deadline});
        !runs)
      return fail(runs.error());
  return {};
}

Status set_home(const AgentClient& agent, const std::string& name, const std::string& host) {
  auto setting = read_protection(agent, name);
  if (!setting) return fail(setting.error());
  if (!*setting) return fail("the protection of " + name + " has ended meanwhile");
  (*setting)->home = host;
  return write_protection(agent, name, **setting);
}

}  // namespace

Result<Json> ask_places(const AgentClient& agent, const std::string& name, const std::string& to,
                        const std::string& viewer) {
  return ask_json(agent, "/kith/v1/projects/places?name=" + percent_encode(name) +
                             "&to=" + percent_encode(to) + "&node=" + percent_encode(viewer));
}

Status check_in_reach(const Json& place, const std::string& name) {
  const std::string doubt = text_at(place, "doubt");
  if (doubt.empty() || place["has_data"] != true) return {};
  const std::vector<std::string> standbys = strings_in(field(place, {"copied_to"}));
  return fail("the newest data of " + text_at(place, "name") + " is out of reach: " + doubt +
              ". Bring that host back, or " +
              (standbys.empty() ? "remove it with `kith node rm " + text_at(place, "doubted_host") +
                                      "` if it is gone for good"
                                : "accept the standby's copy with `kith move --stack " + name +
                                      " " + standbys.front() + "`"));
}

Status fetch_project_data(const AgentClient& agent, const std::string& name) {
  const auto places = ask_places(agent, name);
  if (!places) return fail(places.error());
  const StackMove move(agent, name, *places, true);
  for (const Json& place : field(*places, {"services"})) {
    if (place["has_data"] != true || place["movable"] != true) continue;
    if (Status there = move.bring(text_at(place, "name")); !there) return there;
    if (Status known = move.await_arrival(text_at(place, "name")); !known) return known;
  }
  return {};
}

int move_stack(const AgentClient& agent, const std::string& name, const std::string& node,
               bool home) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  if (node.empty()) return fail_with("name the host too: `kith move --stack " + name + " HOST`");
  const auto places = ask_places(agent, name, node);
  if (!places) return fail_with(places.error());
  if (field(*places, {"services"}).empty())
    return fail_with("there is no stack " + name + "; `docker stack ls` lists them");
  if (const Status free = check_no_drill(agent, name); !free) return fail_with(free.error());
  if (home && !read_protection(agent, name).value_or(std::nullopt))
    return fail_with(name + " is not protected, so it has no home. Leave out --home");
  if (const Status moved = move_services(agent, name, *places); !moved)
    return fail_with(moved.error());
  const std::string host = text_at(*places, "to");
  if (const Status set = home ? set_home(agent, name, host) : Status{}; !set)
    return fail_with(set.error());
  print(name + " is on " + host + (home ? ", which is its home now\n" : "\n"));
  return 0;
}

}  // namespace kith
