#pragma once

// What becomes of a unit: by `kith protect --all` or `--in-place`, and by its owner's Docker
// commands.

#include <memory>

#include "projects/hosts/unit_plan.h"

namespace kith {

constexpr const char* kThreeCopiesNeed =
    "--copies 3 needs three hosts with Docker. A witness keeps no copy. Add one with `kith invite`";

/// The flags of the command. What they leave out stays as it was.
struct UnitRequest {
  bool all = false;
  std::string project = {};  ///< without `all`
  std::string address = {};  ///< `none` removes it
  std::string standby = {};
  std::string failover = {};
  std::set<std::string> skip = {};
  std::set<std::string> exclude = {};  ///< absolute paths, and names of volumes
  std::set<std::string> include = {};  ///< what was skipped or excluded
  std::optional<bool> stay = {};
  bool dry_run = false;
  std::string return_after = {};  ///< a duration, such as `90s`
  std::string sync = {};          ///< `true`, `false` or `auto`; without `all`, only for `project`
  uint32_t copies = 0;            ///< 2 or 3, for the whole host
};
[[nodiscard]] std::string to_json(const UnitRequest& request);
[[nodiscard]] Result<UnitRequest> unit_request_from(const std::string& json);

struct UnitDecision {
  UnitPlan plan;
  Protection setting;
  std::vector<std::string> refusals = {};  ///< nothing is changed if there is one
  std::string json = {};                   ///< docs/reference/http-api.md
};

/// One request on its way: `begin`, `take`, `decide`.
class UnitProposal {
 public:
  [[nodiscard]] static Result<UnitProposal> begin(const UnitRequest& request,
                                                  const ClusterView& view);
  /// It has no project if the protection is new.
  [[nodiscard]] const HostUnit& before() const { return before_; }
  /// With the choices of the request.
  [[nodiscard]] const HostUnit& unit() const { return unit_; }
  /// `found`: this host's projects, as `unit` would cover them.
  [[nodiscard]] StorageQuestion take(const UnitCandidates& found, const ClusterView& view);
  [[nodiscard]] UnitDecision decide(const ClusterView& view, const SurveyOutcome& survey) const;
  /// The stored unit has changed since `begin`, so that a decision could not be stored.
  [[nodiscard]] bool is_outdated(const ClusterView& view) const;
  /// After `take`: what those hosts are to rehearse.
  [[nodiscard]] const UnitCandidates& added() const { return added_; }
  [[nodiscard]] std::vector<NodeId> possible_standbys(const ClusterView& view) const;

 private:
  [[nodiscard]] std::string json_of(const UnitDecision& decision, const ClusterView& view) const;

  UnitRequest request_;
  HostUnit before_;
  HostUnit unit_;
  UnitCandidates found_;
  UnitCandidates added_;
  std::vector<std::string> refusals_;
};

/// Whether this host may change what the unit copies now.
[[nodiscard]] bool may_follow_changes(const Project& host, const ClusterView& view);

struct UnitChanges {
  HostUnit next;         ///< with all that needs no question to the hosts
  UnitCandidates added;  ///< for `plan_unit`
};
/// `since`: when this host began to serve the unit.
[[nodiscard]] UnitChanges changes_of(const HostUnit& unit, const UnitCandidates& found,
                                     const Project& host, const ClusterView& view, WallTime since);

/// Completes an edit of the unit by the host that serves it, with what follows from the change of
/// its items and from the hosts' records.
[[nodiscard]] HostUnit settled_unit(const HostUnit& before, HostUnit next, const Project& host,
                                    const ClusterView& view);
/// Whether `settled_unit` will have more to do soon.
[[nodiscard]] inline bool is_settling(const HostUnit& unit) {
  return !unit.joining.empty() || !unit.taking.empty();
}

/// For `joining_items`.
[[nodiscard]] std::vector<StorageItem> items_on_standbys(const Project& host,
                                                         const ClusterView& view);

/// Both are units, and differ at most in what their hosts have found in Docker.
[[nodiscard]] bool have_same_choices(const ServiceSpec& one, const ServiceSpec& other);

/// The host with the newest data of a unit whose service is gone. None if no host has a copy.
[[nodiscard]] NodeId last_holder(const std::string& unit,
                                 const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& copies);

}  // namespace kith
