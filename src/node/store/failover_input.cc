#include "node/store/failover_input.h"

#include "node/store/storage_view.h"
#include "node/store/work.h"
#include "overlay/plan/floating.h"

namespace kith {

FailoverInput failover_input(const Context& ctx) {
  const Work& work = ctx.work;
  const Catalog& catalog = ctx.catalog;
  FailoverInput out{work.view(), work.ring(), work.assignment(),
                    storage_view(catalog, work.nodes()), work.storage()};
  for (const auto& [name, service] : catalog.services())
    for (const Ipv4 address : service->spec.floating)
      for (const NodeView& node : work.nodes())
        if (const NodeInfo* info = catalog.info(node.id);
            info != nullptr && link_for(info->addresses, address) != nullptr)
          out.floating[address].insert(node.id);
  return out;
}

}  // namespace kith
