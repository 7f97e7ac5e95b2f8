#include "cli/snapshots/restore_choice.h"

#include <algorithm>
#include <filesystem>
#include <random>

#include "base/json.h"
#include "base/size_text.h"
#include "base/suggest.h"
#include "base/time_text.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "snapshots/restore_paths.h"
#include "snapshots/setting.h"

namespace kith {
namespace {

/// A project that fails for longer may well be in use, as with a wrong health check.
constexpr std::chrono::milliseconds kLongestFailure = std::chrono::days(7);

bool snapshot_lists(const Json& snapshot, const char* key, const std::string& project) {
  return std::ranges::count(strings_in(field(snapshot, {key})), project) != 0;
}

std::string snapshot_with_time(const Json& snapshot) {
  return "snapshot " + text_at(snapshot, "id") + " of " + text_at(snapshot, "time");
}

}  // namespace

Result<std::string> SnapshotCatalog::name_project(const std::string& project) {
  StackChoice here;
  here.name = typed_ = project;
  auto name = project_name(client.agent, here);
  if (!name) return name;
  if (std::string unit = unit_or_project(client.agent, *name); unit != *name)
    client.member = std::exchange(*name, std::move(unit));
  return name;
}

std::string SnapshotCatalog::name_by_restore(const std::string& project) {
  // The host's name means its last restore, if that was of all its projects.
  const std::string unit = unit_of_host(client.agent, typed_);
  if (client.units.contains(unit) &&
      text_at(field(state, {"restores", unit.c_str()}), "member").empty() &&
      (project == unit || (project == typed_ && !field(state, {"restores"}).contains(project) &&
                           project_services(client.agent, project).value_or(Json()).empty()))) {
    client.member.clear();
    return unit;
  }
  if (!client.member.empty() || !project_services(client.agent, project).value_or(Json()).empty())
    return project;
  for (const Json& record : field(state, {"restores"}))
    if (text_at(record, "member") == project) {
      client.member = project;
      return text_at(record, "project");
    }
  return project;
}

Result<std::string> SnapshotCatalog::name_by_snapshots(const std::string& project,
                                                       const std::string& id) {
  // Each takes a few seconds. The default retention keeps fewer.
  constexpr size_t kMostRead = 40;
  if (!client.member.empty() || !project_services(client.agent, project).value_or(Json()).empty())
    return project;
  size_t reads = 0;
  for (const bool own : {true, false})
    for (auto one = snapshots.rbegin(); one != snapshots.rend(); ++one) {
      if ((field(*one, {"own"}) == true) != own || field(*one, {"good"}) != true ||
          (!id.empty() && id != "latest" && id != text_at(*one, "id")))
        continue;
      const std::string name = text_at(*one, "project");
      if (name == project) return project;
      // A snapshot of 0.4.0 names its projects only inside.
      if (name.starts_with(unit_name_of({})) && field(*one, {"has"}).empty() &&
          ++reads <= kMostRead) {
        const auto read = client.step("read", client.reader, attempt_at(*one));
        if (!read) return fail(read.error());
        (*one)["has"] = Json::array();
        for (const auto& member : field(*read, {"members"}).items())
          (*one)["has"].push_back(member.key());
        if (snapshot_subject(*one).is_host()) client.units.insert(name);
      }
      if (std::ranges::count(strings_in(field(*one, {"has"})), project) == 0) continue;
      client.member = project;
      last_with_member_ = text_at(*one, "id");
      return name;
    }
  const std::string unit = unit_of_host(client.agent, typed_);
  return project == typed_ && client.units.contains(unit) ? unit : project;
}

std::string SnapshotCatalog::near_name(const std::string& project) const {
  std::set<std::string> names;
  for (const Json& one : snapshots) {
    names.insert(snapshot_subject(one).name);
    for (const std::string& name : strings_in(field(one, {"has"}))) names.insert(name);
  }
  for (const Json& one : ask_list(client.agent, "/kith/v1/projects").value_or(Json()))
    names.insert(text_at(one, "name"));
  if (names.contains(project) || client.units.contains(project)) return {};
  const std::string near = nearest(project, {names.begin(), names.end()});
  return near.empty() ? "" : " Did you mean " + near + "?";
}

std::string SnapshotCatalog::suggest(const std::string& words) const {
  return "`" + snapshot_command(words, second) + "`";
}

Status SnapshotCatalog::read_state() {
  auto answer = ask_json(client.agent, "/kith/v1/restores");
  if (!answer) return fail(answer.error());
  state = std::move(*answer);
  if (const auto has = second ? has_second_repository(client.agent) : true; !has || !*has)
    return fail(has ? "there is no second repository. Leave out --second" : has.error().message);
  if (second) state["snapshots"] = text_at(state, "second_snapshots");
  client.reader = text_at(state, "reader");
  for (const Json& record : field(state, {"restores"}))
    if (field(record, {"of_host"}) == true) client.units.insert(text_at(record, "project"));
  return {};
}

Status SnapshotCatalog::read_snapshots() {
  const auto body =
      client.agent.ask("GET", std::string("/kith/v1/snapshots?all=1") + (second ? "&second=1" : ""),
                       {}, std::max(client.patience, AgentClient::kPatience));
  if (!body && !second && has_second_repository(client.agent).value_or(false))
    return fail(body.error().message + "\nAdd --second to use the second repository");
  if (!body) return fail(body.error());
  snapshots = Json::parse(*body, nullptr, false);
  if (!snapshots.is_array()) return fail("the agent's list of snapshots is not a JSON list");
  for (const Json& one : snapshots)
    if (snapshot_subject(one).is_host()) client.units.insert(text_at(one, "project"));
  return {};
}

// Another cluster may use the repository too, and have a project of that name.
Result<Json> SnapshotCatalog::choose(const std::string& project, std::string id,
                                     bool with_gaps) const {
  if (id == "latest") id.clear();
  Json chosen;
  for (const Json& one : snapshots) {
    if (text_at(one, "id") == project)
      return fail("name the project first, and then the snapshot: " + snapshot_subject(one).name +
                  " " + project);
    if (text_at(one, "project") != project) continue;
    if (!last_with_member_.empty() && last_with_member_ != text_at(one, "id")) continue;
    if (id.empty() ? field(one, {"good"}) == true &&
                         (field(one, {"own"}) == true || field(chosen, {"own"}) != true)
                   : id == text_at(one, "id"))
      chosen = one;
  }
  const Subject subject = client.subject(project);
  if (id.empty() && !with_gaps && spoils_project(chosen, client.member))
    return fail("the latest snapshot of " + subject.text() +
                " lacks something that was out of reach. " +
                suggest("restore " + subject.name + " " + text_at(chosen, "id")) +
                " shows what, and " + suggest("ls") + " lists older ones");
  if (field(chosen, {"good"}) == true) return chosen;
  return fail((!chosen.is_null() ? "snapshot " + id + " is incomplete"
               : id.empty()      ? "the repository has no good snapshot of " + subject.text()
                            : "the repository has no snapshot " + id + " of " + subject.text()) +
              "." + near_name(subject.name) + " " + suggest("ls") + " lists the good ones");
}

Result<Json> SnapshotCatalog::choose_good(const std::string& project, const std::string& id,
                                          bool with_gaps) const {
  auto latest = choose(project, id, with_gaps);
  if (!latest || (!id.empty() && id != "latest")) return latest;
  const std::string& member = client.member;
  const auto warn = [&](const std::string& name, const std::string& rest) {
    print_err("warning: %s was failing in the latest %s. %s\n", name.c_str(),
              snapshot_with_time(*latest).c_str(), rest.c_str());
  };
  // One project must not take all the others of its host back in time.
  if (member.empty() && snapshot_subject(*latest).is_host()) {
    for (const std::string& name : strings_in(field(*latest, {"failing"})))
      warn(name, "Afterwards, " + suggest("restore " + name) + " looks for a healthy one");
    return latest;
  }
  const std::string& name = member.empty() ? project : member;
  if (!snapshot_lists(*latest, "failing", name)) return latest;
  Json healthy;
  for (const Json& one : snapshots) {
    if (one == *latest) break;
    if (text_at(one, "project") == project && field(one, {"good"}) == true &&
        field(one, {"own"}) == field(*latest, {"own"}) && field(one, {"failing"}).is_array() &&
        !snapshot_lists(one, "failing", name) && !spoils_project(one, member) &&
        (member.empty() || snapshot_lists(one, "has", member)))
      healthy = one;
  }
  if (healthy.is_null())
    return warn(name, "None is known to be healthy, so that one is used"), latest;
  const auto command = [&](const Json& one) {
    return suggest("restore " + name + " " + text_at(one, "id"));
  };
  const auto taken = [](const Json& one) {
    return std::chrono::milliseconds(parse_time(text_at(one, "time"), {}).value_or(WallTime{}).ms);
  };
  if (const auto gap = taken(*latest) - taken(healthy); gap > kLongestFailure)
    return fail(name + " was failing in its latest snapshot, and the last healthy one is " +
                span_text(gap) + " older. Name one: " + command(*latest) +
                " has the newest data, and " + command(healthy) + " the healthy data");
  warn(name, "The last healthy " + snapshot_with_time(healthy) +
                 " is used. For the newer data, name " + text_at(*latest, "id"));
  return healthy;
}

Result<std::set<std::string>> SnapshotCatalog::neighbours_in(const Json& read,
                                                             const std::string& snapshot) const {
  std::set<std::string> out;
  const std::string& member = client.member;
  if (member.empty()) return out;
  const std::vector<std::string> own = strings_in(field(read, {"members", member.c_str()}));
  if (own.empty())
    return fail("snapshot " + snapshot + " lacks " + member +
                ", which was out of reach or not protected yet. " + suggest("ls") +
                " lists the others");
  for (const Json& item : field(read, {"items"}))
    if (const std::string name = text_at(item, "name"); std::ranges::count(own, name) == 0)
      out.insert(name);
  return out;
}

Result<Json> SnapshotCatalog::locate(const RestoreRecord& record, const std::string& path) const {
  const auto not_utf8 = [&] {
    return fail("the name " + path + " is not UTF-8. Name the folder that holds it");
  };
  if (!is_exact_name(dump(Json(path)))) return not_utf8();
  auto found = client.step("locate", client.reader, record, path_query(path));
  if (found && !is_exact_name(text_at(*found, "path"))) return not_utf8();
  return found;
}

bool spoils_project(const Json& snapshot, const std::string& member) {
  return field(snapshot, {"gaps"}) == true &&
         (member.empty() || field(snapshot, {"lacks"}).empty() ||
          snapshot_lists(snapshot, "lacks", member));
}

Subject snapshot_subject(const Json& snapshot) {
  return Subject::of_project(text_at(snapshot, "project"), !field(snapshot, {"has"}).empty());
}

Result<bool> has_second_repository(const AgentClient& agent) {
  const auto state = ask_json(agent, "/kith/v1/restores");
  if (!state) return fail(state.error());
  if (!state->contains("second_snapshots"))
    return fail(
        "a second repository needs kith 0.7.0 on every host. `kith node ls` shows the versions");
  return text_at(*state, "second_snapshots") != "off";
}

RestoreRecord attempt_at(const Json& snapshot) {
  RestoreRecord out{text_at(snapshot, "project")};
  out.of_host = snapshot_subject(snapshot).is_host();
  out.snapshot = text_at(snapshot, "id");
  out.second = field(snapshot, {"second"}) == true;
  out.id = out.snapshot + "-" + std::to_string(std::random_device()());
  for (const Json& part : field(snapshot, {"parts"})) {
    out.parts.push_back({text_at(part, "restic_id"), text_at(part, "node")});
    for (const Json& point : field(part, {"points"}))
      out.parts.back().points.push_back(
          {NodeId::from_hex(text_at(point, "host")).value_or(NodeId{}), count_at(point, "at")});
  }
  return out;
}

std::string path_query(const std::string& path) {
  // The shell's own name for it, since a mount's source may lead through a link.
  const char* shells = std::getenv("PWD");
  std::error_code unknown;
  const std::string cwd = shells != nullptr && std::filesystem::equivalent(shells, ".", unknown)
                              ? shells
                              : std::filesystem::current_path(unknown).string();
  return "&path=" + percent_encode(path) + "&cwd=" + percent_encode(cwd);
}

}  // namespace kith
