#pragma once

// The Docker client's context `kith`. Under sudo it is that of the user who ran sudo.

#include <string>

#include "cli/setup_hooks.h"

namespace kith::setup {

/// Selects it if the options or the user say so, and otherwise prints how.
void offer_context(const std::string& socket, const InstallOptions& options);
/// A client that kept it selected would reach nothing.
void remove_context(const std::string& socket);

}  // namespace kith::setup
