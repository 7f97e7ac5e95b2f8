#pragma once

#include <list>
#include <memory>

#include "cluster/host_calls.h"
#include "probes/survey.h"
#include "projects/hosts/unit_follower.h"
#include "protected_host/rehearsal_request.h"

namespace kith {

/// Writes the documents of units: for `kith protect`, and as their projects change.
class UnitEditor {
 public:
  using Found = std::function<void(Result<UnitCandidates>)>;
  using Look = std::function<void(const HostUnit&, Found)>;
  /// Gives the JSON of a RehearsalRequest for those projects.
  using Describe = std::function<void(const HostUnit&, const std::set<std::string>& projects,
                                      const Cluster::Created&)>;

  /// `again`: asks for another `follow`.
  UnitEditor(Loop& loop, Cluster& cluster, std::string data_dir, Look look, Describe describe,
             std::function<void()> again);

  /// Gives the plan as JSON, and carries it out unless it is a dry run or has a refusal.
  /// It plans again, `tries` times in all, if the unit changes while it plans.
  void protect(const UnitRequest& request, const Cluster::Created& done, int tries = 10);
  /// This host serves the unit under that task, and has found these projects.
  void follow(const HostUnit& unit, const UnitCandidates& found, const std::string& task,
              WallTime since);

 private:
  using Surveyed = std::function<void(const SurveyOutcome&)>;
  using Rehearsed = std::map<NodeId, Result<protected_host::Verdicts>>;

  void survey(const StorageQuestion& question, Surveyed then);
  /// Hosts that are down are not asked, and get no entry.
  void rehearse(const HostUnit& unit, const std::set<std::string>& projects,
                std::vector<NodeId> hosts, std::function<void(Rehearsed)> then);
  /// Both at once. A standby that fails to rehearse counts as silent.
  void inquire(const HostUnit& unit, const UnitCandidates& added, std::vector<NodeId> standbys,
               const StorageQuestion& question, Surveyed then);
  void rehearse_behind(const HostUnit& unit, const UnitCandidates& found,
                       const std::vector<NodeId>& standbys);
  [[nodiscard]] Status make_folders(const HostUnit& before, const HostUnit& next) const;
  void store(const HostUnit& before, const UnitDecision& decision, const Cluster::Done& done);
  void update(const HostUnit& before, HostUnit next, const Protection* setting,
              const Cluster::Done& done);

  Loop& loop_;
  Cluster& cluster_;
  std::string data_dir_;
  Look look_;
  Describe describe_;
  Timer again_;
  Timer rehearse_again_;
  std::map<std::string, Instant> rehearse_at_;  ///< by unit
  std::list<HttpCall> calls_;
  std::list<std::unique_ptr<Survey>> surveys_;
  std::set<std::string> busy_;  ///< units
  UnitFollower follower_;
  CallbackGuard guarded_;
};

}  // namespace kith
