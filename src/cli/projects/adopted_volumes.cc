#include "cli/projects/adopted_volumes.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/json.h"
#include "io/http.h"
#include "projects/project.h"

namespace kith {

bool is_anonymous_volume(const std::string& name) {
  constexpr size_t kLength = 64;
  return name.starts_with(kOwnVolumePrefix) ||
         (name.size() == kLength && from_hex(name).has_value());
}

Json adopted_mounts(const Json& service) {
  Json out = Json::array();
  for (const Json& mount : field(service, {"Spec", "TaskTemplate", "ContainerSpec", "Mounts"}))
    if (!field(mount, {"VolumeOptions", "Labels", kAdoptedLabel}).is_null()) out.push_back(mount);
  return out;
}

Result<std::map<std::string, AdoptedVolumes>> remembered_volumes(const AgentClient& agent) {
  const auto configs =
      ask_list(agent, "/configs?filters=" +
                          percent_encode(dump({{"label", Json::array({kAdoptedByLabel})}})));
  if (!configs) return fail(configs.error());
  std::map<std::string, AdoptedVolumes> out;
  for (const Json& config : *configs) {
    const Json& spec = field(config, {"Spec"});
    const auto data = from_base64(text_at(spec, "Data"));
    auto mounts = parse_json(data ? as_text(*data) : "");
    if (!mounts || !mounts->is_array())
      return fail("config " + text_at(spec, "Name") + " has the label " + kAdoptedByLabel +
                  " but holds no list of mounts; create it without that label");
    out[text_at(field(spec, {"Labels"}), kAdoptedByLabel)] = {text_at(spec, "Name"),
                                                              std::move(*mounts)};
  }
  return out;
}

Status remember_volumes(const AgentClient& agent, const std::vector<std::string>& names) {
  const auto known = remembered_volumes(agent);
  if (!known) return fail(known.error());
  const auto services = ask_list(agent, "/services");
  if (!services) return fail(services.error());
  for (const Json& service : *services) {
    const std::string name = text_at(field(service, {"Spec"}), "Name");
    if (std::ranges::count(names, name) == 0) continue;
    const Json mounts = adopted_mounts(service);
    if (const auto old = known->find(name); old != known->end()) {
      // An update that mounts something else there may still be rolled back.
      if (mounts.empty() || old->second.mounts == mounts) continue;
      if (const auto removed =
              agent.ask("DELETE", "/configs/" + percent_encode(old->second.config));
          !removed)
        return fail(removed.error());
    }
    if (mounts.empty()) continue;
    // A service's name with a prefix could be too long for a config.
    const Json config = {{"Name", "kith-adopted-" + docker_id_from(as_bytes(name))},
                         {"Labels", {{kAdoptedByLabel, name}}},
                         {"Data", to_base64(as_bytes(dump(mounts)))}};
    if (const auto made = agent.ask("POST", "/configs/create", dump(config)); !made)
      return fail(made.error());
  }
  return {};
}

}  // namespace kith
