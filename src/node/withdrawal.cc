#include "node/withdrawal.h"

#include "engine/reconcile.h"
#include "node/store/disk_queue.h"
#include "state/unit_service.h"

namespace kith {

bool Withdrawal::advance(Context& ctx, const Reconciler& reconciler, bool listed, Now now) {
  bool runs = false;
  for (const TaskRecord& task : reconciler.tasks()) {
    const bool starting = reconciler.starting(task.id);
    if (task.frozen || (!starting && task.state < TaskState::kStarting)) continue;
    runs = true;
    if (!stopped_.insert(task.id).second) continue;
    const auto service = ctx.catalog.services().find(task.slot.service);
    const ServiceSpec spec =
        service == ctx.catalog.services().end() ? ServiceSpec{} : service->second->spec;
    // StopTask cancels a start, and removes none of the containers that Docker runs in place.
    if (starting || is_unit(spec))
      ctx.out.commands.emplace_back(StopTask{task.id, spec.stop_grace});
    else
      ctx.out.commands.emplace_back(HaltTask{task.id, spec.stop_grace});
  }
  const bool stored = ctx.disk.flushed() || !ctx.disk.fault().empty();
  return now.mono - since_ >= (listed && !runs && stored ? kLinger : Duration(kMaxHandover));
}

}  // namespace kith
