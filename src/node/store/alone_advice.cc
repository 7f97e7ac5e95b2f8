#include "node/store/alone_advice.h"

#include "failover/copy_sets.h"
#include "node/store/work.h"

namespace kith {

std::string alone_advice(const Context& ctx, const CopySet& set) {
  const auto service = ctx.catalog.services().find(set.slot().service);
  if (service == ctx.catalog.services().end() || set.since.empty()) return {};
  const auto& labels = service->second->spec.labels;
  const auto project = labels.find("com.docker.stack.namespace");
  std::string host;
  for (const NodeView& node : ctx.work.nodes()) {
    const auto doc = ctx.catalog.copies().find(node.id);
    const bool has_data =
        set.items.empty() ||
        (doc != ctx.catalog.copies().end() &&
         has_whole_copy({.id = node.id, .copies = doc->second.get()}, set.lead()));
    if (has_data && node.runs_tasks && !ctx.work.hidden(node.id) && !set.unfit.contains(node.id) &&
        (host.empty() || node.id == set.host))
      host = node.name;
  }
  if (host.empty() || project == labels.end()) return {};
  return ". If the unreachable hosts are off, run `kith start --alone -p " +
         set.subject().whole(project->second).name + "` on " + host;
}

}  // namespace kith
