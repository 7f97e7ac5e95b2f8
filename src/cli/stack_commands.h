#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cli/client.h"

namespace kith {

/// The flags of `kith protect`. What they leave out stays as it was.
struct ProtectChoice {
  bool asked = false;   ///< the command is `kith protect`
  std::string address;  ///< `none` removes it
  std::string failover;
  std::vector<std::string> exclude;
  std::vector<std::string> include;
  bool off = false;
  bool yes = false;
  // In place.
  bool all = false;
  bool in_place = false;
  std::string standby = {};
  std::vector<std::string> skip = {};
  std::optional<bool> stay = {};
  std::string return_after = {};
  std::string sync = {};  ///< `true`, `false` or `auto`
  uint32_t copies = 0;
};

/// Of `kith deploy`, `kith diff` and `kith protect`.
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
  bool force = false;        ///< this host's project files replace newer ones
  ProtectChoice protect = {};
  bool snapshot = false;    ///< take one before anything changes
  std::string within = {};  ///< the ID of the ejection that this deployment is a part of
};

/// Makes the cluster as the Compose file says, or leaves it as it is with one line for each thing
/// that is wrong. 0: it runs, or with `detach` is asked for; 1: it does not, and why.
int deploy_stack(const AgentClient& agent, const StackChoice& choice);

/// `kith protect --off`
int end_protection(const AgentClient& agent, const StackChoice& choice);

/// Prints what deploying would change. 0: nothing; 1: something; 2: it cannot be told.
int diff_stack(const AgentClient& agent, const StackChoice& choice);

}  // namespace kith
