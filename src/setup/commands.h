#pragma once

#include <string>

#include "cli/setup_hooks.h"

namespace kith::setup {

// Each returns the exit status: 0, or 1 with one message on standard error.

/// Changes nothing unless every check passes, and undoes its changes if the agent does not start.
int install(const InstallOptions& options);
/// Keeps the configuration, data_dir and the user's volumes. Without `force`, it refuses while a
/// project needs this host.
int uninstall(const UninstallOptions& options);
/// Standard output gets the invitation and nothing else.
int invite(const std::string& config_path, const InviteOptions& options);
/// `kith init --join`. Standard output gets the configuration and nothing else.
int init_joined(const InstallOptions& options);
/// Does nothing unless the init system is shutting the host down.
int hand_over(const std::string& socket);
/// Without `force`, it refuses while the agent runs and finds nothing wrong with its data_dir.
int reset(const std::string& config_path, bool force);
int confirm(const std::string& config_path);

}  // namespace kith::setup
