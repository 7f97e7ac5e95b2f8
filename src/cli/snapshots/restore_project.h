#pragma once

#include <set>
#include <string>

#include "base/json.h"
#include "cli/client.h"
#include "projects/operations/operation.h"

namespace kith {

/// How the command reaches the agents.
struct RestoreClient {
  const AgentClient& agent;
  Duration patience;
  std::string reader = {};           ///< the ID of a host that can run restic
  bool quiet = false;                ///< it prints no progress
  std::string member = {};           ///< the one project of a unit that is meant
  std::set<std::string> units = {};  ///< the protected hosts that have snapshots or restores
  std::string within = {};           ///< as in Operation

  /// What the user has named.
  [[nodiscard]] Subject subject(const std::string& project) const {
    return Subject::of_project(member.empty() ? project : member,
                               member.empty() && units.contains(project));
  }
  /// Repeats a step of snapshots/restic/restore_steps.h until it is done. `host` empty: this one.
  [[nodiscard]] Result<Json> step(const std::string& name, const std::string& host,
                                  const RestoreRecord& record, const std::string& query = {},
                                  const std::string& registry_auth = {}) const;
};

/// `snapshot 1a2b3c4d of 2026-11-24T01:22:19.000Z`
[[nodiscard]] std::string source_with_time(const RestoreRecord& record, const std::string& taken);
/// Prints what would change, and changes nothing. `latest`: the cluster's record of the project.
/// `taken`: the snapshot's time.
[[nodiscard]] Result<Operation> plan_restore_of(const RestoreClient& client, RestoreRecord latest,
                                                const RestoreRecord& wanted,
                                                const std::string& taken);
/// Pulls the private ones among the snapshot's images to this host, with the user's logins.
void pull_private_images(const RestoreClient& client, const RestoreRecord& record);
/// Prints how it has ended, and what is left to do. False unless the project is restored.
[[nodiscard]] bool report_restore(const RestoreClient& client, const Operation& ended);
/// Ends the restore whatever it has done. Only a project whose data is as it was is started.
[[nodiscard]] Status abandon_restore(const RestoreClient& client, const std::string& project);

}  // namespace kith
