#include "setup/stranded_projects.h"

#include <string>
#include <vector>

#include "base/json.h"
#include "cli/projects/move_stack.h"
#include "cli/report.h"

namespace kith::setup {
namespace {

/// The cluster without this host.
struct Remainder {
  std::vector<std::string> workers = {};
  bool majority = false;
};

Remainder remainder_of(const Json& nodes) {
  Remainder out;
  size_t up = 0;
  for (const Json& node : nodes) {
    const std::string state = text_at(node, "state");
    if (field(node, {"self"}) == true || state == "dead" || state == "left") continue;
    ++up;
    if (!text_at(node, "engine").empty() && text_at(node, "availability") == "active")
      out.workers.push_back(text_at(node, "name"));
  }
  out.majority = 2 * up > nodes.size();  // a host that has left may still be a voter
  return out;
}

/// Empty if the project does without this host.
std::string stranding(const Json& project, const Json& places, const Remainder& rest) {
  const std::string key = text_at(project, "name");
  const Subject subject = Subject::of_project(key, text_at(project, "unit") == key);
  const std::string name = subject.text();
  const std::string folder = text_at(project, "directory");
  const std::string eject =
      !text_at(project, "unit").empty()
          ? "To end its protection, run `kith eject --all -p " + subject.name + "`"
          : "To hand it back to Docker Compose, run `kith eject` in " +
                (folder.empty() ? "its folder" : folder);
  if (const std::string here = text_at(places, "to");
      text_at(project, "fate") == "left" && text_at(project, "data_on") == here)
    return name + " was left here, and no other host has its newest data. To start it, run `kith " +
           "move --all -p " + name + " " + here + "`";
  const bool outvoted = text_at(project, "failover") == "majority" && !rest.majority;
  for (const Json& place : field(places, {"services"})) {
    if (field(place, {"has_data"}) != true || text_at(place, "host") != text_at(places, "to"))
      continue;
    const std::string line = name + " has its data here. " + eject;
    if (rest.workers.empty() || outvoted || field(place, {"movable"}) != true ||
        field(place, {"spread"}) == true)
      return line;
    const std::vector<std::string> standbys = strings_in(field(place, {"copied_to"}));
    return line + ". To keep it in kith, run " +
           subject.move_command((standbys.empty() ? rest.workers : standbys).front());
  }
  if (field(places, {"services"}).empty()) return {};
  if (outvoted)
    return name + " would stop, because the other hosts are no majority. " + eject + " on " +
           text_at(project, "primary") +
           (text_at(project, "unit").empty()
                ? ". To keep it in kith, run `kith protect --off " + name + "`"
                : "");
  return rest.workers.empty() ? name + " has no other host to run on. " + eject : "";
}

}  // namespace

Status check_strands_no_project(const AgentClient& agent) {
  auto projects = ask_list(agent, "/kith/v1/projects");
  if (!projects) return fail(projects.error());
  const auto hosts = ask_list(agent, "/kith/v1/hosts");
  if (!hosts) return fail(hosts.error());
  for (const Json& host : *hosts) projects->push_back(host);
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return fail(nodes.error());
  std::string lines;
  for (const Json& project : *projects) {
    const auto places = ask_places(agent, text_at(project, "name"));
    if (!places) return fail(places.error());
    if (const std::string why = stranding(project, *places, remainder_of(*nodes)); !why.empty())
      lines += "\n- " + why;
  }
  return lines.empty() ? Status{} : fail("projects still need this host:" + lines);
}

}  // namespace kith::setup
