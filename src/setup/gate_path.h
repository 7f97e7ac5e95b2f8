#pragma once

// OpenRC starts Docker with /usr/bin before the gate's folder. A file of kith changes that.

#include "setup/file_changes.h"

namespace kith::setup {

/// Creates the gate's folder too.
[[nodiscard]] Status add_gate_path(FileChanges& files);
/// If Docker has yet to get the new PATH: says so, and restarts it if the user agrees.
void offer_docker_restart();
/// Also removes the folders that `add_gate_path` has created, if they are empty.
[[nodiscard]] Status remove_gate_path();

}  // namespace kith::setup
