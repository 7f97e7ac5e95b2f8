#include "state/cluster_socket.h"

#include "base/json.h"
#include "state/json_read.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr const char* kDefaultTarget = "/var/run/docker.sock";

/// Label keys are case-sensitive, unlike the fields that Value looks up.
bool has_label(const Value& labels) {
  if (!labels.present() || !labels.json()->is_object()) return false;
  const auto found = labels.json()->find(kClusterSocketLabel);
  return found != labels.json()->end() && *found == "cluster";
}

bool is_docker_socket(const Json& mount) {
  const std::string target = text_at(mount, "Target");
  return target == kDefaultTarget || target == "/run/docker.sock" ||
         (text_at(mount, "Type") == "bind" && text_at(mount, "Source").ends_with("/docker.sock"));
}

}  // namespace

bool wants_cluster_socket(std::string_view spec_json) {
  if (spec_json.find(kClusterSocketLabel) == std::string_view::npos) return false;
  const std::optional<Json> spec = parse_object(spec_json);
  if (!spec) return false;
  Fault ignored;
  const Value top(&*spec, "", ignored);
  return has_label(top["Labels"]) || has_label(top["TaskTemplate"]["ContainerSpec"]["Labels"]);
}

std::string with_cluster_socket(std::string_view spec_json, const std::string& path,
                                const std::string& incarnation) {
  std::optional<Json> spec = parse_object(spec_json);
  const Json::json_pointer container_at("/TaskTemplate/ContainerSpec");
  if (!spec || !spec->contains(container_at) || !spec->at(container_at).is_object())
    return std::string(spec_json);  // no container can be made of it
  Json& container = spec->at(container_at);
  // Read-only, so that root in the container cannot change the file's mode for the others.
  const auto mounted_on = [&](const std::string& target) {
    return Json{{"Type", "bind"}, {"Source", path}, {"Target", target}, {"ReadOnly", true}};
  };
  Json& mounts = container["Mounts"];
  if (!mounts.is_array()) mounts = Json::array();
  bool replaced = false;
  for (Json& mount : mounts) {
    if (!is_docker_socket(mount)) continue;
    mount = mounted_on(text_at(mount, "Target"));
    replaced = true;
  }
  if (!replaced) mounts.push_back(mounted_on(kDefaultTarget));
  if (!container["Labels"].is_object()) container["Labels"] = Json::object();
  container["Labels"][std::string(kMountedSocketLabel)] = incarnation;
  return dump_sorted(*spec);
}

}  // namespace kith
