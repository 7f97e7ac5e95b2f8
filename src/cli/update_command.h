#pragma once

// `kith update`: docs/guides/undo.md.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

struct UpdateChoice {
  bool all = false;
  bool yes = false;
  bool unattended = false;  ///< a schedule runs it
  std::optional<std::string> schedule;
  std::string timezone;
  std::string min_age;  ///< as typed
  uint32_t watch_s = 120;
  uint32_t timeout_s = 300;
};

/// Of the named projects, services and protected hosts, or of all. It changes nothing.
int check_updates(const AgentClient& agent, const std::vector<std::string>& names, Format format);
/// `kith history --updates`
int show_update_history(const AgentClient& agent, Format format);
int update_projects(const AgentClient& agent, const std::vector<std::string>& names,
                    const UpdateChoice& choice);

}  // namespace kith
