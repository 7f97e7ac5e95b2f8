#pragma once

#include <map>
#include <memory>
#include <vector>

#include "overlay/plan/overlay_view.h"

namespace kith {

/// A view whose records are changed one by one, in any order.
struct Seen : OverlayView {
  HostRecords::Tasks tasks;
  HostRecords::Containers containers;

  /// As an agent has it that sees them at `now`.
  const OverlayView& at(Instant now = {}) {
    std::map<NodeId, std::map<std::string, std::shared_ptr<const TaskRecord>>> tasks_on;
    std::map<NodeId, std::map<std::string, std::shared_ptr<const ContainerRecord>>> containers_on;
    for (const auto& one : tasks) tasks_on[one->node][one->id] = one;
    for (const auto& one : containers) containers_on[one->node][one->id] = one;
    RecordsByHost before = std::move(records);
    records.clear();
    for (const auto& [node, some] : tasks_on) containers_on[node];
    for (const auto& [node, some] : containers_on) {
      HostRecords of;
      for (const auto& [id, one] : tasks_on[node]) of.tasks.push_back(one);
      for (const auto& [id, one] : some) of.containers.push_back(one);
      records[node] =
          host_records(std::move(of.tasks), std::move(of.containers), before[node].get(), now);
    }
    return *this;
  }
};

}  // namespace kith
