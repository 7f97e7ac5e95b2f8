#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/client.h"

namespace kith {

/// Of `kith deploy` and `kith diff`.
struct StackChoice {
  std::vector<std::string> files;  ///< `-` is stdin
  std::vector<std::string> env_files;
  std::string project_directory;
  std::string name;
  std::vector<std::string> profiles;
  bool build = false;
  bool no_build = false;
  bool prune = false;
  bool adopt = false;
  bool dry_run = false;
  bool detach = false;
  bool with_registry_auth = false;
  uint32_t timeout_s = 300;  ///< for all to run
};

/// Makes the cluster as the Compose file says, or leaves it as it is with one line for each thing
/// that is wrong. 0: it runs, or with `detach` is asked for; 1: it does not, and why.
int deploy_stack(const AgentClient& agent, const StackChoice& choice);

/// Prints what deploying would change. 0: nothing; 1: something; 2: it cannot be told.
int diff_stack(const AgentClient& agent, const StackChoice& choice);

}  // namespace kith
