#pragma once

#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

// `kith volume`. Each returns the exit status.

int list_volumes(const AgentClient& agent, bool orphans, Format format);
/// Prints every copy of each as JSON.
int inspect_volumes(const AgentClient& agent, const std::vector<std::string>& names);
/// `node`: empty if there is only one copy.
int remove_volumes(const AgentClient& agent, const std::vector<std::string>& names,
                   const std::string& node, bool force);
int verify_volumes(const AgentClient& agent, const std::vector<std::string>& names);
int export_volume(const AgentClient& agent, const std::string& given);
int import_volume(const AgentClient& agent, const std::string& given);
int repair_volume(const AgentClient& agent, const std::string& given);

}  // namespace kith
