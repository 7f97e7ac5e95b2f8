#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cli/commands.h"

namespace kith {

/// A volume's name as it is, and a folder by its absolute path.
[[nodiscard]] std::string full_volume_name(const std::string& given);

/// Waits up to 3 s until the agent has heard that these copies are removed, so that the next
/// command does not list them. Each is a name with its host's name.
void await_unlisted(const AgentClient& agent,
                    const std::set<std::pair<std::string, std::string>>& removed);

// `kith volume`. Each returns the exit status.

int list_volumes(const AgentClient& agent, bool orphans, Format format);
/// Prints every copy of each as JSON.
int inspect_volumes(const AgentClient& agent, const std::vector<std::string>& names);
/// `node`: empty if there is only one copy.
int remove_volumes(const AgentClient& agent, const std::vector<std::string>& names,
                   const std::string& node, bool force);
/// `names`: the kept data to remove although it may exist nowhere else.
int prune_volumes(const AgentClient& agent, const std::vector<std::string>& names, bool dry_run,
                  bool yes);
/// `node`: the standby; empty: this host.
int set_volume_aside(const AgentClient& agent, const std::string& given, const std::string& node);
int verify_volumes(const AgentClient& agent, const std::vector<std::string>& names);
int export_volume(const AgentClient& agent, const std::string& given);
int import_volume(const AgentClient& agent, const std::string& given);
int repair_volume(const AgentClient& agent, const std::string& given);

}  // namespace kith
