#include "node/namespaces/namespace_controller.h"

#include <algorithm>
#include <set>
#include <vector>

#include "node/store/work.h"
#include "state/run_options.h"

namespace kith {

std::span<const std::string> NamespaceController::partners_of(const std::string& service) const {
  const auto needs = ctx_.catalog.storage_needs().find(service);
  if (needs == ctx_.catalog.storage_needs().end()) return {};
  return needs->second->partners;
}

Result<bool> NamespaceController::prepare_start(StartTask& start) {
  if (start.spec_json.find("\"service:") == std::string::npos) return true;
  // From the task's own spec, which may be the one before an update.
  const auto spec = parse_service_spec(start.spec_json);
  const auto options =
      parse_run_options(spec ? spec->labels : std::map<std::string, std::string>{});
  if (!options) return true;
  for (const std::string* partner : {&options->network_of, &options->pid_of, &options->ipc_of}) {
    if (partner->empty()) continue;
    const TaskRecord* owner = running_task(ctx_.catalog, *partner, ctx_.self());
    if (owner == nullptr)
      return fail(ErrorCode::kUnavailable, "service " + *partner + " does not run on this host");
    start.partners[*partner] = owner->container_id;
  }
  if (!start.partners.empty()) joined_[start.task_id] = start.partners;
  return true;
}

bool NamespaceController::outlived(const TaskRecord& task, const std::string& partner) const {
  if (!ctx_.life.synced || ctx_.catalog.unreadable().contains(service_key(partner))) return false;
  const auto joined = joined_.find(task.id);
  if (joined != joined_.end() && !joined->second.contains(partner)) return false;
  bool there = false;
  tasks_.each_task([&](const TaskRecord& owner) {
    if (owner.slot.service != partner || owner.state != TaskState::kRunning) return;
    // After a restart of the agent, only the order of their starts tells.
    there = there || (joined == joined_.end() ? owner.since <= task.since
                                              : owner.container_id == joined->second.at(partner));
  });
  return !there;
}

void NamespaceController::reconcile(Now now) {
  if (ctx_.catalog.storage_needs().empty() && joined_.empty()) return;
  std::set<std::string> ids;
  std::vector<std::string> stale;
  tasks_.each_task([&](const TaskRecord& task) {
    ids.insert(task.id);
    const auto lost = [&](const std::string& partner) { return outlived(task, partner); };
    if (task.state == TaskState::kRunning &&
        std::ranges::any_of(partners_of(task.slot.service), lost))
      stale.push_back(task.id);
  });
  std::erase_if(joined_, [&](const auto& one) { return !ids.contains(one.first); });
  if (!stale.empty())
    tasks_.replace(stale, "the container whose namespace it shares has stopped", now);
}

std::string NamespaceController::explain(const ServiceDoc& service, bool waits) const {
  if (!waits || partners_of(service.name).empty()) return {};
  const std::string& partner = partners_of(service.name).front();
  const bool known = ctx_.catalog.services().contains(partner);
  return "waits for service " + partner + (known ? " to run" : ", which does not exist") +
         ": it shares its namespace";
}

}  // namespace kith
