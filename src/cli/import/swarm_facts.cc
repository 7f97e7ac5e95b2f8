#include "cli/import/swarm_facts.h"

#include <algorithm>

#include "base/json.h"
#include "base/shell_word.h"
#include "cli/projects/adopted_volumes.h"

namespace kith::swarm {

std::string Facts::in_swarm(const std::string& words) const {
  return "`docker -H " + shell_word("unix://" + docker_socket) + " " + words + "`";
}

std::string Facts::in_kith(const std::string& words) const {
  return "`docker -H " + shell_word("unix://" + kith_socket) + " " + words + "`";
}

std::string Facts::network_name(const std::string& id) const {
  for (const Json& network : swarm.networks)
    if (text_at(network, "Id") == id) return object_name(network);
  return id;
}

std::vector<const Json*> Facts::copies_of(const std::string& source) const {
  std::vector<const Json*> out;
  for (const Json& row : volumes)
    if (text_at(row, "name") == source && text_at(row, "state") == "data" &&
        text_at(row, "role") != "standby")
      out.push_back(&row);
  return out;
}

std::string object_name(const Json& object) {
  return text_at(object.contains("Spec") ? object["Spec"] : object, "Name");
}

const Json* named(const Json& list, const std::string& name) {
  for (const Json& one : list)
    if (object_name(one) == name) return &one;
  return nullptr;
}

uint32_t count_at(const Json& object, std::initializer_list<const char*> path) {
  const Json& value = field(object, path);
  if (!value.is_number_integer() || value < 0) return 0;
  return static_cast<uint32_t>(std::min<uint64_t>(value.get<uint64_t>(), UINT32_MAX));
}

std::map<std::string, std::string> labels_in(const Json& labels) {
  std::map<std::string, std::string> out;
  for (const auto& label : labels.items()) out[label.key()] = text_of(&label.value());
  return out;
}

bool is_predefined(const Json& network) {
  return field(network, {"Labels", "com.docker.swarm.predefined"}) == "true";
}

const Json& networks_of(const Json& spec) {
  const Json& networks = field(spec, {"TaskTemplate", "Networks"});
  return networks.empty() ? field(spec, {"Networks"}) : networks;
}

std::string why_unreadable(const Json& secret) {
  if (!field(secret, {"Spec", "Driver"}).is_null()) return "a plugin keeps its value";
  if (!field(secret, {"Spec", "Templating"}).is_null())
    return "it is a template, and a task sees only the result";
  return {};
}

bool runs_tasks(const Json& host) {
  return host["state"] != "witness" && host["state"] != "full member" && host["state"] != "left";
}

std::string listed_name(const Json& container) {
  // A legacy link adds a name with a second slash.
  for (const Json& name : field(container, {"Names"}))
    if (const std::string path = text_of(&name); path.rfind('/') == 0) return path.substr(1);
  return text_at(container, "Id");
}

std::string label_at(const Json& container, const char* label) {
  return text_at(field(container, {"Labels"}), label);
}

std::map<std::string, std::string> anonymous_volumes_of(const Json& container) {
  std::map<std::string, std::string> out;
  for (const Json& mount : field(container, {"Mounts"}))
    if (const std::string name = text_at(mount, "Name"); is_anonymous_volume(name))
      out[text_at(mount, "Destination")] = name;
  return out;
}

Tasks swarm_tasks(const Facts& facts, const std::string& service) {
  Tasks out;
  for (const Json& task : facts.tasks)
    if (text_at(task, "ServiceID") == service) out.push_back(&task);
  // Go drops the trailing zeros of a time, so the `Z` must not be compared.
  std::ranges::sort(out, {}, [](const Json* task) {
    const std::string time = text_at(*task, "CreatedAt");
    return time.substr(0, time.find('Z'));
  });
  return out;
}

std::string state_of(const Json& task) {
  return text_at(field(task, {"Status"}), "State");
}

std::string task_container(const Json& task) {
  return text_at(field(task, {"Status", "ContainerStatus"}), "ContainerID");
}

bool is_live(const Json& task) {
  static const std::set<std::string> kLive = {"assigned", "accepted", "preparing",
                                              "ready",    "starting", "running"};
  return kLive.contains(state_of(task));
}

bool is_wanted(const Json& task) {
  const std::string desired = text_at(task, "DesiredState");
  return desired == "ready" || desired == "running" ||
         (desired == "complete" && state_of(task) != "complete");
}

}  // namespace kith::swarm
