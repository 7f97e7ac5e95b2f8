#include "api/health/manager_socket.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/json.h"
#include "placement/constraint.h"
#include "state/cluster_socket.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

bool asks_for_manager(const std::string& expression) {
  const auto constraint = parse_constraint(expression);
  if (!constraint || constraint->key != Constraint::Key::kRole) return false;
  return constraint->equal ==
         (constraint->value.starts_with('m') || constraint->value.starts_with('M'));
}

}  // namespace

std::string manager_socket_warning(const ServiceDoc& service, const Cluster& cluster) {
  const ServiceSpec& spec = service.spec;
  const auto mount = std::ranges::find_if(spec.mounts, [](const MountSpec& one) {
    return one.type == "bind" && is_engine_socket(one.source);
  });
  if (mount == spec.mounts.end() || mount->source == cluster.api_socket()) return {};
  const auto manager = std::ranges::find_if(spec.constraints, asks_for_manager);
  // Portainer's agents run everywhere, and find the managers among themselves.
  const bool portainer = is_global(spec) && spec.image.find("portainer/agent") != std::string::npos;
  if ((manager == spec.constraints.end() && !portainer) || wants_cluster_socket(service.spec_json))
    return {};
  std::string text = "service " + spec.name + " mounts " + mount->source +
                     ", which is not a swarm manager and lists no services or nodes. For the "
                     "cluster's API, which gives root on every host, mount " +
                     cluster.api_socket() + ":" + mount->target + " instead";
  if (manager != spec.constraints.end())
    text += ". If it needs only its own host's containers, remove its constraint " + *manager +
            ", or use a node label for it";
  return text;
}

std::string with_manager_socket(const std::string& spec_json, const Cluster& cluster) {
  if (spec_json.find("docker.sock") == std::string::npos || wants_cluster_socket(spec_json))
    return spec_json;
  auto spec = parse_service_spec(spec_json);
  if (!spec || spec->constraints.empty()) return spec_json;
  std::set<NodeRole> roles;
  for (const NodeEntry& node : cluster.nodes())
    if (node.view.engine.present && !first_unmet(spec->constraints, node.view))
      roles.insert(node.view.role);
  if (roles != std::set{NodeRole::kManager}) return spec_json;
  for (MountSpec& mount : spec->mounts)
    if (mount.type == "bind" && is_engine_socket(mount.source)) {
      mount.source = cluster.api_socket();
      spec->labels.emplace(kManagerSocketLabel, mount.target);
    }
  return with_kept_socket(spec_json, *spec);
}

std::string with_kept_socket(const std::string& spec_json, const ServiceSpec& before) {
  const auto label = before.labels.find(kManagerSocketLabel);
  if (label == before.labels.end()) return spec_json;
  const auto kept = std::ranges::find(before.mounts, label->second, &MountSpec::target);
  Json spec = Json::parse(spec_json, nullptr, false);
  for (Json& mount : spec["TaskTemplate"]["ContainerSpec"]["Mounts"]) {
    if (kept == before.mounts.end() || text_of(member(mount, "Target")) != kept->target ||
        !is_engine_socket(text_of(member(mount, "Source"))))
      continue;
    mount["Source"] = kept->source;
    spec["Labels"][kManagerSocketLabel] = kept->target;
    return dump(spec);
  }
  return spec_json;
}

std::vector<std::string> spec_warnings(const std::string& spec_json, const Cluster& cluster) {
  if (spec_json.find("docker.sock") == std::string::npos) return {};
  auto spec = parse_service_spec(spec_json);
  if (!spec) return {};
  ServiceDoc service;
  service.spec = std::move(*spec);
  service.spec_json = spec_json;
  std::string warning = manager_socket_warning(service, cluster);
  if (warning.empty()) return {};
  return {std::move(warning)};
}

}  // namespace kith
