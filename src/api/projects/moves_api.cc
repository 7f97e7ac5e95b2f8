#include "api/projects/moves_api.h"

#include <utility>

#include "api/lookup.h"
#include "api/projects/drill_driver.h"
#include "base/json.h"
#include "cluster/cluster_view.h"
#include "projects/drill_record.h"
#include "projects/places.h"

namespace kith {
namespace {

std::string moves_parameter(const ExchangePtr& exchange, std::string_view key) {
  const std::string* value = exchange->request().query_value(key);
  return value == nullptr ? "" : *value;
}

}  // namespace

MovesApi::MovesApi(Loop& loop, Cluster& cluster, Forward forward)
    : loop_(loop),
      cluster_(cluster),
      forward_(std::move(forward)),
      resume_(loop, [this] { resume_drills(); }) {
  resume_.start(kToResume);
}

void MovesApi::resume_drills() {
  std::erase_if(drills_, [](const auto& one) { return !one.second->active(); });
  for (const auto& [project, drill] : stored_drills(cluster_.data(DataKind::kConfig)))
    if (drill.home == cluster_.self() && drill.step != Drill::Step::kDone &&
        !drills_.contains(project) && drills_.size() < kMaxDrills)
      (drills_[project] = std::make_shared<DrillDriver>(loop_, cluster_, project))->resume(drill);
}

void MovesApi::drill(const ExchangePtr& exchange) {
  refresh_evidence(cluster_, [this, exchange] { begin_drill(exchange); }, {});
}

void MovesApi::begin_drill(const ExchangePtr& exchange) {
  const std::string project = moves_parameter(exchange, "name");
  if (project.empty()) return exchange->send_error(400, "name: say which project to drill");
  const auto reply = [this, exchange](const Answer<Drill>& drill) {
    if (!drill) return exchange->send_error(drill.error().status, drill.error().message);
    exchange->send_json(200, dump(drill_json(*drill, view_of(cluster_))));
  };
  // A restore can bring back a record with steps left.
  if (!resume_.active()) resume_drills();
  const auto stored = stored_drills(cluster_.data(DataKind::kConfig));
  const auto last = stored.find(project);
  if (last != stored.end() && drill_runs(last->second, view_of(cluster_)))
    return last->second.home == cluster_.self() ? reply(last->second)
                                                : forward_(exchange, last->second.home);
  if (const CopySet* set = drilled_set(cluster_, project);
      set != nullptr && set->phase == CopySet::Phase::kServing && set->primary != cluster_.self())
    return forward_(exchange, set->primary);
  if (drills_.contains(project) || drills_.size() >= kMaxDrills)
    return reply(refuse(409, "another drill is under way. Try again in a moment"));
  auto planned = plan_drill(cluster_, project);
  if (!planned) return reply(planned);
  planned->id = last == stored.end() ? 1 : last->second.id + 1;
  (drills_[project] = std::make_shared<DrillDriver>(loop_, cluster_, project))
      ->begin(std::move(*planned), reply);
}

void MovesApi::last_drill(const ExchangePtr& exchange) const {
  const auto stored = stored_drills(cluster_.data(DataKind::kConfig));
  const auto last = stored.find(moves_parameter(exchange, "name"));
  exchange->send_json(
      200, dump(last == stored.end() ? Json() : drill_json(last->second, view_of(cluster_))));
}

void MovesApi::places(const ExchangePtr& exchange) const {
  if (cluster_.storage() == nullptr) return exchange->send_error(404, "page not found");
  const std::vector<NodeEntry> nodes = cluster_.nodes();
  const std::string name = moves_parameter(exchange, "to");
  const auto to = find_node(nodes, name.empty() ? cluster_.self().docker_id() : name);
  if (!to) return exchange->send_error(to.error().status, to.error().message);
  const ClusterView view = view_of(cluster_);
  exchange->send_json(200, dump(places_json(project_named(view, moves_parameter(exchange, "name")),
                                            view, (*to)->view)));
}

}  // namespace kith
