#pragma once

// A host that is protected in place, as its owner knows it. The agent's answer to
// GET /kith/v1/hosts/projects is a list of these, which the command line and the dashboard show.
// The names of the fields are its JSON keys. Sentences are in the owner's words, and have their
// commands in backticks. No field has an environment value.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "report/sync_answer.h"

namespace kith {

struct ContainerPort {
  std::string protocol = "tcp";
  std::string address = {};  ///< of the host; empty: all
  uint16_t published = 0;
  uint16_t target = 0;
};

/// Only `name` and `failure` are known unless the answer was asked for with `containers=1`, and
/// Docker on the project's host has listed it.
struct ProtectedContainer {
  std::string name;
  std::string id = {};
  std::string service = {};  ///< of Compose
  std::string image = {};
  std::string state = {};   ///< Docker's: `running`, `exited`, `restarting`, `paused`, `created`
  std::string health = {};  ///< `healthy`, `unhealthy`, `starting`; empty without a health check
  std::string status = {};  ///< as in `docker ps`: `Up 3 hours (healthy)`
  std::vector<ContainerPort> ports = {};
  /// Only the labels that say where a proxy serves it: `traefik.http.routers.NAME.rule`, `.tls`,
  /// `.tls.certresolver` and `.entrypoints`, and `caddy` and `caddy_N`. Others can hold passwords.
  std::map<std::string, std::string> proxy_labels = {};
  std::string failure = {};  ///< follows its name: `has exited with status 1`; empty: no fault
};

/// One thing that is wrong, or not right yet.
struct HostFinding {
  std::string code;  ///< that of its objection in GET /kith/v1/projects
  std::string text;
  bool passing = false;  ///< it ends without the owner's help
};

struct ProtectedProject {
  std::string name;
  std::string folder = {};
  /// `up`, `degraded`, `starting`, `moving`, `stopped` or `down`. Of one that stays behind, it is
  /// `down` while its host has failed, and otherwise empty until Docker has listed its containers.
  /// It is also empty while this host is cut off from the one that may still run it.
  std::string state = {};
  /// `protected`, `manual`, `syncing`, `at_risk`, `stopped`, `down`; `off` if it stays behind.
  std::string protection = {};
  std::string fate = {};    ///< as in GET /kith/v1/projects; `left` if a failover has left it
  std::string host = {};    ///< that has its newest data
  std::string behind = {};  ///< why it stays behind; empty if it is protected
  std::optional<int64_t> lag_ms = {};
  /// While its copy has a backlog: the bytes and the time that are left, and the cause.
  std::string backlog = {};
  std::vector<HostFinding> findings = {};  ///< only its own
  std::vector<std::string> stopped = {};   ///< the containers that do not run
  std::vector<ProtectedContainer> containers = {};
  std::vector<std::string> sites = {};  ///< the host names that a proxy serves for it
  std::vector<std::string> data = {};   ///< the paths and the names of volumes that are copied
  std::optional<SyncAnswer> sync = {};
};

struct LastFailover {
  std::string from;
  std::string to;
  int64_t at_ms = 0;                    ///< when `from` was lost, since 1970
  std::optional<int64_t> lost_ms = {};  ///< the writes of this long before that may be missing
  bool current = false;                 ///< it is why the projects are where they are
  std::string loss = "unknown";         ///< WriteLoss::code
  bool no_commit = false;               ///< as in WriteLoss
};

struct ProtectedHost {
  std::string name;          ///< `host-nas`, for `-p` and for the routes of moves and drills
  std::string service = {};  ///< that stands for it in the other routes
  std::string home = {};
  std::string runs_on = {};  ///< the primary; if that is down, the projects do not run
  std::vector<std::string> standbys = {};
  std::string address = {};     ///< that follows the projects
  std::string state = {};       ///< `up`, `starting`, `moving`, `stopped` or `down`
  std::string protection = {};  ///< the worst of its projects'
  std::string failover = {};    ///< `majority`, `eager` or `manual`
  std::string lost_host = {};   ///< the failed host that `story` is about, if any
  /// What has happened, what was lost and what happens next. Empty while they run at home.
  std::string story = {};
  std::string outlook = {};             ///< what a failover would do now; empty if there is none
  std::vector<HostFinding> risks = {};  ///< that concern all projects
  std::optional<LastFailover> last_failover = {};
  std::optional<int64_t> returns_at_ms = {};    ///< once the return has a time; since 1970
  std::string operation = {};                   ///< the step of a drill, a move or a restore
  std::vector<std::string> excluded = {};       ///< paths and volumes that are not copied
  std::vector<ProtectedProject> projects = {};  ///< by name; those that stay behind are last

  [[nodiscard]] bool away() const { return !runs_on.empty() && runs_on != home; }
};

[[nodiscard]] Json to_json(const ProtectedHost& host);
[[nodiscard]] std::vector<ProtectedHost> protected_hosts_from(const Json& answer);

}  // namespace kith
