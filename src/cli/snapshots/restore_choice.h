#pragma once

// Which snapshot a command means.

#include <set>
#include <string>

#include "cli/snapshots/restore_project.h"

namespace kith {

/// What the commands that read snapshots ask the agent first.
class SnapshotCatalog {
 public:
  SnapshotCatalog(const AgentClient& agent, Duration patience, bool of_second)
      : client{agent, patience}, second(of_second) {}

  /// The name under which the project has its snapshots. `project` empty: that of this folder.
  [[nodiscard]] Result<std::string> name_project(const std::string& project);
  /// After `read_state`: the same, if it is the project of a unit's latest restore.
  [[nodiscard]] std::string name_by_restore(const std::string& project);
  /// After `read_snapshots`: the same, if a protected host had that project, and has it no longer.
  /// `id`: as for `choose`.
  [[nodiscard]] Result<std::string> name_by_snapshots(const std::string& project,
                                                      const std::string& id);
  [[nodiscard]] Status read_state();
  [[nodiscard]] Status read_snapshots();
  /// `id` empty or `latest`: the latest complete one. `with_gaps`: even if that lacks something.
  [[nodiscard]] Result<Json> choose(const std::string& project, std::string id,
                                    bool with_gaps) const;
  /// The same, but without an ID it is the latest in which the project was healthy. Warns if that
  /// is not the latest, or if there is none.
  [[nodiscard]] Result<Json> choose_good(const std::string& project, const std::string& id,
                                         bool with_gaps) const;
  /// From the answer to the step `read`: the items of the unit's other projects.
  [[nodiscard]] Result<std::set<std::string>> neighbours_in(const Json& read,
                                                            const std::string& snapshot) const;
  /// The answer of the step `locate`.
  [[nodiscard]] Result<Json> locate(const RestoreRecord& record, const std::string& path) const;

  /// ` Did you mean wiki?`, or nothing. It knows the projects of the cluster and of the snapshots.
  [[nodiscard]] std::string near_name(const std::string& project) const;

  RestoreClient client;
  bool second;     ///< it is about the second repository
  Json state;      ///< of GET /kith/v1/restores
  Json snapshots;  ///< oldest first

  /// `kith snapshot WORDS` for this repository, in backticks.
  [[nodiscard]] std::string suggest(const std::string& words) const;

 private:
  std::string typed_;             ///< the project, unless it is that of this folder
  std::string last_with_member_;  ///< the ID of the latest snapshot with a removed project
};

/// Whether the cluster has a second repository. It fails if the agent is older than that feature,
/// and would take `second=1` for the first one.
[[nodiscard]] Result<bool> has_second_repository(const AgentClient& agent);
/// Of an element of GET /kith/v1/snapshots.
[[nodiscard]] Subject snapshot_subject(const Json& snapshot);
/// Whether it lacks something of the project. `member` empty: of a stack.
[[nodiscard]] bool spoils_project(const Json& snapshot, const std::string& member);
/// With a new ID.
[[nodiscard]] RestoreRecord attempt_at(const Json& snapshot);
/// For the steps that take a path as the user has typed it.
[[nodiscard]] std::string path_query(const std::string& path);

}  // namespace kith
