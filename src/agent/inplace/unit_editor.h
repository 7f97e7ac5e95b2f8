#pragma once

#include <list>
#include <memory>

#include "cluster/host_calls.h"
#include "cluster/survey.h"
#include "projects/unit_follower.h"

namespace kith {

/// Writes the documents of units: for `kith protect`, and as their projects change.
class UnitEditor {
 public:
  using Found = std::function<void(Result<UnitCandidates>)>;
  using Look = std::function<void(const HostUnit&, Found)>;

  /// `again`: asks for another `follow`.
  UnitEditor(Loop& loop, Cluster& cluster, std::string data_dir, Look look,
             std::function<void()> again);

  /// Gives the plan as JSON, and carries it out unless it is a dry run or has a refusal.
  void protect(const UnitRequest& request, const Cluster::Created& done);
  /// This host serves the unit under that task, and has found these projects.
  void follow(const HostUnit& unit, const UnitCandidates& found, const std::string& task,
              WallTime since);

 private:
  void survey(const StorageQuestion& question, std::function<void(const SurveyOutcome&)> then);
  [[nodiscard]] Status make_folders(const HostUnit& before, const HostUnit& next) const;
  void store(const HostUnit& before, const UnitDecision& decision, const Cluster::Done& done);
  void update(const HostUnit& before, HostUnit next, const Protection* setting,
              const Cluster::Done& done);

  Loop& loop_;
  Cluster& cluster_;
  std::string data_dir_;
  Look look_;
  Timer again_;
  std::list<std::unique_ptr<Survey>> surveys_;
  std::set<std::string> busy_;  ///< units
  UnitFollower follower_;
  CallbackGuard guarded_;
};

}  // namespace kith
