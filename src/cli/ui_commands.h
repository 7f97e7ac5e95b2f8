#pragma once

#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

struct UiOptions {
  std::string expires;  ///< such as `12h` or `30d`; empty: the agent's default
  std::string url;      ///< at which the browser reaches this agent; empty: `api.listen`
};

/// Prints the link on stdout, and how to use it on stderr.
int print_login_link(const AgentClient& agent, const UiOptions& options);
int list_logins(const AgentClient& agent, Format format);
int revoke_logins(const AgentClient& agent, const std::vector<std::string>& ids, bool all);

}  // namespace kith
