#include "dashboard/causes.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "api/service_view.h"
#include "failover/policy.h"

namespace kith {
namespace {

class CauseFinder {
 public:
  explicit CauseFinder(const Symptoms& symptoms) : in_(symptoms) {}

  std::vector<Cause> run() {
    std::set<NodeId> left;
    for (const NodeEntry& node : in_.nodes) {
      const NodeView& view = node.view;
      if (is_reachable(view) && (!view.engine.present || view.engine.up)) continue;
      failed_[view.id] = add({.host = view.id});
      if (view.liveness == Liveness::kLeft) left.insert(view.id);
    }
    for (size_t i = 0; i < in_.health.size(); ++i)
      if (in_.health[i].problem != ServiceProblem::kNone) troubled_[in_.health[i].name].index = i;
    for (auto& [name, service] : troubled_) trace(service);
    add_warnings();
    std::erase_if(out_, [&](const Cause& one) {
      return left.contains(one.host) && one.services.empty() && one.details.empty();
    });
    return std::move(out_);
  }

 private:
  using Found = std::optional<size_t>;  ///< in `out_`
  struct Troubled {
    size_t index = 0;
    bool visited = false;  ///< labels can state a cycle of dependencies
    Found cause;
  };

  size_t add(Cause cause) {
    out_.push_back(std::move(cause));
    return out_.size() - 1;
  }

  [[nodiscard]] Found failed(const NodeId& host) const {
    const auto at = failed_.find(host);
    return at == failed_.end() ? Found() : at->second;
  }

  /// A reinstalled host is dead under its old identity, and well under the same name.
  [[nodiscard]] Found failed_named(const std::string& name) const {
    Found found;
    for (const NodeEntry& node : in_.nodes) {
      if (node.view.name != name) continue;
      found = failed(node.view.id);
      if (!found) break;
    }
    return found;
  }

  [[nodiscard]] Found host_behind(const Reason& reason) const {
    if (reason.code != ReasonCode::kTooFewCopies) return failed_named(reason.host);
    if (const CopySet* set = in_.plan.copy_set_of(reason.slot))
      for (const NodeId& candidate : set->candidates)
        if (const Found host = failed(candidate)) return host;
    return {};
  }

  /// The failed host that a slot waits for, or the last one that could run it.
  [[nodiscard]] Found host_behind(const ServiceDoc& doc) const {
    for (const TaskRecord& task : tasks_of(doc, in_.tasks)) {
      const SlotTarget* slot = in_.assignment.find(task.slot);
      if (slot == nullptr || task.service_id != doc.id) continue;
      NodeId host = slot->waiting == Waiting::kHomeAway ? slot->waits_for : slot->target;
      if (host.none() && task.state == TaskState::kRunning) host = task.node;
      if (const Found found = failed(host)) return found;
    }
    return {};
  }

  /// A service's wait is also a warning, and the members of a group share theirs.
  size_t add_reason(const Reason& reason, std::string text) {
    Found cause = host_behind(reason);
    if (!cause) {
      // What one host lacks is one cause, whichever slots need it.
      const bool of_item = !reason.host.empty() && !reason.item.name.empty();
      const auto [at, fresh] = coded_.try_emplace(
          {reason.code, reason.host, of_item ? reason.item.text() : reason.slot.text()});
      if (fresh) at->second = add({});
      cause = at->second;
    }
    if (said_.emplace(reason.slot, reason.text()).second) {
      out_[*cause].problems.push_back(reason);
      out_[*cause].details.push_back(std::move(text));
    }
    return *cause;
  }

  Found add_wait(const ServiceDoc& doc) {
    const ServiceStorage* storage = in_.plan.find(doc.name);
    if (storage == nullptr) return {};
    const Reason* wait = &storage->waits;
    for (const auto& [index, slot] : storage->slots)
      if (!wait->lasting()) wait = &slot.waits;
    if (!wait->lasting()) return {};
    return add_reason(*wait, doc.name + " " + wait->text());
  }

  /// The members of a copy set stop and start together, in a failover as in a move.
  Found of_copy_set(const ServiceDoc& doc) {
    const CopySet* set = in_.plan.copy_set_of({doc.name, 1, {}});
    if (set == nullptr) return {};
    if (const Found host = failed(set->owner())) return host;
    const auto [at, fresh] = sets_.try_emplace(set->slot());
    if (fresh) at->second = add({});
    return at->second;
  }

  Found lost_dependency(const ServiceDoc& doc) {
    for (const Dependency& dependency : doc.spec.dependencies)
      if (const auto other = troubled_.find(dependency.service);
          other != troubled_.end() && in_.health[other->second.index].running == 0)
        if (const Found found = trace(other->second)) return found;
    return {};
  }

  Found trace(Troubled& service) {
    if (std::exchange(service.visited, true)) return service.cause;
    const ServiceDoc& doc = in_.services[service.index].doc;
    const ServiceHealth& health = in_.health[service.index];
    const bool waits = health.problem == ServiceProblem::kWaiting;
    Found cause = waits ? add_wait(doc) : Found();
    if (!cause) {
      if (waits) cause = host_behind(doc);
      if (!cause) cause = lost_dependency(doc);
      if (!cause && waits) cause = of_copy_set(doc);
      if (!cause) cause = add({});
      out_[*cause].details.push_back(health.reason);
    }
    out_[*cause].services.push_back(doc.name);
    return service.cause = cause;
  }

  /// StatusReport::warn appends to both lists, so the problems are in the order of their warnings.
  void add_warnings() {
    auto problem = in_.status.problems.begin();
    for (const std::string& warning : in_.status.warnings)
      if (problem != in_.status.problems.end() && warning.ends_with(problem->text()))
        add_reason(*problem++, warning);
      else
        add({.details = {warning}});
  }

  const Symptoms& in_;
  std::vector<Cause> out_;
  std::map<NodeId, size_t> failed_;
  std::map<std::string, Troubled> troubled_;
  std::map<std::tuple<ReasonCode, std::string, std::string>, size_t> coded_;
  std::map<SlotKey, size_t> sets_;
  std::set<std::pair<SlotKey, std::string>> said_;
};

}  // namespace

std::vector<Cause> find_causes(const Symptoms& symptoms) {
  return CauseFinder(symptoms).run();
}

}  // namespace kith
