#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "overlay/plan/wireguard_peers.h"

namespace kith {

/// The settings of one WireGuard device. Calls may block, so they do not belong on the loop.
class Wireguard {
 public:
  struct Device {
    WireguardKey private_key = {};
    uint16_t port = 0;
    std::vector<WireguardPeer> peers = {};
  };
  struct Update {
    std::optional<WireguardKey> private_key = {};
    std::optional<uint16_t> port = {};
    std::vector<WireguardChange> peers = {};
  };

  virtual ~Wireguard() = default;
  [[nodiscard]] virtual Result<Device> read() = 0;
  /// kConflict: the port is in use.
  [[nodiscard]] virtual Status write(const Update& update) = 0;
};

/// By generic netlink. kNotFound: this kernel has no WireGuard.
[[nodiscard]] Result<std::unique_ptr<Wireguard>> kernel_wireguard(const std::string& device);

/// Where wireguard-go listens for this device.
[[nodiscard]] std::string wireguard_socket(const std::string& device);
[[nodiscard]] std::unique_ptr<Wireguard> userspace_wireguard(const std::string& device);

}  // namespace kith
