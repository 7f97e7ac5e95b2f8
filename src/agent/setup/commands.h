#pragma once

#include <string>

#include "cli/setup_hooks.h"

namespace kith::setup {

// Each returns the exit status: 0, or 1 with one message on standard error.

/// Changes nothing unless every check passes, and undoes its changes if the agent does not start.
int install(const InstallOptions& options);
/// Keeps the configuration, data_dir and all volumes. Without `force`, it refuses while a project
/// needs this host.
int uninstall(bool force);
/// Standard output gets the invitation and nothing else.
int invite(const std::string& config_path);
/// Does nothing unless systemd is shutting the host down.
int hand_over(const std::string& socket);

}  // namespace kith::setup
