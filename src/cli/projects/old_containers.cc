#include "cli/projects/old_containers.h"

#include "base/json.h"
#include "base/size_text.h"
#include "cli/projects/eject_containers.h"
#include "io/http.h"

namespace kith {
namespace {

/// The files exist twice for a moment, on the disk of the running services.
constexpr int64_t kMaxRetiredBytes = 1'000'000'000;

Status create_inert_copy(const AgentClient& agent, const Json& inspected, const std::string& name,
                         const std::string& service) {
  const std::string id = text_at(inspected, "Id");
  const auto sized = ask_json(agent, "/containers/" + id + "/json?size=1");
  if (!sized) return fail(sized.error());
  if (field(*sized, {"SizeRw"}) > kMaxRetiredBytes)
    return fail("it has more than " + size_text(kMaxRetiredBytes) + " outside its mounts");
  Json labels = field(inspected, {"Config", "Labels"});
  for (Json& value : labels) value = "";  // an image cannot drop a label
  const auto image = agent.ask("POST", "/commit?container=" + id, dump({{"Labels", labels}}),
                               AgentClient::kForEver);
  if (!image) return fail(image.error());
  labels[kReplacedByLabel] = service;
  const Json body = {
      {"Image", text_at(Json::parse(*image, nullptr, false), "Id")},
      {"Hostname", field(inspected, {"Config", "Hostname"})},
      // Docker's error quotes this.
      {"Entrypoint", Json::array({"this container only keeps the old files of " + service})},
      {"Labels", labels},
      // It keeps `docker volume prune` from the volumes while the service is stopped.
      {"HostConfig", {{"NetworkMode", "none"}, {"VolumesFrom", Json::array({id + ":ro"})}}}};
  (void)agent.ask("DELETE", "/containers/" + name);  // of an interrupted attempt
  const auto made = agent.ask("POST", "/containers/create?name=" + name, dump(body));
  return made ? sync_docker_disk(agent) : fail(made.error());
}

}  // namespace

Result<std::string> retire_container(const AgentClient& agent, const Json& inspected,
                                     const std::string& service) {
  const std::string id = text_at(inspected, "Id");
  const std::string name = text_at(inspected, "Name").erase(0, 1);
  const std::string copy = kRetiredPrefix + id.substr(0, 12);
  const Status copied = create_inert_copy(agent, inspected, copy, service);
  if (copied) {
    if (const auto gone = agent.ask("DELETE", "/containers/" + id); !gone)
      return fail(gone.error());
    return "Keeping the files of " + name + " in the stopped container " + copy + "\n";
  }
  const std::string renamed = copy + "-original";
  if (name != renamed)
    if (const auto done = agent.ask("POST", "/containers/" + id + "/rename?name=" + renamed); !done)
      return fail(done.error());
  return "warning: " + name +
         " is only renamed, and Compose still finds it: " + copied.error().message +
         ". Save the files that you need, then run `docker rm " + renamed + "`\n";
}

Json retired_containers(const AgentClient& agent, const std::string& service) {
  const Json filter = {{"label", Json::array({kReplacedByLabel + ("=" + service)})}};
  return ask_list(agent, "/containers/json?all=1&filters=" + percent_encode(dump(filter)))
      .value_or(Json::array());
}

Status remove_retired(const AgentClient& agent, const std::string& service) {
  for (const Json& copy : retired_containers(agent, service)) {
    if (const auto gone = agent.ask("DELETE", "/containers/" + text_at(copy, "Id")); !gone)
      return fail(gone.error());
    (void)agent.ask("DELETE", "/images/" + text_at(copy, "ImageID") + "?noprune=1");
  }
  return {};
}

}  // namespace kith
