#pragma once

#include "cli/client.h"

namespace kith {

struct ImportChoice {
  bool dry_run = false;
  bool undo = false;
  bool yes = false;
  bool with_registry_auth = false;
  unsigned timeout_s = 300;  ///< of each wait
};

/// `kith import swarm`
int import_swarm(const AgentClient& agent, const ImportChoice& choice);

/// A warning if Swarm has the marks of an import or undo that has not finished. Only a Swarm
/// manager can tell. `node`: the ID of the agent's own host, whose Docker is up.
[[nodiscard]] std::string unfinished_import(const AgentClient& agent, const std::string& node);

/// `kith secret-reader [ID]`, which only the import runs: cli/import/swarm_secrets.h.
constexpr const char* kSecretReaderCommand = "secret-reader";
/// Without `id`, it waits to be stopped. With one, it prints that secret in base64.
int run_secret_reader(const char* id);

}  // namespace kith
