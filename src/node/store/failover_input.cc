#include "node/store/failover_input.h"

#include "engine/plan.h"
#include "node/controller.h"
#include "node/store/storage_view.h"
#include "node/store/work.h"

namespace kith {

FailoverInput failover_input(const Context& ctx) {
  const Work& work = ctx.work;
  return failover_input(ctx, {work.view(), work.ring(), work.assignment(),
                              storage_view(ctx.catalog, work.nodes()), work.storage()});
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
