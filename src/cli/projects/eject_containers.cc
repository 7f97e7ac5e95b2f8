#include "cli/projects/eject_containers.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "base/json.h"
#include "cli/projects/adopted_volumes.h"
#include "io/http.h"

namespace kith {
namespace {

/// No configuration has this hash, so `docker compose up` replaces the container.
constexpr const char* kEjectedHash = "kith-eject";

Json placeholder_body(const std::string& project, const ComposeContainer& placeholder) {
  Json mounts = Json::array();
  for (const auto& [path, volume] : placeholder.anonymous)
    mounts.push_back({{"Type", "volume"},
                      {"Source", volume},
                      {"Target", path},
                      {"VolumeOptions", {{"NoCopy", true}}}});
  return {{"Image", placeholder.image},
          // It lacks the service's configuration, so a start must fail. Docker's error quotes this.
          {"Entrypoint", Json::array({"run `docker compose up -d` to replace this container"})},
          {"Labels",
           {{"com.docker.compose.project", project},
            {"com.docker.compose.service", placeholder.key},
            {"com.docker.compose.oneoff", "False"},
            {"com.docker.compose.container-number", "1"},
            {"com.docker.compose.config-hash", kEjectedHash}}},
          {"HostConfig", {{"NetworkMode", "none"}, {"Mounts", std::move(mounts)}}}};
}

}  // namespace

Result<std::vector<ComposeContainer>> compose_containers(const AgentClient& agent,
                                                         const std::string& project) {
  const Json filter = {{"label", Json::array({"com.docker.compose.project=" + project,
                                              "com.docker.compose.oneoff=False"})}};
  const auto found =
      ask_list(agent, "/containers/json?all=1&filters=" + percent_encode(dump(filter)));
  if (!found) return fail(found.error());
  std::vector<ComposeContainer> out;
  for (const Json& one : *found) {
    const Json& labels = field(one, {"Labels"});
    const Json& names = field(one, {"Names"});
    if (labels.contains("com.docker.swarm.task.id") || names.empty()) continue;
    const std::string name = text_of(&names.front());
    const std::string state = text_at(one, "State");
    ComposeContainer container{text_at(one, "Id"),
                               name.substr(name.rfind('/') + 1),
                               text_at(labels, "com.docker.compose.service"),
                               text_at(one, "ImageID"),
                               state == "running" || state == "restarting" || state == "paused",
                               text_at(labels, "com.docker.compose.config-hash") == kEjectedHash};
    for (const Json& network : field(one, {"NetworkSettings", "Networks"}))
      if (const std::string id = text_at(network, "NetworkID"); !id.empty() && !container.runs)
        container.stranded = container.stranded || !agent.ask("GET", "/networks/" + id);
    for (const Json& mount : field(one, {"Mounts"}))
      if (is_anonymous_volume(text_at(mount, "Name")))
        container.anonymous[text_at(mount, "Destination")] = text_at(mount, "Name");
    out.push_back(std::move(container));
  }
  return out;
}

Status leave_placeholder(const AgentClient& agent, const std::string& project,
                         const ComposeContainer& placeholder) {
  const auto old = compose_containers(agent, project);
  if (!old) return fail(old.error());
  // Docker would create a missing one, empty.
  for (const auto& [path, volume] : placeholder.anonymous)
    if (const auto here = agent.ask("GET", "/volumes/" + percent_encode(volume)); !here)
      return fail("the volume at " + path + " of " + placeholder.key + ": " + here.error().message);
  std::string id;
  if (!placeholder.anonymous.empty()) {
    const auto made =
        agent.ask("POST", "/containers/create", dump(placeholder_body(project, placeholder)));
    if (!made) return fail("cannot create " + placeholder.name + ": " + made.error().message);
    id = text_at(Json::parse(*made, nullptr, false), "Id");
  }
  for (const ComposeContainer& container : *old)
    if (container.key == placeholder.key)
      if (const auto removed = agent.ask("DELETE", "/containers/" + container.id); !removed)
        return fail("cannot remove " + container.name + ": " + removed.error().message);
  if (id.empty()) return {};
  const auto named =
      agent.ask("POST", "/containers/" + id + "/rename?name=" + percent_encode(placeholder.name));
  return named ? Status{} : fail(named.error());
}

Status sync_docker_disk(const AgentClient& agent) {
  const auto info = ask_json(agent, "/info");
  if (!info) return fail(info.error());
  const std::string root = text_at(*info, "DockerRootDir");
  const int folder = open(root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return sync(), Status{};  // only root can open it
  const int error = syncfs(folder) == 0 ? 0 : errno;
  close(folder);
  return error == 0 ? Status{} : fail("cannot sync " + root + ": " + std::strerror(error));
}

}  // namespace kith
