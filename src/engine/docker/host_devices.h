#pragma once

#include <string>
#include <string_view>

#include "state/host_facts.h"

namespace kith {

/// `info`: Docker's answer to GET /info. That request must have no API version, because versions
/// before 1.50 hide the devices. It also reads the CDI files and looks for the GPU vendors'
/// programs, all below `root`.
[[nodiscard]] HostDevices read_host_devices(std::string_view info, const std::string& root = {});

}  // namespace kith
