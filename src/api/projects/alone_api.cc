#include "api/projects/alone_api.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/copy_moves.h"
#include "failover/copy_sets.h"
#include "failover/input.h"
#include "failover/policy.h"
#include "failover/unit_moves.h"
#include "io/loop.h"
#include "state/copy_standing.h"

namespace kith {
namespace {

bool serves_project(const CopySet& set, const StorageView& view, const std::string& project) {
  return !set.since.empty() && std::ranges::any_of(view.services, [&](const auto& service) {
    const auto& labels = service.doc->spec.labels;
    const auto stack = labels.find("com.docker.stack.namespace");
    return stack != labels.end() && stack->second == project &&
           std::ranges::count(set.members, service.doc->name, &SlotKey::service) != 0;
  });
}

Json own_copy_json(const CopySet& set, const MoveOutlook& outlook, const CopierFacts& copier) {
  Json out = {
      {"slot", set.name()}, {"role", "none"}, {"age_ms", nullptr}, {"stays", outlook.stays}};
  if (set.items.empty()) return out;
  const Copy& copy = copier.copies.at(set.lead().front());
  const Now now = read_now();
  out["role"] = copy.role == CopyRole::kPrimary ? "primary" : "standby";
  std::optional<Duration> lag;
  for (const StorageItem& item : set.items)
    if (!std::ranges::binary_search(outlook.staying, item))
      lag = std::max(lag, own_copy_lag(copier, item, now));
  if (dated_lag(lag, now.wall) && copy.role != CopyRole::kPrimary)
    out["age_ms"] = std::chrono::ceil<std::chrono::milliseconds>(*lag).count();
  return out;
}

/// What this host's copy lacks of content that the owner has replaced on the primary.
Json replacement_json(const CopySet& set, const StorageView& view, const NodeId& self) {
  const auto primary = std::ranges::find(view.hosts, set.primary, &StorageView::Host::id);
  const auto own = std::ranges::find(view.hosts, self, &StorageView::Host::id);
  if (primary == view.hosts.end() || own == view.hosts.end()) return {{"replaced", ""}};
  const StorageItem* item = replaced_since(*primary, *own, set.items);
  return {{"replaced", item == nullptr ? "" : item->text()},
          {"half_copied", half_copied(*primary, *own, set.items)}};
}

}  // namespace

void preview_alone_start(Cluster& cluster, const ExchangePtr& exchange) {
  const std::string* project = exchange->request().query_value("name");
  if (project == nullptr) return exchange->send_error(400, "name: say which project to start");
  if (cluster.storage() == nullptr) return exchange->send_error(404, "page not found");
  const FailoverInput input = cluster.storage()->placement();
  const CopierFacts& copier = cluster.storage()->copies().copier();
  Json unreachable = Json::array();
  for (const NodeView& node : input.view.nodes)
    if (!is_reachable(node)) unreachable.push_back(node.name);
  Json copies = Json::array();
  for (const CopySet& set : input.plan.copy_sets) {
    if (!serves_project(set, input.storage, *project) || !may_need_alone_start(input.storage, set))
      continue;
    if (const auto own = cluster.storage()->copies().records().find(cluster.self());
        !set.items.empty() && own != cluster.storage()->copies().records().end() &&
        own->second->find(set.lead().front()) != nullptr &&
        !copier.copies.contains(set.lead().front()))
      return exchange->send_json(200, dump({{"ready", false}}));
    if (const auto start = plan_alone_start(input.storage, input.plan, set.slot(), cluster.self());
        !start)
      return exchange->send_error(409, start.error().message);
    copies.push_back(own_copy_json(
        set, move_outlook(input.storage, set, cluster.self(), TransferDoc::Mode::kPromote),
        copier));
    copies.back().update(replacement_json(set, input.storage, cluster.self()));
  }
  exchange->send_json(200, dump({{"ready", true},
                                 {"unreachable", std::move(unreachable)},
                                 {"copies", std::move(copies)}}));
}

void start_alone(Cluster& cluster, const ExchangePtr& exchange) {
  const std::string* slot = exchange->request().query_value("slot");
  if (slot == nullptr) return exchange->send_error(400, "slot: say which copy to start");
  if (cluster.storage() == nullptr) return exchange->send_error(404, "page not found");
  ClusterCopies& copies = cluster.storage()->copies();
  const auto set = std::ranges::find(copies.plan().copy_sets, *slot, &CopySet::name);
  if (set == copies.plan().copy_sets.end())
    return exchange->send_error(404, *slot + " has no standby copies");
  copies.start_alone(set->slot(), [exchange](const Status& done) {
    done ? exchange->send_json(200, "{}") : exchange->send_error(409, done.error().message);
  });
}

}  // namespace kith
