#include "api/projects/project_json.h"

#include <algorithm>

#include "api/health/unattended.h"
#include "api/projects/hosts_api.h"
#include "api/validate/service_validate.h"
#include "base/json.h"
#include "cluster/cluster_storage.h"
#include "probes/cluster_view.h"
#include "projects/operations/drill_record.h"
#include "projects/operations/operation_report.h"
#include "projects/protection.h"

namespace kith {

namespace {

Json verdicts_json(Cluster& cluster, bool units, bool others) {
  const ClusterView view = cluster_view(cluster);
  const bool voters_ready = std::ranges::none_of(view.nodes, [](const NodeEntry& node) {
    return node.view.liveness == Liveness::kAlive && node.info && node.info->silent_voter;
  });
  const Unattended unattended = unattended_state(cluster, view.now.wall);
  const std::map<std::string, Project> projects = all_projects(view);
  std::map<std::string, std::string> progress = cluster.status().operations;
  Json out = Json::array();
  for (const ProjectStatus& status : project_statuses(view)) {
    const Project& project = projects.at(status.name);
    const Operation* operation = project.operation;
    Json common = {{"seen_from", view.node(view.self) == nullptr ? "" : view.name_of(view.self)},
                   {"drill", project.last_drill ? drill_json(*project.last_drill, view) : Json()},
                   {"voters_ready", voters_ready},
                   {"operation", operation == nullptr
                                     ? Json()
                                     : operation_json(*operation, view, progress[operation->id])}};
    common.update(unattended_project_json(unattended, status.name));
    if (project.unit == nullptr) {
      if (others) out.emplace_back(to_json(status)).update(common);
      continue;
    }
    if (units) {
      out.emplace_back(to_json(status)).update(common);
      out.back().update(unit_json(project, view));
    }
    if (!others) continue;
    for (const ProjectStatus& member : status.members) {
      out.emplace_back(to_json(member)).update(common);
      if (member.behind.empty()) continue;
      out.back().update(unattended_project_json(unattended, member.name));
      out.back().update({{"drill", nullptr}, {"operation", nullptr}});
    }
  }
  return out;
}

}  // namespace

Json projects_json(Cluster& cluster, bool with_units) {
  return verdicts_json(cluster, with_units, true);
}

Json host_verdicts_json(Cluster& cluster) {
  return verdicts_json(cluster, true, false);
}

Answer<ProtectionPlan> read_protection_plan(const std::string& body, Cluster& cluster) {
  const auto posted = parse_json(body);
  if (!posted) return refuse(400, posted.error().message);
  const auto setting = protection_from_json(text_of(member(*posted, "setting")));
  if (!setting) return refuse(400, setting.error().message);
  const Json* specs = member(*posted, "specs");
  if (specs == nullptr || !specs->is_array() || specs->empty())
    return refuse(400, "specs: must be a list of service specs, each as a string");
  std::map<std::string, int64_t> measured;
  if (const Json* sizes = member(*posted, "sizes"); sizes != nullptr && sizes->is_object())
    for (const auto& [item, bytes] : sizes->items())
      if (bytes.is_number_integer())
        measured[item] = std::clamp<int64_t>(bytes.get<int64_t>(), 0, int64_t{1} << 50);
  const ClusterView view = cluster_view(cluster);
  ProtectionPlan plan(text_of(member(*posted, "name")), *setting, std::move(measured), view);
  const Protection assumed = plan.assumed_setting();
  for (const Json& one : *specs) {
    const auto checked = check_new_service(text_of(&one), {});
    if (!checked) return tl::unexpected(checked.error());
    const auto json = with_protection(checked->json, &assumed, true);
    const Status added =
        json ? plan.add_service(*json, cluster.storage()->items_of({&*json, 1}), view)
             : fail(json.error());
    if (!added) return refuse(400, added.error().message);
  }
  return plan;
}

}  // namespace kith
