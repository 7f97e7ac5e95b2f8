#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "volumes/tree/files.h"

namespace kith::setup {

/// Checks for root and systemd. The result keeps other installations waiting while it lives.
[[nodiscard]] Result<volumes::Fd> take_host(const std::string& command);

/// Its output. A status other than 0 is a failure, with what the program said.
[[nodiscard]] Result<std::string> output_of(const std::vector<std::string>& words);
[[nodiscard]] Status systemctl(std::vector<std::string> words);
/// A property of kith.service; empty if systemd does not answer.
[[nodiscard]] std::string unit_property(const std::string& name);
[[nodiscard]] bool runs_systemd();
[[nodiscard]] bool host_is_shutting_down();
/// kith.service is being stopped, and not restarted.
[[nodiscard]] bool unit_is_stopping();
/// Until systemd has noticed that the agent of kith.service has exited, for 5 s at most.
void await_unit_exit();

}  // namespace kith::setup
