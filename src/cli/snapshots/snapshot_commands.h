#pragma once

#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

/// What is empty stays as it is.
struct SnapshotSetup {
  std::string env_file = {};  ///< or a recovery file
  std::string ssh_key = {};
  std::string known_hosts = {};
  std::string image = {};
  std::string at = {};
  std::string timezone = {};
  std::string keep = {};
  bool force = false;     ///< although some hosts cannot open the repository
  bool existing = false;  ///< a missing repository is an error
  // A list of one empty text clears it.
  std::vector<std::string> exclude = {};
  std::vector<std::string> options = {};
  std::string limit_upload = {};
  std::string recovery_file = {};  ///< to write
  bool second = false;
};
/// Without any option, it shows the setting.
int set_up_snapshots(const AgentClient& agent, const SnapshotSetup& setup);
// These two concern both repositories, unless `second`.
/// `word`: pause, resume or off.
int switch_snapshots(const AgentClient& agent, const std::string& word, bool second);
/// None: of every project.
int create_snapshots(const AgentClient& agent, std::vector<std::string> projects, bool second);
/// `all`: also those that are incomplete.
int show_snapshots(const AgentClient& agent, const std::string& project, bool all, bool second,
                   Format format);

struct TakenSnapshot {
  std::string id;
  bool failing = false;  ///< a project in it was
};
/// Waits for a good snapshot, and prints its progress and result. `kind`: `manual` or `deploy`.
[[nodiscard]] Result<TakenSnapshot> take_snapshot(const AgentClient& agent,
                                                  const std::string& project,
                                                  const std::string& kind, bool second = false);

}  // namespace kith
