#pragma once

#include <string>
#include <vector>

#include "failover/storage.h"
#include "node/store/homes.h"
#include "placement/assign.h"
#include "report/entries.h"

namespace kith {

/// Placement as it would be with some services added or replaced. Nothing changes.
class StorageDraft {
 public:
  /// Without a survey, it goes by what the cluster remembers and by earlier reports.
  StorageDraft(const Catalog& catalog, const Work& work, std::vector<ServiceDoc> docs,
               const StorageSurvey& survey = {});

  [[nodiscard]] bool concerns(const std::string& service) const {
    return plan_.find(service) != nullptr;
  }
  /// Gives each pinned slot that lacks one a tentative home, if a host can run it.
  void choose_homes(const PlannedHomes* planned);
  /// Works the plan out again for the homes that were chosen.
  void replan();

  [[nodiscard]] const std::vector<ServiceDoc>& docs() const { return docs_; }
  [[nodiscard]] const StorageNeeds& needs(size_t doc) const { return needs_[doc]; }
  [[nodiscard]] const StoragePlan& plan() const { return plan_; }
  /// The input of that plan. It points into this draft.
  [[nodiscard]] StorageView storage() const;
  /// The input of `assign`, with the limits of the plan.
  [[nodiscard]] PlacementView view() const;

 private:
  [[nodiscard]] const std::vector<NodeId>& choices_of(const SlotKey& slot) const;
  [[nodiscard]] PlacementView view_for_choosing() const;

  const Catalog& catalog_;
  const Work& work_;
  std::vector<ServiceDoc> docs_;
  std::vector<StorageNeeds> needs_;                       ///< by doc
  std::vector<std::map<NodeId, StorageReport>> reports_;  ///< by doc, from the survey
  StoragePlan plan_;
};

}  // namespace kith
