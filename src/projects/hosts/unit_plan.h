#pragma once

// Which of a host's projects are protected in place, and which stay behind. `kith protect --all`
// and the agent that follows the owner's changes both ask here.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "projects/hosts/unit_warnings.h"
#include "projects/project.h"
#include "projects/standby_check.h"
#include "projects/takeover_checks.h"
#include "state/in_place.h"

namespace kith {

/// Follows a path in UnitProject::trouble. The project's containers may run, but are not copied.
constexpr std::string_view kSilentPath = " does not answer. Check its disk or its server";

/// A project that this host's Docker has.
struct UnitCandidate {
  UnitProject summary = {};
  std::vector<ProjectMount> mounts = {};  ///< also its folder and devices
  std::set<std::string> networks = {};
  std::set<std::string> partners = {};      ///< names of containers
  std::vector<std::string> obstacles = {};  ///< whatever the standby
  /// Bytes that containers have written outside their mounts, if that is much. Only for a plan.
  std::map<std::string, int64_t> unmounted = {};
  std::set<Caveat> caveats = {};  ///< only for a plan
  WallTime created = {};          ///< its oldest container
  WallTime started = {};          ///< its last container that is meant to run
  bool lasts = false;             ///< it is Compose's, has a restart policy, or has run for a while
  /// Nothing new is known of it, as when its data is on another host. `summary` is the unit's.
  bool unseen = false;
  bool removed = false;                ///< its owner has removed its containers and its data
  std::set<StorageItem> deleted = {};  ///< items that it had, and that its owner has deleted
  /// The first process of each running container, by the container's ID.
  std::map<std::string, uint32_t> processes = {};
};
using UnitCandidates = std::map<std::string, UnitCandidate>;
/// In a plan's UnitCandidates: it has only the caveats of the containers that are not recorded.
constexpr const char* kNoProject = "";

/// They share a network, a folder or a container.
[[nodiscard]] bool are_linked(const UnitCandidate& a, const UnitCandidate& b);
/// Those that the unit covers or is to cover. A host that only stands in keeps its own projects: it
/// gives the time since which it has served as `guest_since`.
[[nodiscard]] UnitCandidates wanted_by(const HostUnit& unit, const UnitCandidates& all,
                                       std::optional<WallTime> guest_since);
/// Whether it would add to what the unit copies.
[[nodiscard]] bool adds_to(const HostUnit& unit, const std::string& name,
                           const UnitCandidate& candidate);

/// For this host and the possible standbys.
[[nodiscard]] StorageQuestion unit_question(const HostUnit& unit, const UnitCandidates& added);

struct UnitPlan {
  HostUnit unit;
  NodeId standby = {};                        ///< none: no host could be asked
  std::map<std::string, int64_t> bytes = {};  ///< to be copied, by project
  bool sd_card = false;
};
/// Whether this host is the one whose projects the unit has.
[[nodiscard]] bool is_home(const HostUnit& unit, const ClusterView& view);

/// Each of `added` ends up in `unit.projects` or in `unit.behind`. The standby is the one of
/// `standbys` that leaves the fewest behind. If none has answered, new items are unchecked.
[[nodiscard]] UnitPlan plan_unit(const HostUnit& unit, const UnitCandidates& added,
                                 const std::vector<NodeId>& standbys, const ClusterView& view,
                                 const SurveyOutcome& survey);

/// What would keep the project from starting on the standby. `publishers`: the running containers
/// there, by their ports, if known.
[[nodiscard]] Objections check_unit_project(const std::string& name, const UnitProject& project,
                                            const CheckedHost& standby,
                                            const std::map<UnitPort, std::string>& publishers = {});

/// HostUnit::joining of `next`. `on_standbys`: the items that all standbys have whole.
[[nodiscard]] std::set<StorageItem> joining_items(const HostUnit& before, const HostUnit& next,
                                                  const std::vector<StorageItem>& on_standbys);

/// The spec of the unit's service, without the labels of its setting.
[[nodiscard]] std::string unit_spec(const HostUnit& unit);
[[nodiscard]] std::string with_unit(const std::string& spec_json, const HostUnit& unit);

}  // namespace kith
