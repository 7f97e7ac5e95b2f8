#pragma once

// Docker accepts any request for a GPU or a CDI device, and resolves it only at the start.

#include <map>
#include <string>

#include "base/json_fwd.h"
#include "state/host_facts.h"

namespace kith {

/// The code of an Objection.
constexpr const char* kDeviceMissing = "device_missing";

/// Docker's DeviceRequests for a service with these labels.
[[nodiscard]] Json device_requests(const std::map<std::string, std::string>& labels);

/// Whose GPU one of Docker's DeviceRequests needs. Empty for a request of CDI names.
/// `usual`: HostDevices::gpu_vendor of the host that runs it now, since an application that is set
/// up for one vendor cannot use another's card.
[[nodiscard]] std::string needed_gpu_vendor(const Json& request, const std::string& usual,
                                            const HostDevices& there);

/// Why Docker on `host` would not start `user` with these DeviceRequests, and the fix. Empty if
/// nothing speaks against it.
[[nodiscard]] std::string device_obstacle(const std::string& user, const Json& requests,
                                          const std::string& usual, const std::string& host,
                                          const HostDevices& there);

}  // namespace kith
