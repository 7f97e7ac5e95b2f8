#include "node/store/failover_input.h"

#include <algorithm>

#include "base/listed.h"
#include "engine/plan.h"
#include "node/controller.h"
#include "node/store/replica.h"
#include "node/store/storage_view.h"
#include "node/store/work.h"
#include "overlay/plan/address_plan.h"
#include "state/ingress.h"

namespace kith {

std::vector<GoneObject> gone_objects(const ServiceSpec& spec, const Catalog& catalog) {
  // What this agent cannot read is not gone, and has a warning of its own.
  const auto unreadable = catalog.unreadable().lower_bound(network_key({}));
  const bool networks_known =
      unreadable == catalog.unreadable().end() || !unreadable->first.starts_with(network_key({}));
  std::vector<GoneObject> out;
  for (const DataRef& ref : spec.data) {
    const std::string key = data_key(ref.kind, ref.name);
    const auto found = catalog.data().find(key);
    const bool named = found != catalog.data().end();
    if (!catalog.unreadable().contains(key) &&
        (!named || (!ref.id.empty() && found->second->id != ref.id)))
      out.push_back({std::string(to_string(ref.kind)), ref.name, named});
  }
  for (const NetworkRef& ref : spec.networks)
    if (networks_known && is_docker_id(ref.target) && ref.target != kIngressId &&
        !network_by_id(catalog.networks(), ref.target))
      out.push_back({"network", ref.target, false});
  return out;
}

std::optional<DataDoc> overwritten_data(const DataRef& ref, const Context& ctx) {
  const std::string key = data_key(ref.kind, ref.name);
  if (const auto current = ctx.catalog.data().find(key);
      current != ctx.catalog.data().end() && current->second->id == ref.id)
    return std::nullopt;
  for (const Conflict* conflict : ctx.store.docs().conflicts())
    if (conflict->lost.key == key && conflict->reason == ConflictReason::kConcurrentEdit)
      if (auto doc = data_from_json(ref.kind, conflict->lost.body); doc && doc->id == ref.id)
        return std::move(*doc);
  return std::nullopt;
}

std::map<std::string, Reason> named_objects_gone(const Context& ctx) {
  std::map<std::string, Reason> out;
  for (const auto& [name, doc] : ctx.catalog.services()) {
    std::set<std::string> gone;
    for (const GoneObject& one : gone_objects(doc->spec, ctx.catalog)) {
      const auto is_kept = [&](const DataRef& ref) {
        return to_string(ref.kind) == one.kind && ref.name == one.name &&
               overwritten_data(ref, ctx);
      };
      if (std::ranges::none_of(doc->spec.data, is_kept))
        gone.insert("its " + one.kind + " " + one.name +
                    (one.replaced ? " was replaced by another of that name" : " is gone"));
    }
    if (!gone.empty())
      out[name] = {
          ReasonCode::kNamedObjectGone, {name, 1, {}}, {}, {listed({gone.begin(), gone.end()})}};
  }
  return out;
}

FailoverInput failover_input(const Context& ctx) {
  const Work& work = ctx.work;
  FailoverInput input =
      failover_input(ctx, {work.view(), work.ring(), work.assignment(),
                           storage_view(ctx.catalog, work.nodes()), work.storage()});
  input.unstartable = named_objects_gone(ctx);
  return input;
}

FailoverInput failover_input(const Context& ctx, FailoverInput placement) {
  for (const ServiceDoc& service : placement.view.services)
    for (const Ipv4 address : service.spec.floating) {
      FailoverInput::Entrance& entrance = placement.entrances.emplace_back();
      entrance.lost = {
          ReasonCode::kFloatingAddressLost, {service.name, 1, {}}, {}, {address.text()}};
      for (const NodeView& node : placement.view.nodes)
        if (const NodeInfo* info = ctx.catalog.info(node.id);
            info != nullptr && link_for(info->addresses, address) != nullptr)
          entrance.hosts.insert(node.id);
    }
  for (const auto& [node, tasks] : ctx.catalog.tasks())
    for (const auto& [id, task] : tasks)
      if (task.record->exclusive_volumes && present(*task.record) && !ctx.work.hidden(node))
        placement.anonymous_paths[task.record->slot] = task.record->anonymous_paths;
  for (const auto& controller : ctx.controllers) controller->describe_failover(placement);
  return placement;
}

}  // namespace kith
