#pragma once

#include <string>
#include <vector>

#include "failover/forecast.h"
#include "placement/explain.h"

namespace kith {

/// Placement after the loss of a host, and what it means for each task that ran there.
class Aftermath {
 public:
  /// `view` and `plan` are those without the host. All must outlive it.
  Aftermath(const FailoverInput& before, const PlacementView& view, const StoragePlan& plan);

  /// Completes a fate that has its slot and `from`.
  void judge(const ServiceDoc& doc, TaskFate& fate);

  /// The same for a task that stops for the more important service `rival`.
  void judge_displaced(const ServiceDoc& doc, const std::string& rival, TaskFate& fate);

 private:
  /// Why nothing would start it on `fate.to`.
  [[nodiscard]] Reason stays_down(const ServiceDoc& doc, const TaskFate& fate);
  [[nodiscard]] bool waits_for_anonymous_volumes(const ServiceDoc& doc, const TaskFate& fate) const;
  /// Which of its data would not be there.
  [[nodiscard]] Reason data_lost(const ServiceDoc& doc, const TaskFate& fate) const;
  [[nodiscard]] Reason doubt(const ServiceDoc& doc, const TaskFate& fate) const;
  /// Its local volumes and folders that have no standby, for people.
  [[nodiscard]] std::vector<std::string> uncopied(const TaskFate& fate) const;
  /// Null unless the slot has standby copies.
  [[nodiscard]] const CopySet* copies_of(const SlotKey& slot) const;
  [[nodiscard]] Reason reason(ReasonCode code, const TaskFate& fate, const NodeId& host,
                              std::vector<std::string> details = {}) const;

  const FailoverInput& before_;
  const PlacementView& view_;
  const StoragePlan& plan_;
  Assignment assignment_;
  SlotExplainer explainer_;
};

}  // namespace kith
