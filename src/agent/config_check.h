#pragma once

#include "agent/config.h"

namespace kith {

/// Whether systemd or OpenRC has started this process. The units of all releases run the check as
/// the first step of kith's service.
[[nodiscard]] bool runs_in_service();

/// `kith agent --check` of a file that could be read: prints its settings without the key, what
/// they mean on this host, and what cannot work. Returns the exit status.
[[nodiscard]] int check_config(const Config& config);

}  // namespace kith
