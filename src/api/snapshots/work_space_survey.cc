#include "api/snapshots/work_space_survey.h"

#include <array>

#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"

namespace kith {
namespace {

constexpr std::array<const char*, 5> kWorkSpaceKinds = {"checkpoint", "restore", "rounds", "other",
                                                        "points"};
constexpr Duration kWorkSpacePatience = std::chrono::seconds(15);

Json work_space_json(const std::vector<WorkSpace>& uses) {
  Json out = Json::array();
  for (const WorkSpace& one : uses)
    out.push_back({{"kind", kWorkSpaceKinds.at(static_cast<size_t>(one.kind))},
                   {"name", one.name},
                   {"bytes", one.bytes},
                   {"bytes_partial", one.partial}});
  return out;
}

Result<Json> uses_in(const Result<HttpResponse>& answer) {
  const auto body = body_or_error(answer);
  if (!body) return fail(body.error().message);
  const Json json = parse_json(*body).value_or(Json());
  if (const Json* why = member(json, "unchecked");
      why != nullptr && why->is_array() && !why->empty())
    return fail(text_of(member(why->front(), "why")));
  const Json* uses = member(json, "uses");
  return uses != nullptr && uses->is_array() ? Result<Json>(*uses)
                                             : fail("its answer is unreadable");
}

}  // namespace

WorkSpaceSurvey::WorkSpaceSurvey(Loop& loop, Cluster& cluster, bool here, bool others, Done done)
    : done_(std::move(done)) {
  std::string own;
  for (const NodeEntry& node : docker_hosts(cluster)) {
    if (node.self) own = node.view.name;
    if (node.self || !others) continue;
    ++awaited_;
    calls_.push_back(
        client_of_host(loop, cluster, node.view.id)
            .request(json_request("GET", "/kith/v1/snapshots/work-space?local=1"),
                     {.timeout = kWorkSpacePatience},
                     [this, name = node.view.name](const Result<HttpResponse>& answer) {
                       add(name, uses_in(answer));
                     }));
  }
  // Asking would start a copier on a host that has never needed one.
  if (own.empty() || cluster.storage() == nullptr ||
      (!here && !cluster.storage()->copies().copier().up)) {
    loop.post(guard_([this] { add({}, Json::array()); }));
    return;
  }
  cluster.storage()->copies().measure_work_space(
      guard_([this, own](const Result<std::vector<WorkSpace>>& uses) {
        add(own, uses ? Result<Json>(work_space_json(*uses)) : fail(uses.error()));
      }));
}

void WorkSpaceSurvey::add(const std::string& node, const Result<Json>& uses) {
  if (!uses) unchecked_.push_back({{"node", node}, {"why", uses.error().message}});
  for (Json one : uses.value_or(Json::array())) {
    if (!one.is_object()) continue;
    one["node"] = node;
    uses_.push_back(std::move(one));
  }
  if (--awaited_ == 0) Done{done_}(dump({{"uses", uses_}, {"unchecked", unchecked_}}));
}

}  // namespace kith
