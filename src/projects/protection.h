#pragma once

// Whether each stack is protected. `kith protect`, status, doctor and the dashboard all ask here.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "projects/project.h"
#include "projects/takeover_checks.h"
#include "state/protection.h"

namespace kith {

enum class ProjectState : uint8_t {
  kOff,        ///< it has no standby, and asks for none
  kProtected,  ///< it would fail over by itself, with all of its data
  kManual,     ///< it would after one command
  kSyncing,    ///< each objection ends by itself
  kAtRisk,
  kStopped,
  kDown,
};
/// `off`, `protected`, `manual`, `syncing`, `at_risk`, `stopped`, `down`
[[nodiscard]] std::string_view to_string(ProjectState state);

struct ProjectStatus {
  struct FirstCopy {
    int64_t read_bytes = 0;
    int64_t total_bytes = 0;
  };
  std::string name;
  std::vector<std::string> services = {};
  std::optional<Protection> setting = {};  ///< nothing: labels may protect it all the same
  ProjectState state = ProjectState::kOff;
  std::string failover = {};  ///< `majority`, `eager` or `manual`; empty without standbys
  std::string address = {};
  std::set<uint16_t> ports = {};  ///< published over TCP
  std::string slot = {};          ///< that stands for it in `kith move`
  std::string primary = {};
  std::vector<std::string> standbys = {};
  std::set<std::string> shares_with = {};  ///< stacks and services that fail over with it
  std::optional<Duration> lag = {};        ///< as in CopyStanding
  std::optional<FirstCopy> copying = {};   ///< known on its primary
  std::vector<Objection> objections = {};
  std::string other_host = {};  ///< any with Docker, for a project without a standby
  std::string away = {};        ///< a warning: it is not at its home
  bool stateless = false;       ///< it is not protected, and has no data that a standby could keep
  // Of protection in place.
  std::string unit = {};  ///< that it belongs to, or is
  std::set<std::string> containers = {};
  std::map<std::string, std::string> not_up = {};  ///< their Ailments, as words
  std::string behind = {};                         ///< why it does not follow its unit
  std::string fate = {};                           ///< empty unless its unit has fates
  std::string data_on = {};                        ///< the host with its newest data
  std::vector<ProjectStatus> members = {};         ///< of a unit
  Backlog backlog = {};  ///< of the standby that lacks the most; of a unit, the sum of its parts'
  /// Nothing while it does not run or its primary does not say, and for a unit as a whole.
  std::optional<SyncEntry> sync = {};

  /// Completes "The project ...".
  [[nodiscard]] std::string summary() const;
  [[nodiscard]] Subject subject() const { return Subject::of_project(name, name == unit); }
};

/// By name. It runs placement once for every host that is up.
[[nodiscard]] std::vector<ProjectStatus> project_statuses(const ClusterView& view);

[[nodiscard]] Json to_json(const ProjectStatus& project);
/// Null if there is none.
[[nodiscard]] Json backlog_json(const Backlog& backlog);
/// Whether `a` is the one to show of two standbys' backlogs.
[[nodiscard]] bool is_worse(const Backlog& a, const Backlog& b);

}  // namespace kith
