#pragma once

#include "copier/engine.h"
#include "protected_host/host_traits.h"

namespace kith::protected_host {

/// The members that Docker tells. This makes Docker start some programs, so it is not cheap.
[[nodiscard]] Status read_engine_traits(const copier::Engine& engine, HostTraits& out);

/// The members that the kernel tells. `socket`: Docker's.
void read_kernel_traits(const std::string& socket, HostTraits& out);

}  // namespace kith::protected_host
