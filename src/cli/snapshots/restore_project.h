#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/json.h"
#include "cli/client.h"
#include "snapshots/restore_record.h"

namespace kith {

/// How the command reaches the agents.
struct RestoreClient {
  const AgentClient& agent;
  Duration patience;
  std::string reader = {};  ///< the ID of a host that can run restic
  size_t data_hosts = 0;

  /// Repeats a step of api/restores/restore_api.h until it is done. `host` empty: this one.
  [[nodiscard]] Result<Json> step(const std::string& name, const std::string& host,
                                  const RestoreRecord& record, const std::string& query = {}) const;
};

/// Takes one project through the phases of its RestoreRecord. After `plan`, call the steps in their
/// order here. Each does nothing if an earlier command has done it.
class ProjectRestore {
 public:
  /// `latest`: the cluster's record of the project.
  ProjectRestore(const RestoreClient& client, RestoreRecord latest)
      : client_(client), record_(std::move(latest)) {}

  /// Prints what would change, and changes nothing.
  [[nodiscard]] Status plan(const RestoreRecord& wanted, const std::string& taken);

  [[nodiscard]] Status download();
  [[nodiscard]] Status replace();
  [[nodiscard]] Status define();
  [[nodiscard]] Status finish();

  /// After a step has failed: starts the project again if its data is as it was, and says what is
  /// left to do.
  void recover();
  /// Ends the restore whatever it has done. Only a project whose data is as it was is started.
  [[nodiscard]] Status abandon();

 private:
  using Phase = RestoreRecord::Phase;

  [[nodiscard]] Status enter(Phase phase);
  [[nodiscard]] std::set<std::string> hosts() const;
  [[nodiscard]] Status begin();
  [[nodiscard]] Status fetch() const;
  [[nodiscard]] Status stop();
  /// The services that the snapshot lacks, and whether each has anonymous volumes.
  [[nodiscard]] Result<std::map<std::string, bool>> added_services() const;
  [[nodiscard]] Status await_definitions() const;
  [[nodiscard]] Status await_standby() const;
  /// Deletes what is staged. True if no data was replaced.
  [[nodiscard]] bool cancel() const;
  [[nodiscard]] Status give_up(bool intact);

  const RestoreClient& client_;
  RestoreRecord record_;  ///< as the cluster has it
  RestoreRecord planned_;
  std::string promote_;
  std::vector<std::string> services_;  ///< of the snapshot
  std::vector<std::string> running_;   ///< those of them that were not stopped
  std::vector<std::string> removed_jobs_;
};

}  // namespace kith
