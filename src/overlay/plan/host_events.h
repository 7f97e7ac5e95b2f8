#pragma once

#include <string>
#include <variant>
#include <vector>

#include "state/records.h"

namespace kith {

// What the driver of a host's overlay tells. What should be there is a HostOverlay (forwarding.h).

/// The network's bridge, port and entries are there: containers can be put on it.
struct NetworkUp {
  std::string id;
  uint32_t mtu = 0;  ///< that it was made with here
};
/// It is not there, and the driver goes on trying; or, without an error, it was taken away as
/// asked.
struct NetworkDown {
  std::string id;
  std::string error;
};

/// It is there, but for one thing that the driver goes on trying. NetworkUp ends it.
struct NetworkTrouble {
  std::string id;
  std::string error;
};

/// A container on overlay networks; running or not, it has its addresses.
struct HostContainer {
  std::string id;
  std::string name;
  std::string hostname;
  std::string task_id;  ///< empty: of no service
  bool running = false;
  std::vector<Attachment> attachments;
  bool operator==(const HostContainer&) const = default;
};
/// All of them.
struct HostContainers {
  std::vector<HostContainer> containers;
};

/// As the kernel has them, without those to overlay networks.
struct HostRoutes {
  std::vector<HostRoute> routes;
  uint32_t mtu = 0;  ///< of the device that the host's address is on
};

/// Whether this host leads connections to services' own addresses on. Until told otherwise it does.
struct AddressesLead {
  bool lead = true;
};

using OverlayEvent =
    std::variant<NetworkUp, NetworkDown, NetworkTrouble, HostContainers, HostRoutes, AddressesLead>;

}  // namespace kith
